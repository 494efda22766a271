#include "datadir/repair/past_repairs.h"

#include <doctest/doctest.h>

#include "io/mem_disk.h"

namespace datadir {

// The rule is in src/member/integrity/README.md.
TEST_CASE("repair history: the pause doubles with each repair within an hour") {
  struct Row {
    int repairs;
    int64_t took_ms, ago_ms, pause_ms;
  };
  for (const Row& row :
       {Row{0, 0, 0, 0}, Row{1, 1000, 0, 1000}, Row{1, 1, 0, 250}, Row{3, 1000, 0, 4000}, Row{3, 1000, 1500, 2500},
        Row{3, 1000, 5000, 0}, Row{9, 1000, 0, 32'000}, Row{3, 400'000, 0, 600'000}, Row{1, 1000, -50'000, 1000}}) {
    constexpr int64_t kEndMs = 1'700'000'000'000;
    PastRepairs past;
    past.add({kEndMs - 3'700'000, 1000, "over an hour earlier", ""});
    for (int i = 0; i < row.repairs; ++i) past.add({kEndMs, row.took_ms, "", ""});
    CHECK(past.backoff(kEndMs + row.ago_ms).count() == row.pause_ms * 1'000'000);
  }
}

TEST_CASE("repair history: the file keeps the total and the last 16 repairs, and a malformed one does no harm") {
  io::MemDisk disk;
  REQUIRE(io::make_dirs(disk, "/m").ok());
  PastRepairs saved;
  for (int i = 1; i <= 20; ++i) saved.add({i, 5, "bad \xff", "member m2"});
  REQUIRE(save_past_repairs(disk, "/m", saved).ok());
  const PastRepairs loaded = load_past_repairs(disk, "/m");
  CHECK(loaded.total == 20);
  REQUIRE(loaded.recent.size() == 16);
  CHECK(loaded.recent[0].unix_ms == 5);
  CHECK(loaded.recent[0].source == "member m2");
  for (const char* text : {"", "[]", R"({"recent":7})", R"({"recent":[7,{"unix_ms":9223372036854775807,"took_ms":-1}]})"}) {
    REQUIRE(io::write_file_durably(disk, "/m/repairs.json", text).ok());
    CHECK(load_past_repairs(disk, "/m").backoff(1'700'000'000'000).count() == 0);
  }
}

}  // namespace datadir
