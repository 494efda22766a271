#include "sim/checks/database_check.h"

#include <format>

#include "datadir/received_database.h"
#include "datadir/store_head.h"
#include "member/stamp_reader.h"
#include "mvcc/revision.h"
#include "storage/bolt/database_engine.h"
#include "storage/bolt/seal.h"
#include "storage/keyspace.h"
#include "storage/wal/wal.h"
#include "wire/codec.h"

namespace sim {

namespace {

// Without the stamps, whose rows depend on how far a compaction has come.
Rows rows_without_stamps(const storage::View& view) {
  Rows rows;
  const std::unique_ptr<storage::EngineIterator> row = view.iterate();
  for (row->seek(std::string(1, '\0')); row->valid(); row->next()) {
    if (row->key().front() != static_cast<char>(storage::Bucket::kStamps)) rows.emplace(row->key(), row->value());
  }
  for (const char* name : {"consistent_index", "term", "lastRequest", "finishedCompactRev"}) {
    rows.erase(storage::row_key(storage::Bucket::kMeta, name));
  }
  const auto scheduled = rows.find(storage::row_key(storage::Bucket::kMeta, "scheduledCompactRev"));
  if (scheduled == rows.end()) return rows;
  const int64_t compacted = mvcc::parse_row_key(storage::row_key(storage::Bucket::kKey, scheduled->second))->revision.main;
  std::map<std::string, std::string> newest;  // by the user's key, its row
  for (const auto& [name, value] : Rows(rows)) {
    const std::optional<mvcc::ParsedRowKey> parsed = mvcc::parse_row_key(name);
    wire::KeyValue pair;
    if (!parsed || parsed->revision.main > compacted || !wire::parse(value, pair)) continue;
    rows.erase(std::exchange(newest[std::string(pair.key)], name));
    if (parsed->tombstone && parsed->revision.main < compacted) rows.erase(name);
  }
  return rows;
}

}  // namespace

Rows rows_after_compaction(const storage::View& view) {
  Rows rows = rows_without_stamps(view);
  member::StampReader stamps(std::make_shared<const storage::View>(view));
  for (auto& [name, value] : rows) {
    const std::optional<mvcc::ParsedRowKey> parsed = mvcc::parse_row_key(name);
    if (!parsed) continue;
    const base::Result<wire::Stamp> stamp = stamps.get(parsed->revision.main);
    value += stamp.ok() ? std::format(" at {} by {} {}", stamp->unix_ms, static_cast<int>(stamp->kind), stamp->author)
                        : stamp.status().to_string();
  }
  return rows;
}

base::Result<DatabaseState> read_database(io::Disk& disk, const cluster::Config& config) {
  const std::string path = config.paths().database();
  const auto file = storage::bolt::DatabaseEngine::open(disk, path);
  const base::Result<datadir::StoreHead> head = file.ok() ? datadir::read_store_head(**file) : file.status();
  if (!head.ok()) return head.status();
  const auto snapshots = storage::Wal::valid_snapshots(disk, config.effective_wal_dir());
  const base::Index snapshot = snapshots.ok() && !snapshots->empty() ? snapshots->back().index : base::Index();
  if (head->index < snapshot && !disk.stat(datadir::received_database_path(config.snap_dir(), snapshot)).ok()) {
    return base::Status(base::Code::kDataLoss, path + " is behind the log's snapshot at " + std::to_string(snapshot.value()));
  }
  return DatabaseState{head->index, rows_after_compaction(storage::View({}, **file, (*file)->snapshot()))};
}

}  // namespace sim
