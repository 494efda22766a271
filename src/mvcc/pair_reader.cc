#include "mvcc/pair_reader.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <utility>

#include "storage/backend.h"
#include "storage/engine.h"

namespace mvcc {

using base::Result;
using base::Status;

namespace {
// copy_run() doubles its batch with each request, from twice kFirstRunPairs up to kRunPairs.
constexpr size_t kFirstRunPairs = 2;
constexpr size_t kRunPairs = 32;
}  // namespace

PairReader::PairReader(const storage::View& view) : view_(view) {}
PairReader::~PairReader() = default;

// Opened at the first read, which may be on another thread. A long value is read only when it is copied.
storage::EngineIterator& PairReader::rows() {
  if (rows_ == nullptr) rows_ = view_.iterate_outlines();
  return *rows_;
}

void PairReader::move_to(Revision revision) {
  scattered_pairs_ += std::abs(revision.main - std::exchange(last_, revision).main) > kSameTableRevisions;
}

Result<bool> PairReader::find(Revision revision) {
  move_to(revision);
  if (rows().find(RowKey(revision, false).view())) return true;
  return rows_->status().ok() ? Result<bool>(false) : rows_->status();
}

size_t PairReader::size() const { return rows_->value_bytes(); }

std::string_view PairReader::outline() const { return rows_->value(); }

Status PairReader::copy(char* to) const { return rows_->copy_value(to); }

Result<bool> PairReader::read(Revision revision, std::string* out) {
  const Result<bool> found = find(revision);
  if (!found.ok() || !*found) return found;
  const size_t at = out->size(), bytes = size();
  if (outline().size() == bytes) {
    out->append(outline());
    return true;
  }
  out->resize(at + bytes);
  if (Status read = copy(out->data() + at); !read.ok()) return read;
  return true;
}

// Copies pairs from position `from` on while the engine can do so without a seek. Returns the first position not copied.
template <class TargetOf>
size_t PairReader::copy_run(size_t from, size_t count, const TargetOf& target_of) {
  std::array<char, kRunPairs * RowKey::kPutBytes> keys;
  std::array<storage::KnownRow, kRunPairs> batch;
  for (size_t run = kFirstRunPairs; from < count; from += run) {
    const size_t requested = std::min({count - from, 2 * run, kRunPairs});
    for (size_t i = 0; i < requested; ++i) {
      const Target pair = target_of(from + i);
      char* const key = keys.data() + i * RowKey::kPutBytes;
      RowKey::write(pair.revision, key);
      batch[i] = {{key, RowKey::kPutBytes}, pair.bytes, pair.to};
    }
    run = rows().copy_next({batch.data(), requested});
    if (run < requested) return from + run;
  }
  return from;
}

template <class TargetOf>
Result<size_t> PairReader::copy_all(size_t count, const TargetOf& target_of) {
  for (size_t copied = 0;;) {
    for (const size_t end = copy_run(copied, count, target_of); copied < end; ++copied) move_to(target_of(copied).revision);
    if (copied == count) return copied;
    const Target pair = target_of(copied);
    const Result<bool> found = find(pair.revision);
    if (!found.ok()) return found.status();
    if (!*found || size() != pair.bytes) return copied;
    if (Status read = copy(pair.to); !read.ok()) return read;
    ++copied;
  }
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
