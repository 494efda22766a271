#include "datadir/location.h"

#include <doctest/doctest.h>

#include "io/mem_disk.h"

namespace datadir {

TEST_CASE("location: the image finds Bitnami's data, unless its own volume has a member") {
  io::MemDisk disk;
  const auto add_member = [&disk](const std::string& dir) {
    REQUIRE(io::make_dirs(disk, dir + "/member/wal").ok());
    REQUIRE(io::write_file_durably(disk, dir + "/member/wal/0.wal", "log").ok());
  };
  REQUIRE(io::make_dirs(disk, "/var/lib/etcd").ok());
  REQUIRE(io::make_dirs(disk, "/bitnami/etcd/data").ok());
  CHECK(default_data_dir(disk, "/var/lib/etcd", "m1") == "/var/lib/etcd");
  add_member("/bitnami/etcd/data");
  CHECK(default_data_dir(disk, "/var/lib/etcd", "m1") == "/bitnami/etcd/data");
  add_member("/var/lib/etcd");
  CHECK(default_data_dir(disk, "/var/lib/etcd", "m1") == "/var/lib/etcd");
}

}  // namespace datadir
