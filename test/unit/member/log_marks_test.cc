#include "member/integrity/log_marks.h"

#include <doctest/doctest.h>

#include "io/mem_disk.h"
#include "storage/wal/wal.h"

namespace log_marks_test {
namespace {

using base::Index;
using base::Term;

// A WAL that is written record by record.
struct Files {
  void entry(uint64_t index, uint64_t term, const std::string& request) {
    const storage::WalEntry one{Term(term), Index(index), storage::kEntryNormal, std::make_shared<const std::string>(request)};
    storage::WalBatch batch;
    wal->encode({&one, 1}, {}, &batch);
    REQUIRE(wal->write(batch).ok());
  }
  void snapshot(uint64_t index, uint64_t term) {
    const storage::WalSnapshot record{Index(index), Term(term), {}};
    storage::WalBatch batch;
    wal->encode({}, {}, &batch, &record);
    REQUIRE(wal->write(batch).ok());
  }
  std::string marks(uint64_t first, uint64_t last) { return member::marks_in_files(disk, "/wal", Index(first), Index(last)); }

  io::MemDisk disk;
  std::unique_ptr<storage::Wal> wal = std::move(storage::Wal::create(disk, "/wal", "metadata").value());
};

TEST_CASE("log marks: the files give those of the entries that a snapshot has confirmed") {
  Files plain, replaced, other;
  for (Files* files : {&plain, &replaced, &other}) files->entry(1, 1, "first");
  replaced.entry(2, 1, "never committed");
  replaced.entry(3, 1, "never committed");
  CHECK(replaced.marks(1, 2).empty());
  for (Files* files : {&plain, &replaced, &other}) {
    files->entry(2, 2, files == &other ? "SECOND" : "second");
    files->entry(3, 2, "third");
    files->snapshot(3, 2);
  }
  CHECK(plain.marks(1, 2).size() == 8 + 2 * 4);
  CHECK(replaced.marks(1, 2) == plain.marks(1, 2));
  CHECK(other.marks(1, 1) == plain.marks(1, 1));
  CHECK(other.marks(1, 2) != plain.marks(1, 2));
  CHECK(plain.marks(2, 1).empty());
}

TEST_CASE("log marks: entries that a received snapshot has voided give none") {
  for (const uint64_t received : {uint64_t{2}, uint64_t{9}}) {
    CAPTURE(received);
    Files files;
    files.entry(1, 1, "never committed");
    files.entry(2, 1, "never committed");
    files.snapshot(received, 2);
    files.entry(received + 1, 2, "later");
    files.snapshot(received + 1, 2);
    CHECK(files.marks(1, 2).empty());
    CHECK_FALSE(files.marks(received + 1, received + 1).empty());
  }
}

}  // namespace
}  // namespace log_marks_test
