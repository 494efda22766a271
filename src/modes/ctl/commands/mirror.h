// Copies the keys under a prefix from one cluster to another, and then every change to them. Source of behaviour: etcdctl
// make-mirror, etcd client/v3/mirror.
//
// Invariants
// - The writes of one revision share a transaction if the destination accepts one that large. Revisions keep their order.
// - A write with an unknown outcome is sent again, and the first attempt may still arrive after later writes. So each write
//   requires that its keys have not changed since the destination's last known revision, and has a fence (write_fence.h) that
//   is broken before the retry.
// - There is no fence while the destination has no copied key, or if the user may only write. A key that a late write could
//   then bring back is deleted again periodically.
// - If the source's history no longer contains what was copied, the mirror stops. Copying again would overwrite the
//   destination with older data, and it may be the only copy of the newer data.
// - A compaction of changes that were not copied looks the same as a restore with --mark-compacted, so the mirror stops then
//   too. With `resync` it compares all keys instead, and deletes those that this run has copied and the source no longer has.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "client/watch_client.h"
#include "modes/ctl/commands/write_fence.h"
#include "modes/ctl/interrupts.h"
#include "net/lifetime.h"

namespace ctl {

struct MirrorOptions {
  std::string prefix, dest_prefix;
  bool no_dest_prefix = false;
  bool resync = false;
  int64_t revision = 0;
  uint64_t txn_ops_max = 128;
  std::string resume_file;  // empty: progress is not saved
};

// The name of `key` at the destination.
std::string mirrored_key(const MirrorOptions& options, std::string_view key);

// Writes for the destination. They are sent as one transaction, or in parts once the destination has refused one as too large.
class MirrorBatch {
 public:
  static constexpr size_t kBytesMax = 1 << 20;

  explicit MirrorBatch(size_t ops_max) : ops_max_(ops_max) {}
  // Whether there is room for the write and the key is not in the batch yet; a transaction may write a key only once.
  bool can_add(std::string_view key, size_t value_bytes) const;
  // Consecutive writes with the same non-zero `revision` should stay in one transaction.
  void put(std::string key, std::string value, int64_t revision = 0);
  void erase(std::string key, int64_t revision = 0);
  bool empty() const { return writes_.empty(); }
  size_t size() const { return writes_.size(); }

  // The next transaction. With `unchanged_since` it fails if one of its keys has a later revision. REQUIRES: not empty(); the
  // same for the three below.
  etcdserverpb::TxnRequest request(std::optional<int64_t> unchanged_since = std::nullopt) const;
  // The key of request() if that is a single write, else empty.
  std::string only_key() const { return next_count() == 1 ? writes_.front().key : std::string(); }
  // Removes the writes of request() and returns their number.
  size_t pop();
  // The destination has refused request() for its size in bytes, or for its number of operations: halves that limit for the
  // rest of the run. False if the request is a single write.
  bool shrink(bool too_many_operations);
  void clear();

 private:
  struct Write {
    std::string key;
    std::optional<std::string> value;  // nullopt: a deletion
    int64_t revision;
    size_t bytes() const { return key.size() + (value ? value->size() : 0); }
  };
  void push(Write write);
  size_t next_count() const;

  const size_t ops_max_;
  size_t part_ops_max_ = SIZE_MAX, part_bytes_max_ = SIZE_MAX;  // learned from refusals
  int64_t split_revision_ = 0;                                  // too large for one transaction
  size_t bytes_ = 0;
  std::vector<Write> writes_;
  std::set<std::string, std::less<>> keys_;
};

// `error` with the key in front, if there is one and the write was too large or not permitted.
base::Status with_key_in_error(const base::Status& error, const std::string& key);

class Mirror {
 public:
  // `loop` runs both clients. The arguments outlive the mirror, and the mirror outlives the loop's work.
  Mirror(asio::io_context& loop, client::Client& source, client::Client& destination, MirrorOptions options,
         const Interrupts& interrupts, Terminal& terminal);

  // Runs until an interrupt (ok) or a permanent error.
  base::Status run();
  // After run() has failed: the cluster that returned the error, or null if the error is the mirror's own.
  const client::Client* failed_cluster() const { return history_changed_ ? nullptr : failed_cluster_; }

 private:
  // The newest put that was copied. A source that was restored, and has since passed copied_revision_ again, lacks it.
  struct Witness {
    std::string key;           // empty: there is none
    int64_t mod_revision = 0;  // 0: the key was deleted later
    uint32_t value_crc = 0;

    void observe(const mvccpb::KeyValue& pair, bool is_delete);
  };

  // The newest put at the destination. One that was restored with a higher revision lacks it.
  struct LastPut {
    std::string key;  // empty: there is none, or it was deleted
    int64_t revision = 0;
  };
  // A put whose outcome is unknown, and that had no fence.
  struct LatePut {
    base::Instant sent_at;
    bool is_deleted = false;  // the key, by a later write
  };

  void pause();
  base::Status call(client::Client& cluster, std::string_view method, const google::protobuf::MessageLite& request,
                    google::protobuf::MessageLite& response, client::Retry retry = client::Retry::kRead);
  base::Status read_source_revision(etcdserverpb::RangeResponse& response);
  base::Status inspect_source();
  base::Status inspect_destination();
  base::Status check_not_circular();
  base::Status check_source_history();
  base::Status stop_for_compaction();
  base::Result<bool> destination_has_last_put();
  base::Status check_destination_history();
  base::Status stop_for_destination();
  base::Status read_resume_file();
  void write_resume_file();
  base::Status copy_all();
  base::Status copy_pages(int64_t at, absl::flat_hash_set<uint64_t>& seen, Witness& newest);
  base::Status read_destination(const etcdserverpb::RangeResponse& page,
                                absl::flat_hash_map<std::string, std::string>& existing);
  base::Status delete_removed_keys(const absl::flat_hash_set<uint64_t>& seen);
  base::Status follow();
  base::Status handle_update(const client::WatchUpdate& update);
  base::Status add(const mvccpb::KeyValue& pair, bool is_delete, int64_t revision = 0);
  base::Status send();
  base::Status find_fence();
  base::Status invalidate(const etcdserverpb::TxnRequest& unanswered);
  base::Status record_write(const etcdserverpb::TxnRequest& request, const etcdserverpb::TxnResponse& response);
  base::Status undo_late_puts();
  void watch();
  asio::awaitable<void> deliver_update(std::optional<client::WatchUpdate> update, uint64_t number);
  void schedule_report();
  asio::awaitable<void> report();

  asio::io_context& loop_;
  client::Client& source_;
  client::Client& destination_;
  const MirrorOptions options_;
  Terminal& terminal_;
  const Interrupts& interrupts_;
  client::WatchClient watcher_;
  MirrorBatch batch_;
  asio::steady_timer report_timer_;
  net::Lifetime lifetime_;
  net::Wake update_handled_;
  const client::Client* failed_cluster_ = nullptr;  // null if the last call succeeded

  absl::flat_hash_set<uint64_t> copied_;          // hashes of the source keys that we have copied
  absl::flat_hash_set<std::string> copied_keys_;  // the keys themselves, only if the destination cannot be listed
  LastPut last_put_;
  WriteFence fence_;
  base::Instant next_destination_check_{};
  std::map<std::string, LatePut> late_puts_;  // by destination key
  Witness witness_;                           // as of copied_revision_
  uint64_t cluster_id_ = 0, destination_id_ = 0;
  int64_t destination_revision_ = 0;                          // after the last write
  int64_t copied_revision_ = 0;                               // the destination has all changes up to here
  int64_t source_revision_ = 0;                               // the highest that the source has reported
  int64_t saved_revision_ = 0;                                // in the resume file
  uint64_t total_ = 0;                                        // changes copied, and keys that were already there
  std::optional<std::optional<client::WatchUpdate>> update_;  // waits for follow(); nullopt inside: the watch has ended
  uint64_t watch_number_ = 0;                                 // updates of earlier watches are dropped
  bool destination_readable_ = true;
  bool destination_replaced_ = false;  // since the resume file was written
  bool compacted_ = false;
  bool knows_copies_ = false;        // copied_ also covers earlier runs
  bool awaits_first_event_ = false;  // --rev lies in the source's future
  bool history_check_due_ = false;
  bool history_changed_ = false;  // of either cluster; resuming with --rev would be wrong
};

}  // namespace ctl
