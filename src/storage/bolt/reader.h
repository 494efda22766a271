// Reads a bbolt database that may come from anywhere: a snapshot of etcd's, a copied member/snap/db, half an upload. Every
// page, length and order is checked before it is used; damage is kDataLoss and names page and offset. Pages that the tree does
// not reach are never used. Memory: one path of pages. Blocking; one thread at a time. Source: bbolt; wire-and-disk 7.9.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "io/disk.h"
#include "io/read_window.h"
#include "storage/bolt/page.h"
#include "storage/bolt/rows.h"

namespace storage::bolt {

inline constexpr size_t kDepthMax = 32;                 // of a tree
inline constexpr size_t kBucketsMax = 1024;             // etcd has ten
inline constexpr size_t kPageRunBytesMax = 512u << 20;  // a page with what belongs to it

base::Status seal_mismatch(const std::string& path);

// The size of the database that begins with `head`; nullopt if that is no meta page.
std::optional<uint64_t> database_bytes(std::string_view head);

class Reader final : public Rows {
 public:
  // With kSum, a walk through all rows of a sealed file ends with kDataLoss unless its pages match the seal.
  enum class Checksum { kNone, kSum };
  // Chooses the newer good meta and lists the buckets. What is behind the last page (a snapshot's digest) is ignored.
  // kDataLoss: no database, cut off, or damaged. `path` is for the error about the seal.
  static base::Result<std::unique_ptr<Reader>> open(std::unique_ptr<io::File> file, Checksum checksum = Checksum::kNone,
                                                    std::string path = {});
  static base::Result<std::unique_ptr<Reader>> open(io::Disk& disk, const std::string& path);
  ~Reader() override;

  // Names of all buckets, ascending, empty ones too.
  const std::vector<std::string>& buckets() const { return names_; }
  // Bytes of the database: what bbolt calls the size of a transaction.
  uint64_t size_bytes() const { return end_ * page_bytes_; }
  uint64_t txid() const { return meta_.txid; }
  uint64_t page_bytes() const { return page_bytes_; }
  const Meta& meta() const { return meta_; }
  // Of the pages that were read so far.
  uint64_t read_bytes() const { return pages_read_ * page_bytes_; }
  const io::File& file() const { return *file_; }
  // With Checksum::kSum: that of a seal (page.h), over the pages that were read so far.
  std::optional<uint64_t> checksum() const { return checksum_; }
  // Copies the database that was opened into an empty file, even if it has been continued since, and seals the copy. Does not
  // sync. REQUIRES: Checksum::kSum, and next() has gone through all rows.
  base::Status copy_to(io::File& copy) const;

  // A page with what belongs to it, as next() comes to it: for statistics.
  struct PageUse {
    bool is_leaf = false;
    bool is_inline = false;  // inside of the page that lists the buckets
    size_t depth = 1;        // of a bucket's root
    size_t elements = 0, overflow_pages = 0, used_bytes = 0;
    uint64_t id = 0;  // unless it is inline
  };
  using VisitPage = std::function<void(std::string_view bucket, const PageUse& use)>;
  void visit_pages(VisitPage visit) { visit_page_ = std::move(visit); }

  bool next() override;
  // The next row is the first behind all buckets below `bucket`; their pages are not read. The same goes for its rows below
  // `key`, except for the leaf in which that key belongs. REQUIRES with a key: no row of `bucket` was read.
  void skip_to(std::string_view bucket, std::string_view key = {});
  std::string_view bucket() const override { return names_[at_]; }
  std::string_view key() const override;
  std::string_view value() const override;
  const base::Status& status() const override { return status_; }

 private:
  class Walk;
  struct Page;
  struct Bucket {
    uint64_t root = 0;        // 0: inline
    std::string inline_page;  // a whole leaf page
  };

  Reader(std::unique_ptr<io::File> file, const Meta& meta);
  base::Status list_buckets();
  base::Result<Page> read_page(uint64_t id);
  base::Status damaged(uint64_t page, const std::string& what) const;

  const std::unique_ptr<io::File> file_;
  io::ReadWindow window_;
  const Meta meta_;
  const uint64_t page_bytes_ = meta_.page_bytes, root_ = meta_.root, end_ = meta_.end;
  std::optional<uint64_t> checksum_;
  std::string path_;
  uint64_t pages_read_ = 0;  // more than there are: one is used twice
  std::vector<std::string> names_;
  std::vector<Bucket> buckets_;
  size_t at_ = 0;
  std::string first_key_;  // of the next walk
  VisitPage visit_page_;
  std::unique_ptr<Walk> walk_;  // over the bucket at_; null: not begun
  base::Status status_;
};

}  // namespace storage::bolt
