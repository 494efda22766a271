#include "mvcc/index/store_image.h"

#include <optional>
#include <string>

#include "base/bytes.h"
#include "storage/backend.h"
#include "storage/keyspace.h"
#include "wire/codec.h"

namespace mvcc {
namespace {

using base::Code;
using base::Result;
using base::Status;
using storage::Bucket;

Status damaged(std::string_view row, const char* what) {
  return Status(Code::kDataLoss, "the store holds a damaged row (key " + base::hex_bytes(row) + "): " + what);
}

// A revision in bucket `meta`: the row key of (revision, 0) without the bucket byte. -1: no such row.
Result<int64_t> read_meta_revision(const storage::View& view, std::string_view name) {
  std::string row;
  const Result<bool> found = view.get(storage::row_key(Bucket::kMeta, name), &row);
  if (!found.ok()) return found.status();
  if (!*found) return int64_t{-1};
  const std::optional<ParsedRowKey> parsed = parse_row_key(storage::row_key(Bucket::kKey, row));
  if (!parsed) return damaged(name, "not a revision");
  return parsed->revision.main;
}

}  // namespace

Status read_compactions(const storage::View& view, StoreImage* image) {
  const Result<int64_t> finished = read_meta_revision(view, kFinishedCompactRow);
  if (!finished.ok()) return finished.status();
  const Result<int64_t> scheduled = read_meta_revision(view, kScheduledCompactRow);
  if (!scheduled.ok()) return scheduled.status();
  image->finished_compact = *finished;
  image->scheduled_compact = *scheduled;
  return {};
}

RowReader::RowReader(const storage::View& view, Revision after, StoreImage& image)
    : image_(image), goes_on_(image.index.size() > 0), last_(after), row_(view.iterate_outlines()) {
  row_->seek(RowKey({after.main, after.sub + 1}, false).view());
}

RowReader::~RowReader() = default;

Result<bool> RowReader::read(size_t rows_max) {
  const std::string end = storage::bucket_end(Bucket::kKey);
  for (size_t i = 0; i < rows_max; ++i, row_->next()) {
    if (!row_->valid() || row_->key() >= end) return row_->status().ok() ? Result<bool>(false) : row_->status();
    if (Status added = add(row_->key(), row_->value(), row_->value_bytes()); !added.ok()) return added;
    ++rows_;
  }
  return true;
}

// `value` may be an outline of the pair, which takes `bytes`.
Status RowReader::add(std::string_view key, std::string_view value, size_t bytes) {
  const std::optional<ParsedRowKey> parsed = parse_row_key(key);
  if (!parsed) return damaged(key, "its key is not a revision");
  wire::KeyValue pair;
  if (!wire::parse(value, pair)) return damaged(key, "its value is not a KeyValue");
  if (bytes > UINT32_MAX || parsed->revision.sub > kSubMax) return damaged(key, "out of bounds");
  last_ = parsed->revision;
  key_bytes_ += pair.key.size();
  image_.newest = last_.main;
  KeyIndex& index = image_.index;
  KeyRecord& record = index.find_or_make(pair.key);
  const Version version = make_version(last_, bytes, parsed->tombstone, pair.lease != 0);
  if (goes_on_ && !record.empty() && !record.is_followed_by(version, pair.create_revision, pair.version)) {
    return damaged(key, "it does not follow the previous version of its key in the index");
  }
  if (record.empty()) {
    // A tombstone that comes first is what a compaction left of its generation.
    index.restore(record, version, parsed->tombstone ? 0 : pair.create_revision, parsed->tombstone ? 1 : pair.version);
  } else if (last_ <= record.newest.revision()) {
    return damaged(key, "there is a put and a tombstone of this revision");
  } else if (!parsed->tombstone) {
    index.put(record, version);
  } else if (record.live()) {
    index.bury(record, version);
  }  // else: a second tombstone, which etcd writes no more and skips too.
  if (!parsed->tombstone) record.lease = pair.lease;
  return {};
}

Result<std::unique_ptr<StoreImage>> StoreImage::read(const storage::View& view) {
  auto image = std::make_unique<StoreImage>();
  if (Status read = read_compactions(view, image.get()); !read.ok()) return read;
  RowReader rows(view, {1, -1}, *image);
  const Result<bool> read = rows.read(SIZE_MAX);
  if (!read.ok()) return read.status();
  for (KeyIndex::Cursor at = image->index.lower_bound(""); at.valid() && !image->has_leftovers; at.next()) {
    image->has_leftovers = at.record().cut(image->finished_compact).dropped > 0;
  }
  return image;
}

}  // namespace mvcc
