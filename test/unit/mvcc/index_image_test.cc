// Index files decode to the same index as the rows, or are rejected.
#include "mvcc/index/index_image.h"

#include <algorithm>

#include "base/rng.h"
#include "fixture.h"
#include "image_text.h"

using mvcc_test::Fixture;
using mvcc_test::text;

namespace {

struct File {
  std::string bytes;
  mvcc::IndexDigest digest;
};

// Encodes the rows of `view` after `last`, and advances `last`.
File write_rows(const storage::View& view, bool packs, mvcc::Revision* last) {
  mvcc::StoreImage image;
  mvcc::RowReader rows(view, *last, image);
  REQUIRE(rows.read(SIZE_MAX).ok());
  *last = rows.last();
  File file;
  const auto write = [&](std::string_view bytes) {
    file.bytes += bytes;
    return base::Status();
  };
  mvcc::IndexWriter writer(write, packs);
  REQUIRE(mvcc::ImageCursor(image).add_to(writer, SIZE_MAX).ok());
  REQUIRE(writer.finish().ok());
  file.digest = writer.digest();
  return file;
}

base::Result<mvcc::IndexReader> open(const File& file) {
  return mvcc::IndexReader::open(
      [&file](uint64_t offset, char* into, size_t n) -> base::Result<size_t> {
        return offset > file.bytes.size() ? 0 : file.bytes.copy(into, n, offset);
      },
      file.digest);
}

// False: a file is damaged.
bool read_files(const std::vector<File>& files, const storage::View& view, const std::string& split, mvcc::StoreImage* image) {
  std::vector<mvcc::IndexReader> readers;
  for (const File& file : files) {
    auto opened = open(file);
    if (!opened.ok()) return false;
    readers.push_back(std::move(*opened));
  }
  REQUIRE(mvcc::read_compactions(view, image).ok());
  for (const auto& [begin, end] : {std::pair(std::string(), split), std::pair(split, std::string())}) {
    if (begin.empty() && end.empty()) continue;
    mvcc::IndexMerge merge(readers, image->finished_compact, begin, end);
    mvcc::KeyIndex part;
    while (mvcc::KeyRecord* record = merge.next()) part.append(record);
    if (merge.damaged()) return false;
    image->index.append(std::move(part));
  }
  image->index.finish();
  return true;
}

}  // namespace

TEST_CASE("index image: files plus the remaining rows equal a full scan, for any history") {
  for (uint64_t seed = 0; seed < 200; ++seed) {
    CAPTURE(seed);
    base::Rng rng(seed);
    Fixture fixture;
    std::vector<File> files;
    mvcc::Revision last{1, -1};
    for (uint64_t i = rng.below(300); i > 0; --i) {
      const std::string key = "key" + std::to_string(rng.below(40));
      if (rng.one_in(5)) {
        fixture.erase(key);
      } else if (rng.one_in(40) &&
                 fixture.store->current_revision() > std::max<int64_t>(fixture.store->compact_revision(), 1) + 1) {
        // As in a member, rows are saved before a compaction can erase them.
        if (!files.empty()) files.push_back(write_rows(*fixture.backend->view(), rng.one_in(2), &last));
        fixture.compact(fixture.store->current_revision() - static_cast<int64_t>(rng.below(2)));
      } else if (rng.one_in(40)) {
        files.push_back(write_rows(*fixture.backend->view(), rng.one_in(2), &last));
      } else {
        fixture.put(key, std::string(rng.below(200), 'v'), rng.one_in(4) ? 1 + static_cast<int64_t>(rng.below(3)) : 0);
      }
    }
    const auto view = fixture.backend->view();
    const auto from_rows = mvcc::StoreImage::read(*view);
    REQUIRE(from_rows.ok());
    mvcc::StoreImage image;
    REQUIRE(read_files(files, *view, "key" + std::to_string(rng.below(40)), &image));
    image.newest = std::max<int64_t>(last.main, 1);
    image.index.verify_for_test();
    mvcc::RowReader rest(*view, last, image);
    REQUIRE(rest.read(SIZE_MAX).ok());
    image.index.verify_for_test();
    CHECK(text(image) == text(**from_rows));

    if (files.empty()) continue;
    File& file = files[rng.below(files.size())];
    if (file.bytes.empty()) continue;
    const uint64_t flipped_bits = 1 + rng.below(255);
    char& byte = file.bytes[rng.below(file.bytes.size())];
    byte = static_cast<char>(static_cast<uint8_t>(byte) ^ flipped_bits);
    mvcc::StoreImage damaged, cut;
    CHECK_FALSE(read_files(files, *view, "key2", &damaged));
    file.bytes.resize(rng.below(file.bytes.size()));
    CHECK_FALSE(read_files(files, *view, "key2", &cut));
  }
}

TEST_CASE("index image: sorted keys appended in parts form a valid tree") {
  for (const int parts : {1, 2, 3, 7}) {
    mvcc::KeyIndex index;
    int key = 10'000;
    for (int part = 0; part < parts; ++part) {
      mvcc::KeyIndex more;
      for (int i = 0; i < 64 * 64 + 100 * part; ++i) {
        mvcc::KeyRecord* record = mvcc::KeyRecord::make("a/" + std::to_string(++key));
        record->restore(mvcc::make_version({key, 0}, 10, i % 3 == 0, false), key, 1);
        more.append(record);
      }
      index.append(std::move(more));
    }
    index.finish();
    index.verify_for_test();
    CHECK(index.size() == static_cast<size_t>(key - 10'000));
    index.put(index.find_or_make("a/100"), mvcc::make_version({key + 1, 0}, 10, false, false));
    index.erase(*index.find("a/10001"));
    index.verify_for_test();
  }
}
