#include "storage/damage.h"

#include <doctest/doctest.h>
#include <leveldb/status.h>

#include "io/mem_disk.h"
#include "storage/leveldb/leveldb_handle.h"

TEST_CASE("damage: a missing file counts, also with context, but the words in a file's name do not") {
  io::MemDisk disk;
  const base::Status missing = disk.stat("/a").status();
  CHECK(storage::is_damage(missing));
  CHECK(storage::is_damage(missing.with_context("cannot take over")));
  CHECK(missing.with_context("x") == base::Status(base::Code::kNotFound, "x: stat /a: no such file or directory"));
  REQUIRE(disk.make_dir("/no such file or directory").ok());
  const base::Status exists = disk.make_dir("/no such file or directory");
  REQUIRE(!exists.ok());
  CHECK_FALSE(storage::is_unreadable(exists));
}

TEST_CASE("damage: the cause of a disk error survives LevelDB") {
  const auto through_leveldb = [](const char* text) { return storage::from_leveldb(leveldb::Status::IOError(text)); };
  CHECK(storage::is_damage(through_leveldb("open /a: no such file or directory")));
  CHECK_FALSE(storage::is_damage(through_leveldb("read /a: input/output error")));
  CHECK(storage::is_unreadable(through_leveldb("read /a: input/output error")));
  CHECK_FALSE(storage::is_unreadable(through_leveldb("write /a: no space left on device")));
  CHECK(through_leveldb("x") == base::Status(base::Code::kInternal, "leveldb: IO error: x"));
}
