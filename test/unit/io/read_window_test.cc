#include "io/read_window.h"

#include <doctest/doctest.h>

#include <string>

#include "base/rng.h"
#include "io/disk_wrappers.h"
#include "io/mem_disk.h"

namespace read_window_test {
namespace {

constexpr size_t kFileBytes = 300'001;

struct CountedFile final : io::ForwardingFile {
  using ForwardingFile::ForwardingFile;
  base::Result<size_t> read_at(uint64_t offset, char* into, size_t n) const override {
    ++calls;
    bytes += n;
    return ForwardingFile::read_at(offset, into, n);
  }
  mutable size_t calls = 0, bytes = 0;
};

struct WindowOverFile {
  WindowOverFile() {
    for (size_t i = 0; i < kFileBytes; ++i) content += static_cast<char>(rng.below(256));
    REQUIRE(file.write_at(0, content).ok());
    REQUIRE(file.sync().ok());
  }
  bool reads_right(uint64_t offset, size_t n) {
    std::string piece(n, '?');
    const base::Result<size_t> got = window.read_at(file, offset, piece.data(), n);
    return got.ok() && piece.substr(0, *got) == content.substr(std::min<uint64_t>(offset, kFileBytes), n);
  }

  base::Rng rng{1};
  io::MemDisk disk;
  CountedFile file{std::move(*disk.open("/file", io::OpenMode::kCreate))};
  std::string content;
  io::ReadWindow window;
};

TEST_CASE_FIXTURE(WindowOverFile, "read window: any steps and jumps give the file's bytes, also at its end") {
  uint64_t offset = 0;
  for (int step = 0; step < 5000; ++step) {
    offset = rng.one_in(40) ? rng.below(kFileBytes + 10) : offset + rng.below(rng.one_in(2) ? 1 : 3000);
    const size_t n = rng.below(rng.one_in(20) ? 70'000 : 3000);
    REQUIRE(reads_right(offset, n));
    offset += n;
  }
}

TEST_CASE_FIXTURE(WindowOverFile, "read window: a walk takes few calls") {
  for (uint64_t offset = 0; offset < 290'000; offset += 1030) REQUIRE(reads_right(offset, 1000));
  CHECK(file.calls < 20);
}

TEST_CASE_FIXTURE(WindowOverFile, "read window: scattered reads and long ones read no further byte") {
  for (uint64_t i = 0; i < 10; ++i) REQUIRE(reads_right(i * 20'000, 1000));
  for (uint64_t i = 0; i < 10; ++i) REQUIRE(reads_right(i * 20'000, 20'000));
  CHECK(file.bytes == 210'000);
}

TEST_CASE_FIXTURE(WindowOverFile, "read window: an unreadable block fails only the reads that touch it") {
  constexpr uint64_t kBlockBytes = 4096, kBadBlock = 25;
  disk.spoil_block_for_test("/file", kBadBlock * kBlockBytes, io::MemDisk::BlockFault::kUnreadable);
  disk.drop_cache_for_test();
  for (uint64_t offset = 0; offset < 200'000; offset += 1024) {
    CHECK(reads_right(offset, 1024) == (offset / kBlockBytes != kBadBlock));
  }
}

}  // namespace
}  // namespace read_window_test
