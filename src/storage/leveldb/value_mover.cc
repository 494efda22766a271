#include "storage/leveldb/value_mover.h"

#include <leveldb/write_batch.h>

#include <optional>
#include <utility>

#include "base/log.h"
#include "base/verify.h"

namespace storage {

using base::Result;
using base::Status;

namespace {

// The reference in a row, if it points into `file`.
std::optional<Reference> reference_into(uint32_t file, std::string_view row) {
  const std::optional<Reference> reference = parse_reference(row);
  return reference && reference->location.bytes > 0 && reference->location.file == file ? reference : std::nullopt;
}

bool is_at_user_row(const leveldb::Iterator& row) { return row.Valid() && !to_view(row.key()).starts_with(kLedgerByte); }

}  // namespace

ValueMover::ValueMover(const LevelDbHandle& db, ValueFiles& values, uint32_t file) : db_(db), values_(values), file_(file) {
  Result<std::unique_ptr<ValueFileScanner>> scanner = ValueFileScanner::open(values, file);
  if (scanner.ok()) {
    scanner_ = std::move(*scanner);
  } else {
    fall_back_to_rows(scanner.status());
  }
}

void ValueMover::fall_back_to_rows(const Status& cause) {
  base::log::warn("cannot read the records of a value file; finding its live values through the rows", {{"error", cause}});
  scanner_.reset();
}

Result<bool> ValueMover::copy_step(size_t records_max, uint64_t bytes_max, leveldb::WriteBatch& batch) {
  // A record added behind the mover's position would be lost with the file.
  VERIFY(values_.has(file_) && !values_.takes_records(file_));
  copied_bytes_ = 0;
  return scanner_ != nullptr ? copy_by_records(records_max, bytes_max, batch) : copy_by_rows(records_max, bytes_max, batch);
}

Result<bool> ValueMover::copy_by_records(size_t records_max, uint64_t bytes_max, leveldb::WriteBatch& batch) {
  std::string row;
  for (size_t records = 0; records < records_max && copied_bytes_ < bytes_max; ++records) {
    const Result<bool> more = scanner_->next();
    if (!more.ok()) {
      // The scan starts with the next step: it must see the rows in `batch`, or it would move their values twice.
      fall_back_to_rows(more.status());
      return true;
    }
    if (!*more) return false;
    const leveldb::Status found = db_.get(scanner_->key(), &row);
    if (found.IsNotFound()) continue;
    if (!found.ok()) return from_leveldb(found);
    const std::optional<Reference> reference = reference_into(file_, row);
    if (!reference || reference->location.offset != scanner_->location().offset) continue;
    if (Status copied = copy(scanner_->key(), *reference, batch); !copied.ok()) return copied;
  }
  return true;
}

Result<bool> ValueMover::copy_by_rows(size_t rows_max, uint64_t bytes_max, leveldb::WriteBatch& batch) {
  const std::unique_ptr<leveldb::Iterator> row = db_.iterate();
  row->Seek(next_key_);
  for (size_t rows = 0; is_at_user_row(*row) && rows < rows_max && copied_bytes_ < bytes_max; ++rows, row->Next()) {
    const std::optional<Reference> reference = reference_into(file_, to_view(row->value()));
    if (!reference) continue;
    if (Status copied = copy(to_view(row->key()), *reference, batch); !copied.ok()) return copied;
  }
  if (!row->status().ok()) return from_leveldb(row->status());
  if (!is_at_user_row(*row)) return false;
  next_key_ = to_view(row->key());
  return true;
}

Status ValueMover::copy(std::string_view key, Reference reference, leveldb::WriteBatch& batch) {
  part_.resize(reference.location.bytes);
  if (Status read = values_.read(*values_.pin([] {}), reference.location, part_.data()); !read.ok()) return read;
  const Result<ValueLocation> location = values_.add(ValueFiles::Source::kMoved, key, part_);
  has_failed_to_write_ = !location.ok();
  if (!location.ok()) return location.status();
  VERIFY(location->file != file_ && location->crc == reference.location.crc);
  values_.release(key, reference.location);
  reference.location = *location;
  batch.Put(to_slice(key), encode_reference(reference));
  copied_bytes_ += part_.size();
  return {};
}

Status verify_live_values(const LevelDbHandle& db, const ValueFiles& values, uint32_t file) {
  const ValueFiles::SetPointer files = values.pin([] {});
  const std::unique_ptr<leveldb::Iterator> row = db.iterate();
  std::string part;
  for (row->SeekToFirst(); is_at_user_row(*row); row->Next()) {
    const std::optional<Reference> reference = reference_into(file, to_view(row->value()));
    if (!reference) continue;
    part.resize(reference->location.bytes);
    if (Status read = values.read(*files, reference->location, part.data()); !read.ok()) return read;
  }
  return from_leveldb(row->status());
}

}  // namespace storage
