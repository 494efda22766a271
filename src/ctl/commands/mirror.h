// Copies the keys below a prefix of one cluster to another, and then every change of them. Source of behaviour: etcdctl
// make-mirror, etcd client/v3/mirror.
//
// Invariants
// - All writes of one revision go in one transaction, as long as that holds them; revisions keep their order.
// - A write that may or may not have arrived is sent again: it says what the key is, so nothing is lost or doubled.
// - When the source has compacted away what was not copied yet, all is compared anew, and those keys are deleted that this
//   run has put and the source no longer has. Other keys of the destination are left alone.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "client/watch_client.h"
#include "ctl/interrupts.h"

namespace ctl {

struct MirrorOptions {
  std::string prefix, dest_prefix;
  bool no_dest_prefix = false;
  int64_t revision = 0;
  uint64_t txn_ops_max = 128;
  std::string resume_file;  // empty: nothing is kept
};

// What `key` is called at the destination.
std::string mirrored_key(const MirrorOptions& options, std::string_view key);

// Writes for the destination, gathered into a transaction.
class MirrorBatch {
 public:
  static constexpr size_t kBytesMax = 1 << 20;

  explicit MirrorBatch(size_t ops_max) : ops_max_(ops_max) {}
  // Whether the write fits: there is room, and the key is not in it yet, which no transaction may have twice.
  bool takes(std::string_view key, size_t value_bytes) const;
  void put(std::string key, std::string value);
  void erase(std::string key);
  bool empty() const { return keys_.empty(); }
  size_t size() const { return keys_.size(); }
  const etcdserverpb::TxnRequest& request() const { return request_; }
  // The key of the only write, for errors: what is too large for a cluster stands alone. Empty if there are several.
  std::string only_key() const { return keys_.size() == 1 ? *keys_.begin() : std::string(); }
  void clear();

 private:
  const size_t ops_max_;
  size_t bytes_ = 0;
  etcdserverpb::TxnRequest request_;
  std::set<std::string, std::less<>> keys_;
};

// `refusal` with the key in front, if there is one and the write was too large or not allowed.
base::Status with_key(const base::Status& refusal, const std::string& key);

class Mirror {
 public:
  // `loop` runs both clients. All outlive this, and this the loop's work.
  Mirror(asio::io_context& loop, client::Client& source, client::Client& destination, MirrorOptions options,
         Terminal& terminal);

  // Until an interrupt (ok) or an error that waiting does not help.
  base::Status run();

 private:
  void pause();
  base::Status ask_either(client::Client& cluster, std::string_view method, const google::protobuf::MessageLite& request,
                          google::protobuf::MessageLite& response);
  base::Status ask_revision(etcdserverpb::RangeResponse& response);
  base::Status look_at_source();
  base::Status look_at_destination();
  base::Status refuse_loop();
  base::Status read_resume_file();
  void write_resume_file();
  base::Status copy_all();
  base::Status copy_pages(int64_t at, absl::flat_hash_set<uint64_t>& seen);
  base::Status read_destination(const etcdserverpb::RangeResponse& page, absl::flat_hash_map<std::string, std::string>& there);
  base::Status delete_gone(const absl::flat_hash_set<uint64_t>& seen);
  base::Status follow();
  base::Status take(const client::WatchUpdate& update);
  base::Status add(const mvccpb::KeyValue& pair, bool is_delete);
  base::Status send();
  void watch();
  asio::awaitable<void> offer(std::optional<client::WatchUpdate> update, uint64_t number);
  void report_later();
  asio::awaitable<void> report();

  asio::io_context& loop_;
  client::Client& source_;
  client::Client& destination_;
  const MirrorOptions options_;
  Terminal& terminal_;
  Interrupts interrupts_;
  client::WatchClient watcher_;
  MirrorBatch batch_;
  asio::steady_timer report_timer_;
  net::Wake taken_;

  absl::flat_hash_set<uint64_t> copied_;                      // hashes of the source's keys that the destination has from us
  uint64_t cluster_id_ = 0, destination_id_ = 0;              // destination: 0 if we may not read there
  int64_t destination_revision_ = 0;                          // after the last write
  int64_t copied_revision_ = 0;                               // the destination has all changes up to here
  int64_t source_revision_ = 0;                               // when it was last asked
  int64_t saved_revision_ = 0;                                // in the resume file
  uint64_t total_ = 0;                                        // changes copied, and keys that were there already
  std::optional<std::optional<client::WatchUpdate>> update_;  // that waits to be taken; nullopt inside: the watch has ended
  uint64_t watch_number_ = 0;                                 // updates of watches before it are nobody's
  bool compacted_ = false;
  bool knows_copies_ = false;  // copied_ has all of them, also those of earlier runs
};

}  // namespace ctl
