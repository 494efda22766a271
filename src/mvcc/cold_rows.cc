#include "mvcc/cold_rows.h"

#include <algorithm>

#include "mvcc/pair_reader.h"
#include "storage/backend.h"

namespace mvcc {

void ColdRows::read(const storage::View& from, std::span<Row> some) {
  PairReader pairs(from);
  for (Row& row : some) {
    auto pair = pairs.read(row.version, row.is_outline);
    if (!pair.ok() || *pair == nullptr) return;
    row.pair = std::move(*pair);
  }
}

std::shared_ptr<const std::string> ColdRows::find(const Version& version) const {
  if (!is_fetched) return nullptr;
  const Revision revision = version.revision();
  const auto found = std::ranges::partition_point(rows, [&](const Row& row) { return row.version.revision() < revision; });
  return found != rows.end() && found->version.revision() == revision ? found->pair : nullptr;
}

size_t ColdRows::fetched_bytes() const {
  if (!is_fetched) return 0;
  size_t bytes = 0;
  for (const Row& row : rows) bytes += row.pair != nullptr ? row.pair->size() : 0;
  return bytes;
}

}  // namespace mvcc
