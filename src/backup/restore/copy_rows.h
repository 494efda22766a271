// Streams the rows of a full copy, so that a restore writes each byte once and needs no space for the database file. In the
// file, the trees of the buckets are consecutive, each root follows its pages, and the root bucket comes last. Revisions, which
// are nearly all of the data, are recognized by their keys; the few other rows are buffered until their bucket is known. Only
// for databases written by storage/bolt/writer.h. Blocking; uses one more thread to read ahead.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "backup/sealed_file.h"
#include "datadir/progress.h"
#include "storage/bolt/rows.h"

namespace backup {

class CopyRows final : public storage::bolt::Rows {
 public:
  static constexpr size_t kBufferedBytesMax = 256u << 20;

  explicit CopyRows(Reader& copy, datadir::Progress progress = nullptr) : copy_(copy), progress_(std::move(progress)) {}

  // All rows of `key` come first, then those of the other buckets. Errors: the reader's; kUnimplemented: these rows can only be
  // read from the whole file.
  bool next() override;
  std::string_view bucket() const override { return bucket_; }
  std::string_view key() const override { return key_; }
  std::string_view value() const override { return value_; }
  const base::Status& status() const override { return status_; }

 private:
  struct Page {
    uint64_t id = 0;
    std::string bytes;
    std::string bucket = {};
  };
  struct Tree {
    std::string bucket;
    uint64_t root = 0;
  };

  bool take_row();
  bool next_page();
  bool read_page();
  bool fill(size_t bytes);
  bool read_buckets();
  bool assign_buckets();
  bool fail(base::Code code, const std::string& detail);

  ReadAhead copy_;
  const datadir::Progress progress_;
  std::string buffer_;
  size_t buffer_at_ = 0;
  uint64_t next_page_id_ = 0, page_count_ = 0;
  uint64_t first_streamed_page_ = 0, last_streamed_page_ = 0;  // pages whose rows were returned before their bucket was known
  std::vector<Page> buffered_pages_;
  size_t next_buffered_ = 0, buffered_bytes_ = 0;
  std::vector<Tree> trees_;
  bool all_read_ = false;

  std::string_view page_;  // the page whose rows are being returned
  size_t row_count_ = 0, next_row_ = 0;
  std::string_view bucket_, key_, value_;
  base::Status status_;
};

}  // namespace backup
