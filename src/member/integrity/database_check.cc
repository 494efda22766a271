#include "member/integrity/database_check.h"

#include "base/bytes.h"
#include "io/real_disk.h"
#include "storage/bolt/seal.h"
#include "storage/keyspace.h"
#include "wire/codec.h"

namespace member {
namespace {

constexpr uint64_t kDatabaseStepBytes = 1u << 20;

}  // namespace

base::Result<uint64_t> DatabaseCheck::step() {
  if (error_.ok() && rows_ == nullptr && !is_done_) error_ = open();
  if (rows_ == nullptr) return error_.ok() ? base::Result<uint64_t>(uint64_t{0}) : error_;
  const uint64_t before = rows_->read_bytes();
  // An open file keeps its disk space, and the values that a defragmentation has erased.
  is_done_ = io::count_names(rows_->file()) == 0;
  if (!is_done_) error_ = read_rows(before + kDatabaseStepBytes);
  const uint64_t bytes = rows_->read_bytes() - before;
  if (is_done_ || !error_.ok()) rows_.reset();
  return error_.ok() ? base::Result<uint64_t>(bytes) : error_;
}

base::Status DatabaseCheck::open() {
  base::Result<std::unique_ptr<storage::bolt::Reader>> rows = storage::bolt::open_verifying(disk_, path_);
  is_done_ = rows.ok() ? !(*rows)->meta().checksum : rows.status().code() == base::Code::kNotFound;
  if (is_done_) return {};
  if (rows.ok()) rows_ = std::move(*rows);
  return rows.ok() ? base::Status() : rows.status().with_context(path_);
}

base::Status DatabaseCheck::read_rows(uint64_t up_to_bytes) {
  while (rows_->next()) {
    wire::KeyValue pair;
    if (rows_->bucket() == storage::bucket_name(storage::Bucket::kKey) && !wire::parse(rows_->value(), pair)) {
      return {base::Code::kDataLoss, "the row " + base::hex_bytes(rows_->key()) + " of " + path_ + " is malformed"};
    }
    if (rows_->read_bytes() >= up_to_bytes) return {};
  }
  if (!rows_->status().ok()) return rows_->status();
  is_done_ = true;
  file_bytes_ = rows_->size_bytes();
  return {};
}

}  // namespace member
