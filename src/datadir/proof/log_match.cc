#include "datadir/proof/log_match.h"

#include <absl/container/flat_hash_set.h>
#include <absl/hash/hash.h>

#include <algorithm>
#include <initializer_list>
#include <optional>

#include "datadir/proof/logged_puts.h"
#include "mvcc/index/store_image.h"
#include "mvcc/revision.h"
#include "raft/types.h"
#include "storage/backend.h"
#include "storage/damage.h"
#include "storage/row_pairs.h"

namespace datadir {
namespace {

using base::Index;
using base::Result;
using base::Status;
using storage::Bucket;

std::string_view data_of(const storage::WalEntry& entry) { return entry.data != nullptr ? *entry.data : std::string_view(); }

bool has_request_id(const storage::WalEntry& entry) {
  if (entry.type == storage::kEntryConfChange) {
    const Result<raft::ConfChange> change = raft::decode_conf_change(data_of(entry));
    return change.ok() && change->id != 0;
  }
  wire::InternalRequest request;
  return entry.type == storage::kEntryNormal && wire::parse(data_of(entry), request) && request.id() != 0;
}

// REQUIRES: `buckets` is in ascending order, because a database is best read forward.
Result<bool> has_rows(const storage::Engine& engine, std::initializer_list<Bucket> buckets) {
  const std::unique_ptr<storage::EngineIterator> row = engine.iterate_outlines();
  for (const Bucket bucket : buckets) {
    row->seek(storage::row_key(bucket, ""));
    if (!row->valid()) break;
    if (row->key().starts_with(static_cast<char>(bucket))) return true;
  }
  const Status read = row->status();
  return read.ok() ? Result<bool>(false) : read;
}

// The keys and values that some entries may have written, and those that they must have written.
class ExpectedPuts {
 public:
  // `may_refuse`: there is an alarm or a user after the entries, and so perhaps before them.
  ExpectedPuts(std::span<const storage::WalEntry> entries, bool may_refuse) {
    bool is_certain = !may_refuse;
    for (const storage::WalEntry& entry : entries) {
      wire::InternalRequest request;
      if (entry.type != storage::kEntryNormal || !wire::parse(data_of(entry), request)) continue;
      using wire::Op;
      if (request.op == Op::kAlarm || request.op == Op::kAuthDisable || request.op == Op::kCompaction) is_certain = false;
      for_each_put(entry, [&](const wire::PutRequest& put) {
        const size_t hash = put.ignore_value ? absl::HashOf(put.key) : absl::HashOf(put.key, put.value);
        possible_.insert(hash);
        if (request.op == Op::kPut && put.lease == 0 && !put.ignore_value && !put.ignore_lease) missing_.insert(hash);
      });
    }
    if (!is_certain) missing_.clear();
  }

  // False if the entries cannot have written the row.
  bool match(std::string_view row) {
    wire::KeyValue pair;
    if (!wire::parse(row, pair)) return false;
    const size_t hash = absl::HashOf(pair.key, pair.value);
    missing_.erase(hash);
    return possible_.contains(hash) || possible_.contains(absl::HashOf(pair.key));
  }

  bool is_any_missing() const { return !missing_.empty(); }

 private:
  absl::flat_hash_set<size_t> possible_, missing_;
};

}  // namespace

RequestInLog compare_with_entry(const LastRequest& request, const storage::WalEntry& entry) {
  if (LastRequest::of(entry.index, data_of(entry)) != request) return RequestInLog::kOther;
  return has_request_id(entry) ? RequestInLog::kFound : RequestInLog::kNoProof;
}

// The files may also hold an entry of that index which a later leader replaced.
Result<RequestInLog> find_request_in_files(io::Disk& disk, const std::string& wal_dir, const LastRequest& request) {
  RequestInLog found = RequestInLog::kNoProof;
  const auto on_entry = [&](const storage::WalEntry& entry) -> Result<bool> {
    if (entry.index != request.index) return false;
    found = compare_with_entry(request, entry);
    return found != RequestInLog::kOther;
  };
  const Status read = storage::Wal::scan(disk, wal_dir, request.index, {on_entry, [](const storage::WalSnapshot&) {}});
  if (read.ok() || read.code() == base::Code::kNotFound || storage::is_damage(read)) return found;
  return read;
}

Result<RequestInLog> find_request(io::Disk& disk, const std::string& wal_dir, const storage::WalContents& log,
                                  const LastRequest& request, Index applied) {
  const auto entries = std::span(log.entries).first(applied - log.start.index);
  const auto last = std::find_if(entries.rbegin(), entries.rend(), [](const auto& entry) { return !data_of(entry).empty(); });
  if (last != entries.rend()) return compare_with_entry(request, *last);
  if (request.index > log.start.index) return RequestInLog::kOther;
  return find_request_in_files(disk, wal_dir, request);
}

Result<bool> can_follow(const storage::Engine& older, std::span<const storage::WalEntry> entries,
                        const storage::Engine& newer) {
  mvcc::StoreImage of_older, of_newer;
  for (const auto& [engine, image] : {std::pair(&older, &of_older), {&newer, &of_newer}}) {
    if (Status read = mvcc::read_compactions(storage::View({}, *engine, engine->snapshot()), image); !read.ok()) return read;
  }
  const Result<bool> may_refuse = has_rows(newer, {Bucket::kAlarm, Bucket::kAuthUsers});
  if (!may_refuse.ok()) return may_refuse.status();
  ExpectedPuts puts(entries, *may_refuse);
  bool follows = true;
  const auto compare = [&](const storage::RowPair& row) {
    const mvcc::ParsedRowKey key = mvcc::parse_row_key(row.key).value_or(mvcc::ParsedRowKey());
    if (row.first && row.second) {
      follows = *row.first == *row.second;
    } else if (key.revision.main > (row.first ? of_newer : of_older).compact_revision()) {
      follows = row.second && (key.tombstone ? !entries.empty() : puts.match(*row.second));
    }
    return follows;
  };
  if (Status read = storage::for_each_row_pair(older, newer, Bucket::kKey, compare); !read.ok()) return read;
  return follows && !puts.is_any_missing();
}

Result<bool> has_client_data(const storage::Engine& engine) {
  return has_rows(engine, {Bucket::kAuthRoles, Bucket::kAuthUsers, Bucket::kKey, Bucket::kLease});
}

}  // namespace datadir
