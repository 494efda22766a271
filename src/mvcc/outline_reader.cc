#include "mvcc/outline_reader.h"

#include <utility>

#include "base/fiber.h"
#include "base/no_wait.h"
#include "base/verify.h"
#include "mvcc/damaged_row.h"
#include "mvcc/read_cost.h"
#include "mvcc/store.h"
#include "storage/backend.h"

namespace mvcc {
namespace {

// Opening a view costs about as much as reading this many bytes.
constexpr size_t kFullReadBytesMax = 32u << 10;
constexpr size_t kSeekUnits = 20;

}  // namespace

OutlineReader::OutlineReader(const Store& store, std::shared_ptr<const storage::View> view)
    : store_(store), view_(std::move(view)) {}

OutlineReader::~OutlineReader() = default;

// The encoded pair, with or without its value.
base::Result<std::string_view> OutlineReader::find(const KeyRecord* record, const Version& version) {
  if (record != nullptr && store_.has_hot(*record, version)) return std::string_view(store_.hot(*record));
  const bool is_short = version.size < kPairBytesMin;
  if (view_ == nullptr && record != nullptr && (is_short || full_read_bytes_ + version.size <= kFullReadBytesMax)) {
    if (!is_short) full_read_bytes_ += version.size;
    units_ += read_units(version.size);
    full_pair_ = store_.load(*record, version);
    if (full_pair_ == nullptr) return base::NoWait::error();
    return std::string_view(*full_pair_);
  }
  const RowKey key(version.revision(), false);
  if (rows_ == nullptr || !rows_->find(key.view())) {  // The row may be newer than the iterator.
    rows_ = (view_ != nullptr ? view_ : store_.backend().view())->iterate_outlines();
    if (!rows_->find(key.view())) return rows_->status().ok() ? report_damaged_row(store_, version.main) : rows_->status();
  }
  if (rows_->value_bytes() != version.size) return report_damaged_row(store_, version.main);
  units_ += kSeekUnits + rows_->value().size() / kBytesPerUnit;
  return rows_->value();
}

base::Result<wire::KeyValue> OutlineReader::read(const KeyRecord* record, const Version& version) {
  const base::Result<std::string_view> bytes = find(record, version);
  if (!bytes.ok()) return bytes.status();
  base::Result<wire::KeyValue> pair = parse_stored_pair(store_, version.main, *bytes);
  if (pair.ok()) pair->value = {};
  return pair;
}

base::Result<wire::KeyValue> OutlineReader::read_or_pause(const KeyRecord& record, const Version& version) {
  if (!store_.has_fetcher() || !base::Fiber::inside()) return read(&record, version);
  {
    const base::NoWait no_wait;
    base::Result<wire::KeyValue> pair = read(&record, version);
    if (!base::NoWait::refused()) return pair;
  }
  rows_.reset();
  full_pair_ = store_.wait_for(ColdRows::Row{version, /*is_outline=*/version.size >= kPairBytesMin});
  return full_pair_ != nullptr ? parse_stored_pair(store_, version.main, *full_pair_) : read(&record, version);
}

base::LeaseId OutlineReader::lease(const KeyRecord& record, const Version& version) {
  if (!version.has_lease) return base::kNoLease;
  const base::Result<wire::KeyValue> pair = read_or_pause(record, version);
  if (!pair.ok()) base::fatal("cannot read the store: " + pair.status().to_string());
  return base::LeaseId(pair->lease);
}

size_t OutlineReader::take_units() { return std::exchange(units_, 0); }

void OutlineReader::release() {
  rows_.reset();
  full_pair_.reset();
  full_read_bytes_ = 0;
}

}  // namespace mvcc
