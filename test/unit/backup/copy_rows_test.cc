// Streaming the rows of a full copy.
#include "backup/restore/copy_rows.h"

#include <doctest/doctest.h>

#include "test_backup.h"
#include "unit/stopped_data.h"

using datadir::stopped_data::Content;

namespace backup {
namespace {

struct Result {
  Content rows;
  base::Status status;
};

Result rows_of_copy(const std::string& database) {
  TestBackup backup({}, 0);
  std::unique_ptr<Writer> writer = *backup.archive.create(backup.header(Kind::kCopy, 1, 1), true);
  REQUIRE(writer->append(database).ok());
  REQUIRE(writer->finish().ok());
  const Cluster cluster = *backup.archive.cluster("");
  const std::unique_ptr<Reader> copy = *backup.archive.read(cluster.timelines[0].copies[0].name);
  Result out;
  CopyRows rows(*copy);
  while (rows.next()) out.rows[{std::string(rows.bucket()), std::string(rows.key())}] = rows.value();
  out.status = rows.status();
  return out;
}

// Rows of all kinds: few and many, short ones and some that take many pages.
Content some_rows() {
  Content rows = datadir::stopped_data::content();
  for (uint64_t i = 100; i < 3000; ++i) {
    rows[{"key", datadir::stopped_data::revision_key(i)}] = std::string(i % 50 == 0 ? 20'000 : i % 300, 'v');
  }
  rows[{"key", datadir::stopped_data::revision_key(99) + "t"}] = "deleted";
  for (uint64_t i = 0; i < 500; ++i) rows[{"lease", datadir::stopped_data::number(i)}] = "lease " + std::to_string(i);
  for (int i = 0; i < 200; ++i) rows[{"authUsers", "user" + std::to_string(i)}] = std::string(60, 'u');
  rows[{"members", "8e9e05c52164694d"}] = "{}";
  return rows;
}

}  // namespace

TEST_CASE("copy rows: all buckets are returned as the database has them") {
  for (const Content& rows : {some_rows(), datadir::stopped_data::content(), Content{{{"meta", "term"}, "1"}}, Content()}) {
    CAPTURE(rows.size());
    const Result read = rows_of_copy(datadir::stopped_data::database_of(rows));
    REQUIRE_MESSAGE(read.status.ok(), read.status.to_string());
    CHECK(read.rows == rows);
  }
}

TEST_CASE("copy rows: ambiguous rows and a truncated database are errors") {
  Content rows = some_rows();
  for (uint64_t i = 0; i < 100; ++i) rows[{"authUsers", datadir::stopped_data::revision_key(i)}] = std::string(60, 'u');
  CHECK(rows_of_copy(datadir::stopped_data::database_of(rows)).status.code() == base::Code::kUnimplemented);
  const std::string database = datadir::stopped_data::database_of(some_rows());
  for (const size_t size : {size_t{0}, size_t{100}, size_t{4096}, database.size() / 2, database.size() - 4096}) {
    CAPTURE(size);
    CHECK(rows_of_copy(database.substr(0, size)).status.code() == base::Code::kDataLoss);
  }
}

}  // namespace backup
