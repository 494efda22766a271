// The keys of etcd's v2 API: a tree of directories and values with its own index, separate from the v3 keys. Only log entries
// change it, and they carry the time, so all members hold the same state. Go members read our entries (wire::Op::kV2) as an
// alarm query, which changes nothing. The tree is held in memory and persisted in the `meta` bucket. Owner: core loop.
// Source: etcd 3.5 server/etcdserver/api/v2store.
//
// Logs written by etcd 3.5 and older hold "legacy" v2 entries. Those versions keep the membership (/0), the keys (/1) and the
// v2 users (/2) in one tree with one index, so membership changes consume indexes too. Compare-and-swap entries and the names
// of in-order keys depend on the exact index, so legacy entries are applied with the same counting:
//   no legacy entry seen       only key changes count
//   legacy metadata only       `legacy_index_` counts on the side; clients do not see it
//   a legacy write succeeded   the store is "inherited": index() continues the old counter, and membership changes count
// Invariant: the state depends only on the log, not on the entry at which a member was taken over.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "cluster/membership.h"
#include "storage/backend.h"
#include "v2_store.pb.h"

namespace etcdserverpb {
class Request;
}

namespace cluster {

// Error codes of the v2 API.
namespace v2 {
enum Error {
  kKeyNotFound = 100,
  kCompareFailed = 101,
  kNotFile = 102,
  kNotDir = 104,
  kExists = 105,
  kRootReadOnly = 107,
  kDirNotEmpty = 108,
  kUnauthorized = 110,
  kPrevValueRequired = 201,
  kTtlNaN = 202,
  kIndexNaN = 203,
  kInvalidField = 209,
  kInvalidForm = 210,
  kRefreshValue = 211,
  kRefreshTtl = 212,
  kRaftInternal = 300,
  kEventIndexCleared = 401,
};
}  // namespace v2

inline constexpr size_t kV2BodyBytesMax = 10u << 20;  // of a request, as in etcd
inline constexpr size_t kV2PathBytesMax = 32'000;     // its row must fit a bbolt key
inline constexpr size_t kV2DepthMax = 1000;           // each folder stores its whole path
inline constexpr size_t kV2EventsMax = 1000;          // history that a wait can start from, as in etcd
inline constexpr size_t kV2EventBytesMax = 256u << 20;

// The response to a v2 request.
struct V2Response {
  int status = 200;    // of HTTP
  uint64_t index = 0;  // X-Etcd-Index
  std::string body;    // JSON with a line end

  // The encoding in which the applier passes the response to the waiting request.
  std::string encode() const;
  static V2Response decode(std::string_view encoded, uint64_t index);
};

// {"errorCode":100,"message":"Key not found","cause":"/a","index":7} with its HTTP status.
V2Response v2_error(int code, std::string cause, uint64_t index);

class V2Store {
 public:
  explicit V2Store(storage::Backend& backend) : backend_(backend) {}
  base::Status recover();

  // The response that refuses a write before it is proposed, if its path is too long or the paths and values would exceed
  // `bytes_max` in total.
  std::optional<V2Response> check_limits(const etcdserverpb::Request& request, uint64_t bytes_max) const;
  // Applies a PUT, POST, DELETE or SYNC entry. `now_ns` only affects the remaining TTL in the response.
  V2Response apply(const etcdserverpb::Request& request, int64_t now_ns);
  V2Response get(std::string_view path, bool recursive, int64_t now_ns) const;

  // --- entries and snapshots of etcd 3.5 and older ---
  // Applies `entry` and returns true if it is a legacy key or user request, SYNC or QGET. Otherwise returns false; a write of
  // member attributes or of the cluster version is counted, and the caller applies it.
  bool apply_legacy(std::string_view entry, const Membership& membership);
  // Counts a membership change that passed validation.
  void count_conf_change(raft::ConfChangeType type);
  // Loads the tree of a .snap file. Paths start with /1 or /2. REQUIRES: the store is empty.
  void load_legacy(std::vector<v2storepb::Node> nodes, uint64_t index, bool inherited);
  bool is_inherited() const { return inherited_; }
  bool has_keys() const { return !nodes_.empty() && nodes_.begin()->first.starts_with('/'); }
  bool has_legacy_auth() const;  // v2 authentication was enabled
  size_t bytes() const { return bytes_; }

  // --- waiting ---
  struct Wait {
    std::string path;
    bool recursive = false;
    uint64_t since = 0;  // index of the first event of interest
  };
  // Null: no such event yet. kOutOfRange: the history no longer reaches back; the text is the `cause` of error 401.
  base::Result<const v2storepb::Event*> find_event(const Wait& wait) const;
  static std::string event_json(const v2storepb::Event& event, int64_t now_ns);
  // Called after each change; one listener.
  void set_on_change(std::function<void()> on_change) { on_change_ = std::move(on_change); }

  // The prefix of all rows of this store in the `meta` bucket.
  static constexpr std::string_view kRowPrefix = "v2/";

  uint64_t index() const { return index_; }
  uint64_t expired_count() const { return expired_count_; }  // since the process started
  int64_t next_expiration() const;                           // 0: none

 private:
  using Nodes = std::map<std::string, v2storepb::Node, std::less<>>;
  struct Failure {
    int code;
    std::string cause;
  };
  using Outcome = std::optional<Failure>;  // nullopt: success, and `event` is filled in

  Outcome change(std::string path, const etcdserverpb::Request& request, v2storepb::Event* event);
  void write_legacy(std::string path, const etcdserverpb::Request& request, bool is_3_5);
  void skip_legacy_indexes(uint64_t count);
  void save_legacy_index();
  Outcome put(const std::string& path, const etcdserverpb::Request& request, v2storepb::Event* event);
  Outcome create(const std::string& path, const etcdserverpb::Request& request, bool replace, v2storepb::Event* event);
  Outcome update(const std::string& path, const etcdserverpb::Request& request, bool compares, v2storepb::Event* event);
  Outcome remove(const std::string& path, const etcdserverpb::Request& request, v2storepb::Event* event);
  void expire(int64_t now_ns);
  // REQUIRES: not the root.
  Outcome find(const std::string& path, const v2storepb::Node** found) const;
  Outcome make_parents(const std::string& path, size_t value_bytes, const etcdserverpb::Request& request);
  bool has_limits_at_apply(const etcdserverpb::Request& request) const;
  static Outcome compare(const v2storepb::Node& node, const etcdserverpb::Request& request);
  void fill_removal(const char* action, const v2storepb::Node& before, v2storepb::Event* event) const;
  std::string list(const std::string& folder, bool recursive, int64_t now_ns) const;

  void write(v2storepb::Node node);
  void erase(const std::string& path);
  void erase_tree(const std::string& path);
  void record(v2storepb::Event event);

  storage::Backend& backend_;
  uint64_t index_ = 0, expired_count_ = 0;
  std::optional<uint64_t> legacy_index_;  // nullopt: no legacy entry was seen. Once inherited, index_ may be ahead of it.
  bool inherited_ = false;
  bool in_legacy_write_ = false;
  Nodes nodes_;  // by path, without the root. Paths of v2 users start with "2", out of reach of clients.
  std::set<std::pair<int64_t, std::string>> expirations_;
  std::deque<v2storepb::Event> events_;  // ascending by index
  size_t bytes_ = 0, event_bytes_ = 0;
  std::function<void()> on_change_;
};

}  // namespace cluster
