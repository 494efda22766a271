// Bad blocks below a page cache: how MemDisk models them, and how they are found.
#include "io/page_cache.h"

#include <doctest/doctest.h>

#include <string>

#include "base/rng.h"
#include "io/mem_disk.h"

namespace {

struct CachedBlocks {
  using Fault = io::MemDisk::BlockFault;
  static constexpr size_t kBlock = io::kFileBlockBytes;

  CachedBlocks() { REQUIRE(io::write_file_durably(disk, path, content).ok()); }
  base::Result<std::string> read() { return io::read_file(disk, path, content.size()); }
  base::Status compare(uint64_t begin = 0, uint64_t end = UINT64_MAX) {
    return io::check_device_matches_cache(disk, path, begin, end);
  }
  base::Status write(uint64_t offset, size_t bytes) {
    const auto file = disk.open(path, io::OpenMode::kReadWrite);
    const base::Status written = (*file)->write_at(offset, content.substr(offset, bytes));
    return written.ok() ? (*file)->sync() : written;
  }

  io::MemDisk disk;
  const std::string path = "/file", content = std::string(100 * kBlock + 7, 'x');
};

TEST_CASE_FIXTURE(CachedBlocks, "page cache: it hides a bad block until it is dropped, or the power fails") {
  for (const Fault fault : {Fault::kWrongByte, Fault::kUnreadable}) {
    for (const bool cuts_power : {false, true}) {
      disk.spoil_block_for_test(path, 70 * kBlock + 1, fault);
      CHECK((*read() == content));
      CHECK(compare().text().find("/file at offset " + std::to_string(70 * kBlock)) != std::string::npos);
      CHECK((compare().cause() == base::Cause::kIoError) == (fault == Fault::kUnreadable));
      CHECK((compare(0, 70 * kBlock).ok() && compare(71 * kBlock).ok()));
      base::Rng rng(1);
      cuts_power ? disk.power_cut(rng) : disk.drop_cache_for_test();
      CHECK((fault == Fault::kUnreadable ? read().status().cause() == base::Cause::kIoError : *read() != content));
      // The cache has nothing better now.
      CHECK(compare().ok());
      REQUIRE(write(70 * kBlock, kBlock).ok());
    }
  }
}

TEST_CASE_FIXTURE(CachedBlocks, "page cache: only a write of a whole block cures an unreadable one") {
  disk.spoil_block_for_test(path, kBlock, Fault::kUnreadable);
  disk.drop_cache_for_test();
  CHECK_FALSE(write(kBlock, kBlock - 1).ok());
  CHECK_FALSE(write(kBlock + 1, kBlock).ok());
  CHECK(write(1, kBlock - 1).ok());
  CHECK_FALSE(read().ok());
  SUBCASE("a write") { CHECK(write(kBlock - 1, kBlock + 2).ok()); }
  SUBCASE("or the error passes") { disk.end_read_errors_for_test(); }
  disk.drop_cache_for_test();
  CHECK((*read() == content));
}

}  // namespace
