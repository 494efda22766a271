// Marks survive a restart.
#include "backup/live/mark_file.h"

#include <doctest/doctest.h>

#include "io/mem_disk.h"

using base::Index;
using base::Term;

namespace backup {

TEST_CASE("mark file: marks are read back up to the first damaged one") {
  io::MemDisk disk;
  REQUIRE(io::make_dirs(disk, "/data").ok());
  CHECK(MarkFile(disk, "/data/marks").read().empty());
  MarkFile file(disk, "/data/marks");
  const std::vector<Mark> marks{{Index(3), 1000, 2, Term(1)}, {Index(9), 900, 8, Term(2)}, {Index(12), 3000, 8, Term(2)}};
  REQUIRE(file.write(std::span(marks).first(1), false).ok());
  REQUIRE(file.write(std::span(marks).subspan(1), false).ok());
  const auto indexes = [&disk] {
    std::vector<uint64_t> out;
    for (const Mark& mark : MarkFile(disk, "/data/marks").read()) out.push_back(mark.index.value());
    return out;
  };
  CHECK(indexes() == std::vector<uint64_t>{3, 9, 12});
  const Mark second = MarkFile(disk, "/data/marks").read()[1];
  CHECK((second.unix_ms == 900 && second.revision == 8 && second.term == Term(2)));

  REQUIRE((*disk.open("/data/marks", io::OpenMode::kReadWrite))->write_at(40, "x").ok());
  CHECK(indexes() == std::vector<uint64_t>{3});
  MarkFile next(disk, "/data/marks");  // continues at the damaged mark
  CHECK(next.read().size() == 1);
  REQUIRE(next.write(std::span(marks).last(1), false).ok());
  CHECK(indexes() == std::vector<uint64_t>{3, 12});
  REQUIRE(next.write(std::span(marks).subspan(1), true).ok());
  CHECK(indexes() == std::vector<uint64_t>{9, 12});
}

TEST_CASE("mark file: a repeated mark does not hide later ones") {
  io::MemDisk disk;
  REQUIRE(io::make_dirs(disk, "/data").ok());
  const std::vector<Mark> marks{{Index(3), 1000, 2, Term(1)}, {Index(3), 2000, 2, Term(1)}, {Index(9), 3000, 8, Term(2)}};
  REQUIRE(MarkFile(disk, "/data/marks").write(marks, false).ok());
  const std::vector<Mark> read = MarkFile(disk, "/data/marks").read();
  REQUIRE(read.size() == 2);
  CHECK(read[0].unix_ms == 1000);
  CHECK(read[1].index == Index(9));
}

}  // namespace backup
