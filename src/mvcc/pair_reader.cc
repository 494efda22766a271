#include "mvcc/pair_reader.h"

#include <cstdlib>
#include <utility>

#include "storage/backend.h"
#include "storage/engine.h"

namespace mvcc {

using base::Result;
using base::Status;

PairReader::PairReader(const storage::View& view) : view_(view) {}
PairReader::~PairReader() = default;

Result<bool> PairReader::find(Revision revision) {
  scattered_pairs_ += std::abs(revision.main - std::exchange(last_, revision).main) > kSameTableRevisions;
  // Opened at the first read, which may be on another thread. A long value is read only when it is copied.
  if (rows_ == nullptr) rows_ = view_.iterate_outlines();
  if (rows_->find(RowKey(revision, false).view())) return true;
  return rows_->status().ok() ? Result<bool>(false) : rows_->status();
}

Status PairReader::append_found(std::string* out) const {
  const size_t at = out->size(), bytes = rows_->value_bytes();
  if (rows_->value().size() == bytes) {
    out->append(rows_->value());
    return {};
  }
  out->resize(at + bytes);
  return rows_->copy_value(out->data() + at);
}

Result<bool> PairReader::read(Revision revision, std::string* out) {
  const Result<bool> found = find(revision);
  if (!found.ok() || !*found) return found;
  if (Status read = append_found(out); !read.ok()) return read;
  return true;
}

Result<std::shared_ptr<const std::string>> PairReader::read(const Version& version, bool is_outline) {
  const Result<bool> found = find(version.revision());
  if (!found.ok()) return found.status();
  if (!*found || rows_->value_bytes() != version.size) return std::shared_ptr<const std::string>();
  if (is_outline) return std::make_shared<const std::string>(rows_->value());
  std::string pair;
  if (Status read = append_found(&pair); !read.ok()) return read;
  return std::make_shared<const std::string>(std::move(pair));
}

template <class TargetOf>
Result<size_t> PairReader::copy_all(size_t count, const TargetOf& target_of) {
  for (size_t copied = 0; copied < count; ++copied) {
    const Target pair = target_of(copied);
    const Result<bool> found = find(pair.revision);
    if (!found.ok()) return found.status();
    if (!*found || rows_->value_bytes() != pair.bytes) return copied;
    if (Status read = rows_->copy_value(pair.to); !read.ok()) return read;
  }
  return count;
}

Result<size_t> PairReader::copy(std::span<const Slot> pairs, char* to) {
  return copy_all(pairs.size(), [pairs, to](size_t i) {
    const Slot& pair = pairs[i];
    return Target{pair.version.revision(), pair.version.size, to + pair.at};
  });
}

Result<size_t> PairReader::copy(std::span<const Target> pairs) {
  return copy_all(pairs.size(), [pairs](size_t i) { return pairs[i]; });
}

}  // namespace mvcc
