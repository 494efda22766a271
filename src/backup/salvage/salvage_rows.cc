#include "backup/salvage/salvage_rows.h"

#include <algorithm>
#include <memory>

#include "member/maintenance/index_files.h"
#include "mvcc/index/store_image.h"
#include "storage/backend.h"
#include "storage/leveldb/seal.h"
#include "wire/codec.h"

namespace backup {

using KnownRows = offline::Salvage::KnownRows;

std::optional<KnownRows> find_lost_rows(const storage::SalvageEngine& remains, io::Disk& disk, const std::string& member_dir) {
  std::string seal;
  const base::Result<bool> is_sealed = remains.get(storage::kSealKey, &seal);
  if (!is_sealed.ok() || !*is_sealed) return std::nullopt;
  const std::optional<member::IndexFiles::Sealed> index = member::IndexFiles::open_sealed(disk, member_dir, seal);
  mvcc::StoreImage compactions;
  const storage::View view({}, remains, remains.snapshot());
  if (!index || !mvcc::read_compactions(view, &compactions).ok()) return std::nullopt;
  KnownRows known;
  known.last = index->last;
  const std::vector<storage::LostRows> lost = remains.lost();
  const auto free = [](mvcc::KeyRecord* record) { mvcc::KeyRecord::free(record); };
  mvcc::IndexMerge keys(index->readers, compactions.finished_compact);
  while (const std::unique_ptr<mvcc::KeyRecord, decltype(free)> key{keys.next(), free}) {
    for (size_t i = 0; i < key->versions(); ++i) {
      const mvcc::Version& version = key->version(i);
      const mvcc::RowKey row(version.revision(), version.tombstone);
      const bool is_lost = std::any_of(lost.begin(), lost.end(), [&](const storage::LostRows& rows) {
        return row.view() >= rows.from && row.view() <= rows.to;
      });
      if (!is_lost) continue;
      wire::KeyValue pair{key->key(), 0, 0, 0, {}, 0};
      if (!version.tombstone) {
        const mvcc::Located located = key->locate(i);
        const bool is_newest = i + 1 == key->versions();
        pair = {key->key(), located.create_revision, version.main, located.key_version, {}, is_newest ? key->lease : 0};
      }
      wire::append(pair, known.rows[std::string(row.view())]);
    }
  }
  return keys.damaged() ? std::nullopt : std::optional(std::move(known));
}

}  // namespace backup
