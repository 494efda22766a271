#include "storage/leveldb/leveldb_table.h"

#include <leveldb/options.h>
#include <leveldb/table.h>

#include <memory>
#include <optional>
#include <utility>

#include "storage/leveldb/leveldb_env.h"

namespace storage {

using base::Code;
using base::Result;
using base::Status;

namespace {

// Remembers the first block whose checksum is wrong: LevelDB's iterators report it only after they have read on.
class CheckedFile final : public leveldb::RandomAccessFile {
 public:
  explicit CheckedFile(std::unique_ptr<leveldb::RandomAccessFile> file) : file_(std::move(file)) {}

  leveldb::Status Read(uint64_t offset, size_t n, leveldb::Slice* result, char* scratch) const override {
    leveldb::Status done = file_->Read(offset, n, result, scratch);
    if (!damaged_at_ && done.IsCorruption()) damaged_at_ = offset;
    return done;
  }
  const std::optional<uint64_t>& damaged_at() const { return damaged_at_; }

 private:
  const std::unique_ptr<leveldb::RandomAccessFile> file_;
  mutable std::optional<uint64_t> damaged_at_;
};

Status table_status(const leveldb::Status& status, const std::string& path, const std::optional<uint64_t>& damaged_at) {
  if (!status.IsCorruption() && !status.IsInvalidArgument()) return disk_error(status);
  const std::string where = damaged_at ? path + " at offset " + std::to_string(*damaged_at) : LevelDbEnv::last_read();
  return Status(Code::kDataLoss, "damaged block in " + (where.empty() ? path : where) + ": " + status.ToString());
}

}  // namespace

Result<uint64_t> check_table(io::Disk& disk, const std::string& path) {
  const Result<io::FileInfo> info = disk.stat(path);
  if (!info.ok()) return info.status();
  LevelDbEnv env(disk);
  leveldb::RandomAccessFile* opened = nullptr;
  if (const leveldb::Status status = env.NewRandomAccessFile(path, &opened); !status.ok())
    return table_status(status, path, {});
  CheckedFile file{std::unique_ptr<leveldb::RandomAccessFile>(opened)};
  leveldb::Options options;  // the order of keys only matters to who seeks
  options.env = &env;
  options.paranoid_checks = true;
  leveldb::Table* found = nullptr;
  if (const leveldb::Status status = leveldb::Table::Open(options, &file, info->size_bytes, &found); !status.ok()) {
    return table_status(status, path, file.damaged_at());
  }
  const std::unique_ptr<leveldb::Table> table(found);
  leveldb::ReadOptions read;
  read.fill_cache = false;
  const std::unique_ptr<leveldb::Iterator> row(table->NewIterator(read));
  uint64_t rows = 0;
  for (row->SeekToFirst(); row->Valid(); row->Next()) ++rows;
  if (!row->status().ok()) return table_status(row->status(), path, file.damaged_at());
  return rows;
}

}  // namespace storage
