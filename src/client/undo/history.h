// Reads the past of a cluster: the values at a revision, and the changes with their times and authors. The source is the
// cluster's own history, or a backup. Owner: the loop of the caller.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "client/page_cursor.h"
#include "client/undo/cluster_api.h"
#include "rpc.pb.h"

namespace client {

// The keys in [begin, end). An empty `end` is the end of all keys.
struct KeySpan {
  std::string begin, end;

  static KeySpan of_prefix(const std::string& prefix);
  static KeySpan of_key(const std::string& key) { return {key, key + '\0'}; }
  // As requests encode them.
  std::string key() const { return begin.empty() ? std::string(1, '\0') : begin; }
  std::string range_end() const { return end.empty() ? std::string(1, '\0') : end; }
  bool is_one_key() const { return !begin.empty() && end == begin + '\0'; }
};

struct KeyEvent {
  enum class Kind : uint8_t { kCreated, kChanged, kDeleted };
  // The views and the stamp are valid during the visit.
  std::string_view key;
  int64_t revision = 0;
  Kind kind = Kind::kCreated;
  int64_t version = 0;
  std::string_view value = {};  // a backup may leave out a long one
  const stamppb::Stamp* stamp = &stamppb::Stamp::default_instance();

  static Kind kind_of(bool is_delete, int64_t version) {
    return is_delete ? Kind::kDeleted : version == 1 ? Kind::kCreated : Kind::kChanged;
  }
};

struct KeyAt {
  std::string_view key;
  int64_t revision = 0;  // 0: now
};

struct EventQuery {
  KeySpan keys;
  int64_t first = 0, last = 0;  // revisions, both included; `last` is not in the future
  bool only_deletes = false;
  bool with_stamps = false;
};

class History {
 public:
  virtual ~History() = default;

  // As ClusterApi::read().
  virtual asio::awaitable<base::Result<etcdserverpb::TxnResponse>> read(etcdserverpb::TxnRequest ranges) = 0;
  // Visits the events in revision order, until `visit` returns an error.
  using Visit = std::function<base::Status(const KeyEvent&)>;
  virtual asio::awaitable<base::Status> events(EventQuery query, Visit visit) = 0;
  // As ClusterApi::stamps().
  virtual asio::awaitable<base::Result<stamppb::StampsResponse>> stamps(stamppb::StampsRequest request) = 0;

  // The revisions that can be read. `readable` is any span that the user may read.
  struct Bounds {
    int64_t oldest = 1, current = 1;
  };
  virtual asio::awaitable<base::Result<Bounds>> bounds(KeySpan readable) = 0;
};

// The request for as many of the first keys as one call takes, at least one. Removes them from `keys`.
stamppb::StampsRequest take_stamps_request(std::span<const KeyAt>& keys);
// For each key, the stamp of its last change up to the revision, in as many calls as that takes.
asio::awaitable<base::Result<stamppb::StampsResponse>> read_stamps(History& history, std::vector<KeyAt> keys);

// What the cluster has not compacted. For anything older, the calls fail with wire::etcd_errors::kCompacted.
class LiveHistory final : public History {
 public:
  explicit LiveHistory(ClusterApi& cluster) : cluster_(cluster) {}

  asio::awaitable<base::Result<etcdserverpb::TxnResponse>> read(etcdserverpb::TxnRequest ranges) override;
  asio::awaitable<base::Status> events(EventQuery query, Visit visit) override;
  asio::awaitable<base::Result<stamppb::StampsResponse>> stamps(stamppb::StampsRequest request) override;
  asio::awaitable<base::Result<Bounds>> bounds(KeySpan readable) override;
  // Fails unless `needed` can be read.
  asio::awaitable<base::Result<int64_t>> current_revision(KeySpan readable, int64_t needed = 0);

 private:
  struct Watch;
  // The next event to visit. A stream can break between two fragments of a revision.
  struct Position {
    int64_t revision = 0;
    size_t visited = 0;  // events of that revision

    bool operator==(const Position&) const = default;
  };
  asio::awaitable<base::Status> watch_once(const EventQuery& query, Position& next, const Visit& visit);
  static asio::awaitable<void> poll_progress(Watch& watch);
  asio::awaitable<base::Status> receive(Watch& watch, const EventQuery& query, Position& next, const Visit& visit);
  asio::awaitable<base::Result<stamppb::StampsResponse>> stamps_of(std::span<const KeyEvent> events, int64_t last);

  ClusterApi& cluster_;
  int64_t compacted_ = 1;  // as the last cancelled watch reported it
};

// Reads single keys, many in one request. Their number follows the sizes of the values and the limits of the cluster.
class KeyReader {
 public:
  KeyReader(History& history, size_t keys_max) : history_(history), keys_max_(keys_max) {}

  // The pairs of the first few of `keys`, at least one. REQUIRES: `keys` is not empty.
  using Pairs = std::vector<std::optional<mvccpb::KeyValue>>;
  asio::awaitable<base::Result<Pairs>> read_some(std::span<const KeyAt> keys);

 private:
  History& history_;
  size_t keys_max_;
  size_t keys_next_ = 4;
};

// Reads a span in key order, one page at a time. With `revision` 0, each page is of the revision at which it is read.
class SpanReader {
 public:
  enum class Values : uint8_t { kRead, kOmit };
  SpanReader(History& history, const KeySpan& keys, int64_t revision, Values values = Values::kRead);

  bool needs_page() const { return at_ == page_.kvs_size() && has_more_; }
  asio::awaitable<base::Status> read_page();
  // The next pair, which the caller may move from; null at the end. REQUIRES: !needs_page().
  mvccpb::KeyValue* front() { return at_ < page_.kvs_size() ? page_.mutable_kvs(at_) : nullptr; }
  void pop() { ++at_; }

 private:
  asio::awaitable<base::Status> read_once();

  History& history_;
  PageCursor cursor_;
  etcdserverpb::RangeRequest request_;
  etcdserverpb::RangeResponse page_;
  int at_ = 0;
  bool has_more_ = true;
};

// Reads two states of a span side by side, in key order.
class SpanMerger {
 public:
  SpanMerger(SpanReader past, SpanReader present) : past_(std::move(past)), present_(std::move(present)) {}

  bool needs_pages() const { return past_.needs_page() || present_.needs_page(); }
  asio::awaitable<base::Status> read_pages();
  // One key in both states; null where it is absent. Valid until read_pages(), and the caller may move from them.
  struct Pairs {
    mvccpb::KeyValue *old = nullptr, *now = nullptr;

    const std::string& key() const { return (now != nullptr ? now : old)->key(); }
  };
  // The next key; nullopt at the end. REQUIRES: !needs_pages().
  std::optional<Pairs> take();

 private:
  SpanReader past_, present_;
};

}  // namespace client
