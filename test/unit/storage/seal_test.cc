// A sealed file shows each change, and other files pass.
#include "storage/bolt/seal.h"

#include <doctest/doctest.h>

#include <string>

#include "base/rng.h"
#include "io/mem_disk.h"

TEST_CASE("seal: a changed byte and a lost end are found, and bytes behind the end do not count") {
  constexpr size_t kBytes = 600'000, kSealAt = 8172, kSealEnd = 8192;
  base::Rng rng(1);
  std::string bytes(kBytes, '\0');
  for (char& byte : bytes) byte = static_cast<char>(rng.below(256));
  bytes.replace(kSealAt, kSealEnd - kSealAt, kSealEnd - kSealAt, '\0');
  io::MemDisk disk;
  const auto file = disk.open("db", io::OpenMode::kTruncate);
  REQUIRE(file.ok());
  REQUIRE((*file)->write_at(0, bytes).ok());
  CHECK_FALSE(*storage::bolt::is_sealed(disk, "db"));
  CHECK(storage::bolt::check_seal(disk, "db").ok());

  storage::bolt::Seal seal;
  seal.add(bytes.substr(0, 1000));
  seal.add(bytes.substr(1000));
  REQUIRE(seal.write(**file).ok());
  CHECK(*storage::bolt::is_sealed(disk, "db"));
  REQUIRE((*file)->write_at(kBytes, "a digest").ok());
  CHECK(storage::bolt::check_seal(disk, "db").ok());

  for (const size_t at : {size_t{0}, kSealAt - 1, kSealEnd, kBytes / 2, kBytes - 1}) {
    REQUIRE((*file)->write_at(at, std::string(1, static_cast<char>(bytes[at] ^ 1))).ok());
    CHECK(storage::bolt::check_seal(disk, "db").code() == base::Code::kDataLoss);
    REQUIRE((*file)->write_at(at, bytes.substr(at, 1)).ok());
  }
  REQUIRE((*file)->truncate(kBytes - 1).ok());
  CHECK(storage::bolt::check_seal(disk, "db").code() == base::Code::kDataLoss);
}
