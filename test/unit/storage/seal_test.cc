// A sealed file shows each change of a page in use, and other files pass.
#include "storage/bolt/seal.h"

#include <doctest/doctest.h>

#include <string>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "io/mem_disk.h"
#include "storage/bolt/appender.h"
#include "unit/stopped_data.h"

namespace seal_test {
namespace {

namespace bolt = storage::bolt;
namespace data = datadir::stopped_data;

constexpr const char* kPath = "/db";
constexpr size_t kPage = bolt::kWritePageBytes;

std::string bytes_of(io::Disk& disk) { return io::read_file(disk, kPath, SIZE_MAX).value(); }

bolt::Meta append(io::Disk& disk, const bolt::Meta& meta, const std::string& value) {
  const auto appender = bolt::Appender::open(disk.open(kPath, io::OpenMode::kReadWrite).value(), meta).value();
  appender->set("key", data::revision_key(100), value);
  return appender->commit().value();
}

bool is_damaged(io::Disk& disk) { return bolt::check_seal(disk, kPath).code() == base::Code::kDataLoss; }

TEST_CASE("seal: it covers the pages in use, and no others") {
  io::MemDisk disk;
  data::write_file(disk, kPath, data::database_of(data::content()));
  CHECK_FALSE(*bolt::is_sealed(disk, kPath));
  CHECK_FALSE(is_damaged(disk));
  append(disk, append(disk, bolt::meta_with_checksum(disk, kPath).value(), "replaced"), "current");
  CHECK(*bolt::is_sealed(disk, kPath));
  CHECK_FALSE(is_damaged(disk));

  // Go etcd writes to unused pages before its first meta.
  disk.damage_for_test(kPath, bytes_of(disk).find("replaced"), 1);
  CHECK_FALSE(is_damaged(disk));
  disk.damage_for_test(kPath, bytes_of(disk).find("current"), 1);
  CHECK(is_damaged(disk));
}

TEST_CASE("seal: a rotted row that is copied to a new page is still found") {
  io::MemDisk disk;
  data::write_file(disk, kPath, data::database_of(data::content()));
  const bolt::Meta sealed = append(disk, bolt::meta_with_checksum(disk, kPath).value(), "first");
  disk.damage_for_test(kPath, bytes_of(disk).rfind("value39"), 1);
  append(disk, sealed, "second");
  CHECK(is_damaged(disk));
}

TEST_CASE("seal: a commit without one makes the file another program's") {
  io::MemDisk disk;
  data::write_file(disk, kPath, data::database_of(data::content()));
  bolt::Meta meta = append(disk, bolt::meta_with_checksum(disk, kPath).value(), "ours");
  meta.checksum.reset();
  append(disk, meta, "theirs");
  CHECK_FALSE(*bolt::is_sealed(disk, kPath));
  CHECK_FALSE(is_damaged(disk));
}

TEST_CASE("seal: that of release 9 is checked, also before the file is continued") {
  std::string file = data::database_of(data::content()), seal(bolt::kSealMagic);
  base::append_le64(seal, file.size());
  bolt::append_le32(seal, base::crc32c(file));
  file.replace(2 * kPage - seal.size(), seal.size(), seal);
  io::MemDisk disk;
  data::write_file(disk, kPath, file);
  CHECK(*bolt::is_sealed(disk, kPath));
  CHECK_FALSE(is_damaged(disk));

  disk.damage_for_test(kPath, file.find("value7"), 1);
  CHECK(is_damaged(disk));
  CHECK(bolt::meta_with_checksum(disk, kPath).status().code() == base::Code::kDataLoss);
  disk.damage_for_test(kPath, file.find("value7"), 1);
  append(disk, bolt::meta_with_checksum(disk, kPath).value(), "later");
  CHECK(*bolt::is_sealed(disk, kPath));
  CHECK_FALSE(is_damaged(disk));
}

}  // namespace
}  // namespace seal_test
