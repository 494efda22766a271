#include "datadir/repair/damaged_values.h"

#include <memory>
#include <string>
#include <utility>

#include "base/log.h"
#include "cluster/paths.h"
#include "io/disk_wrappers.h"
#include "io/overlay_disk.h"
#include "storage/bolt/reader.h"
#include "storage/keyspace.h"
#include "storage/leveldb/value_files.h"
#include "wire/codec.h"

namespace datadir {
namespace {

using base::Code;
using base::Result;
using base::Status;

// For a trial. An OverlayDisk would copy each value file that is written to into memory.
class UnwrittenValues final : public io::ForwardingDisk {
 public:
  using ForwardingDisk::ForwardingDisk;
  Result<std::unique_ptr<io::File>> open(const std::string& path, io::OpenMode how, uint32_t mode) override {
    if (how == io::OpenMode::kRead || !path.ends_with(storage::kValueFileSuffix)) return ForwardingDisk::open(path, how, mode);
    Result<std::unique_ptr<io::File>> file = ForwardingDisk::open(path, io::OpenMode::kRead, mode);
    if (!file.ok()) return ForwardingDisk::open(path, how, mode);
    return std::unique_ptr<io::File>(std::make_unique<UnwrittenFile>(std::move(*file)));
  }

 private:
  class UnwrittenFile final : public io::ForwardingFile {
   public:
    using ForwardingFile::ForwardingFile;
    Status write_at(uint64_t /*offset*/, std::string_view /*bytes*/) override { return {}; }
    Status sync() override { return {}; }
  };
  std::unique_ptr<io::File> wrap(std::unique_ptr<io::File> file) override { return file; }
};

}  // namespace

Status check_all_rows(const storage::Engine& store) {
  const std::unique_ptr<storage::EngineIterator> row = store.iterate_outlines();
  std::string value;
  for (row->seek(std::string(1, '\0')); row->valid(); row->next()) {
    if (Status read = row->read_value(&value); !read.ok()) return read;
  }
  return row->status();
}

RewrittenValues rewrite_values(storage::LevelDbEngine& store, io::Disk& disk, const cluster::Config& config,
                               std::string_view first_row, uint64_t bytes_max) {
  const std::string_view bucket = storage::bucket_name(storage::Bucket::kKey);
  const std::string revisions = storage::row_key(storage::Bucket::kKey, "");
  const auto file = storage::bolt::Reader::open(disk, config.paths().database());
  if (file.ok()) (*file)->skip_to(bucket, first_row.substr(revisions.size()));
  const auto next_copy = [&] { return file.ok() && (*file)->next() && (*file)->bucket() == bucket; };
  bool has_copy = next_copy();

  RewrittenValues count;
  const std::unique_ptr<storage::EngineIterator> row = store.iterate_outlines();
  std::string value;
  uint64_t bytes = 0;
  for (row->seek(first_row); row->valid() && row->key().starts_with(revisions) && bytes < bytes_max; row->next()) {
    bytes += row->value_bytes();
    if (row->read_value(&value).ok()) continue;
    ++count.damaged;
    const std::string_view revision = row->key().substr(revisions.size());
    while (has_copy && (*file)->key() < revision) has_copy = next_copy();
    wire::KeyValue copy;
    if (!has_copy || (*file)->key() != revision || !wire::parse((*file)->value(), copy)) continue;
    std::string part;
    wire::append(wire::KeyValue{.value = copy.value}, part);
    const Status written = store.rewrite_long_part(row->key(), part);
    if (written.ok()) ++count.written;
    if (written.ok() || written.code() == Code::kNotFound) continue;
    base::log::warn("cannot write a damaged value again", {{"error", written}});
    break;
  }
  return count;
}

bool can_rewrite_values(io::Disk& disk, const cluster::Config& config) {
  io::OverlayDisk overlay(disk);
  UnwrittenValues trial(overlay);
  const auto store = storage::LevelDbEngine::open(trial, config.paths().store());
  if (!store.ok()) return false;
  const RewrittenValues count = rewrite_values(**store, disk, config, storage::row_key(storage::Bucket::kKey, ""), UINT64_MAX);
  return count.written == count.damaged;
}

}  // namespace datadir
