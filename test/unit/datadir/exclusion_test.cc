#include "datadir/auto_start/exclusion.h"

#include <doctest/doctest.h>

#include "io/mem_disk.h"

namespace datadir::auto_start {

TEST_CASE("exclusion: the file names the state and the reason, and any other text counts as damage") {
  CHECK(to_text({VolumeState::kRemoved, "why"}) == "removed\nwhy\n");
  CHECK(parse_exclusion("superseded\r\nwhy\r\n").volume == VolumeState::kSuperseded);
  CHECK(parse_exclusion("removed\r\nwhy\r\n").reason == "why");
  for (const char* text : {"", "removed", "log\nwhy\n"}) CHECK(parse_exclusion(text).volume == VolumeState::kDamaged);
}

TEST_CASE("exclusion: even an empty file refuses a start, unless it is forced") {
  io::MemDisk disk;
  cluster::Config config;
  config.data_dir = "/d";
  REQUIRE(io::make_dirs(disk, "/d/member").ok());
  CHECK(check_not_excluded(config, disk).ok());
  REQUIRE(io::write_file_durably(disk, "/d/member/EXCLUDED", "").ok());
  CHECK(check_not_excluded(config, disk).code() == base::Code::kFailedPrecondition);
  config.force_new_cluster = true;
  CHECK(check_not_excluded(config, disk).ok());
}

}  // namespace datadir::auto_start
