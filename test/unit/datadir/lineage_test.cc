#include "datadir/lineage.h"

#include <doctest/doctest.h>

#include "datadir/markers.h"
#include "io/mem_disk.h"

namespace datadir_lineage_test {
namespace {

using datadir::Lineage;

Lineage begun(uint64_t founding, uint64_t origin, std::vector<uint64_t> chain = {}) {
  return {founding, false, origin, 0, std::move(chain)};
}
Lineage pending(uint64_t origin, std::vector<uint64_t> chain = {}) { return {0, true, origin, 0, std::move(chain)}; }

TEST_CASE("lineage: which members exchange messages, and whose store may be replaced") {
  struct Row {
    const char* rule;
    Lineage own, other;
    bool is_conflict, may_be_replaced;
  };
  for (const Row& row : {
           Row{"one history", begun(1, 7), begun(1, 7), false, true},
           Row{"founded again", begun(1, 0), begun(2, 0), true, false},
           Row{"the only restored founder", begun(1, 7), begun(1, 0), true, false},
           Row{"the only empty founder", begun(1, 0), begun(1, 7), true, true},
           Row{"a late founder", pending(0), begun(1, 0), false, false},
           Row{"restored later from the same state", pending(7), begun(1, 7), false, false},
           Row{"restored beside the old cluster", pending(7), begun(1, 0), true, false},
           Row{"none has begun", pending(7), pending(8), false, false},
           Row{"restored beside an empty founder", pending(7), pending(0), true, false},
           Row{"a member without one", Lineage(), begun(1, 7), false, false},
           Row{"neither has one", Lineage(), Lineage(), false, false},
       }) {
    CAPTURE(row.rule);
    CHECK(are_in_conflict(row.own, row.other) == row.is_conflict);
    CHECK(are_in_conflict(row.other, row.own) == row.is_conflict);
    CHECK(may_be_replaced(row.own, row.other) == row.may_be_replaced);
  }
}

TEST_CASE("lineage: its text, and a file that is not this member's") {
  for (const Lineage& lineage : {begun(1, 7, {5, 1}), pending(0), Lineage(), Lineage{1, false, 0, 0, {1, 2}, base::Index(9)}})
    CHECK(datadir::parse_lineage(to_text(lineage)) == lineage);
  for (const char* text : {"1/2", "x/0/0/", "///"}) CHECK(!datadir::parse_lineage(text).is_known());
  io::MemDisk disk;
  REQUIRE(io::make_dirs(disk, "/member").ok());
  const datadir::Markers markers(disk, "/member");
  REQUIRE(markers.set_lineage(base::NodeId(4), begun(1, 7)).ok());
  CHECK(markers.read().lineage_of(base::NodeId(4)) == begun(1, 7));
  CHECK(!markers.read().lineage_of(base::NodeId(5)).is_known());
}

}  // namespace
}  // namespace datadir_lineage_test
