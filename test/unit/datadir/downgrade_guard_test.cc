#include "datadir/takeover/downgrade_guard.h"

#include <doctest/doctest.h>

#include "io/mem_disk.h"

namespace datadir {

TEST_CASE("downgrade guard: it is placed only while the cluster version admits etcd 3.5 or 3.6") {
  using Row = std::pair<const char*, bool>;
  for (const Row& row : {Row{"", false}, Row{"3.0.0", false}, Row{"3.5.0", true}, Row{"3.6.0", true}, Row{"3.7.0", false}}) {
    CAPTURE(row.first);
    io::MemDisk disk;
    cluster::Config config;
    config.data_dir = "/d";
    guard_before_snapshot(disk, config, row.first);
    REQUIRE(has_downgrade_guard(disk, "/d/member/snap") == row.second);
    if (!row.second) continue;
    // Go etcd stops only if it cannot remove a db.tmp* entry.
    const std::string name = disk.list("/d/member/snap").value().at(0);
    CHECK(name.starts_with("db.tmp"));
    CHECK_FALSE(disk.remove_dir("/d/member/snap/" + name).ok());
    remove_downgrade_guard(disk, "/d/member/snap");
    CHECK(disk.list("/d/member/snap").value().empty());
  }
}

}  // namespace datadir
