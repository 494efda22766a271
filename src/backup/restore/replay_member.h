// A member that only applies entries: it has no peers, elections or clients. Given a cluster's committed entries in order, it
// ends with the store that every member had after the last one. Blocking; the calling thread runs its loop.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "backup/sealed_file.h"
#include "base/status.h"
#include "raft/types.h"
#include "stamp.pb.h"
#include "storage/bolt/rows.h"
#include "storage/engine.h"
#include "storage/raft_state.h"
#include "wire/codec.h"

namespace backup {

class ReplayMember {
 public:
  // Imports the rows of the full copy with this header into `folder`.
  static base::Result<std::unique_ptr<ReplayMember>> open(const std::string& folder, storage::bolt::Rows& rows,
                                                          const Header& copy);
  // Applies `entries`, which follow the last one that `engine` has, and writes no file.
  static base::Status apply_to(std::unique_ptr<storage::Engine> engine, std::span<const storage::WalEntry> entries);
  ~ReplayMember();
  ReplayMember(const ReplayMember&) = delete;
  ReplayMember& operator=(const ReplayMember&) = delete;

  // REQUIRES: the next entry of the log. An entry that no member could apply ends the process with a message that names it.
  void apply(const raft::Entry& entry);
  int64_t revision() const;
  // The size of the store on disk.
  uint64_t store_bytes() const;
  // Waits until the rows of all applied compactions are erased.
  base::Status finish_compactions();
  // A digest of what can differ between two states with the same revision: leases, users, roles, alarms and compaction.
  base::Result<std::string> digest_unversioned_rows() const;
  // Keeps this and all later revisions readable, whatever compactions are applied. REQUIRES: it is not compacted yet.
  void keep_history_from(int64_t revision);
  // Visits the wire-encoded pairs of a range in key order, until `visit` returns an error. REQUIRES: the request's revision is
  // 0, the current one or a kept one.
  using VisitPair = std::function<base::Status(std::string_view pair)>;
  base::Status read(const wire::RangeRequest& request, const VisitPair& visit) const;
  // The fields of the response to an encoded Range request, without the header.
  base::Result<std::string> answer_range(std::string_view request) const;
  base::Result<stamppb::StampsResponse> stamps(const stamppb::StampsRequest& request) const;
  // Visits the puts and deletes of the kept revisions from `first` to `last`, in order. `pair` may lack its value, and has only
  // the key if that was deleted.
  using VisitEvent =
      std::function<base::Status(int64_t revision, bool is_delete, const wire::KeyValue& pair, const wire::Stamp& stamp)>;
  base::Status read_events(int64_t first, int64_t last, const VisitEvent& visit) const;
  // Leaves `folder` like the data directory of a stopped member, but not synced. Must be the last call.
  void close();

 private:
  struct Runtime;
  explicit ReplayMember(std::unique_ptr<Runtime> runtime);
  static base::Result<std::unique_ptr<ReplayMember>> open(std::unique_ptr<Runtime> runtime,
                                                          std::unique_ptr<storage::Engine> engine, const Header& copy);
  std::unique_ptr<Runtime> runtime_;
};

}  // namespace backup
