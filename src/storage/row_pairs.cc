#include "storage/row_pairs.h"

#include <algorithm>
#include <memory>
#include <string>

namespace storage {
namespace {

base::Status take_value(const EngineIterator& rows, std::string_view key, std::string* buffer,
                        std::optional<std::string_view>* value) {
  if (!rows.valid() || rows.key() != key) return {};
  base::Status read = rows.read_value(buffer);
  *value = *buffer;
  return read;
}

}  // namespace

base::Status for_each_row_pair(const Engine& first, const Engine& second, Bucket bucket,
                               const std::function<bool(const RowPair&)>& visit) {
  const std::string end = bucket_end(bucket);
  // Outlines, because the row after the bucket may have a long or damaged value.
  const std::unique_ptr<EngineIterator> left = first.iterate_outlines(), right = second.iterate_outlines();
  std::string left_value, right_value;
  const auto key_of = [&end](const EngineIterator& rows) {
    return rows.valid() ? std::min(rows.key(), std::string_view(end)) : std::string_view(end);
  };
  left->seek(row_key(bucket, ""));
  right->seek(row_key(bucket, ""));
  for (;;) {
    RowPair row{std::min(key_of(*left), key_of(*right))};
    if (row.key == end) break;
    base::Status read = take_value(*left, row.key, &left_value, &row.first);
    if (read.ok()) read = take_value(*right, row.key, &right_value, &row.second);
    if (!read.ok()) return read;
    if (!visit(row)) break;
    if (row.first) left->next();
    if (row.second) right->next();
  }
  return left->status().ok() ? right->status() : left->status();
}

}  // namespace storage
