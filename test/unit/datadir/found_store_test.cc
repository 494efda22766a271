// The choice between member/store and member/snap/db, among histories that have equal indexes, terms and ids.
#include "datadir/found_store.h"

#include <doctest/doctest.h>

#include <atomic>
#include <cctype>

#include "datadir/markers.h"
#include "datadir/member_log.h"
#include "datadir/repair/store_finding.h"
#include "datadir/upgrade.h"
#include "io/disk_wrappers.h"
#include "raft/types.h"
#include "storage/bolt/appender.h"
#include "storage/bolt/seal.h"
#include "storage/damage.h"
#include "storage/leveldb/leveldb_engine.h"
#include "unit/quiet_log.h"
#include "unit/start.h"
#include "unit/stopped_data.h"
#include "wire/codec.h"

namespace found_store_test {
namespace {

namespace data = datadir::stopped_data;
using base::Index;

constexpr base::Term kTerm(2);

// A history has one letter for each entry: a put of that letter as key and value, which is in a transaction if the letter is a
// capital; an empty entry for '-'; a founder's conf change for '+'.
storage::WalEntry entry_of(std::string_view history, size_t index) {
  storage::WalEntry entry{kTerm, Index(index), storage::kEntryNormal, nullptr};
  const std::string_view letter = history.substr(index - 1, 1);
  if (letter == "-") return entry;
  if (letter == "+") {
    entry.type = storage::kEntryConfChange;
    entry.data = std::make_shared<const std::string>(raft::encode(raft::ConfChange{.node_id = base::NodeId(index)}));
    return entry;
  }
  const wire::PutRequest put{.key = letter, .value = letter};
  const bool is_txn = std::isupper(letter[0]) != 0;
  wire::TxnRequest txn;
  txn.success.emplace_back(put);
  std::string body;
  is_txn ? wire::append(txn, body) : wire::append(put, body);
  const uint64_t id = std::hash<std::string_view>()(history.substr(0, index));
  entry.data = std::make_shared<const std::string>(
      wire::encode_internal_request({.id = id}, is_txn ? wire::Op::kTxn : wire::Op::kPut, body));
  return entry;
}

data::Content rows_after(std::string_view history) {
  data::Content rows{{{"meta", "consistent_index"}, data::number(history.size())}, {{"meta", "term"}, data::number(2)}};
  int64_t revision = 1;
  for (const char& letter : history) {
    if (letter == '-' || letter == '+') continue;
    ++revision;
    wire::append(wire::KeyValue{{&letter, 1}, revision, revision, 1, {&letter, 1}},
                 rows[{"key", data::revision_key(static_cast<uint64_t>(revision))}]);
  }
  return rows;
}

// `recorded`: the history of which the store has the record; empty: none.
void write_store(io::Disk& disk, data::Content rows, std::string_view recorded, base::Term term = kTerm) {
  if (!recorded.empty()) {
    const storage::WalEntry last = entry_of(recorded, recorded.find_last_not_of('-') + 1);
    rows[{"meta", "lastRequest"}] =
        datadir::encode_last_request(datadir::LastRequest::of(last.index, *last.data), Index(recorded.size()), term);
  }
  REQUIRE(io::make_dirs(disk, data::kStoreDir).ok());
  data::ContentRows source(rows);
  REQUIRE(storage::bolt::import_rows(source, *storage::LevelDbEngine::open(disk, data::kStoreDir).value()).ok());
}

// All entries are committed.
void write_log(io::Disk& disk, std::string_view history, uint64_t snapshot_index = 0, base::Term term = kTerm) {
  const auto wal = storage::Wal::create(disk, data::kLogDir, "metadata", {.segment_bytes = 4096});
  REQUIRE(wal.ok());
  std::vector<storage::WalEntry> entries;
  for (size_t index = 1; index <= history.size(); ++index) entries.emplace_back(entry_of(history, index)).term = term;
  storage::WalBatch batch;
  (*wal)->encode(entries, {term, base::kNoNode, Index(history.size())}, &batch);
  REQUIRE((*wal)->write(batch).ok());
  if (snapshot_index == 0) return;
  const storage::WalSnapshot snapshot{Index(snapshot_index), term, {}};
  (*wal)->encode({}, {}, &batch, &snapshot);
  REQUIRE((*wal)->write(batch).ok());
}

// What a start would do. The directory must stay as it is.
std::string choose(io::Disk& disk) {
  const QuietLog quiet;
  const cluster::Config config = datadir::config_of_directory(data::kDataDir, "");
  const auto before = data::blocks_of(disk, data::kDataDir);
  datadir::StoreSearch search;
  const base::Result<datadir::FoundStore> found = datadir::find_store(disk, config, nullptr, &search);
  search.log.reset();
  base::Status fits = found.status();
  if (found.ok()) {
    fits = datadir::visit_log(config, disk, [&](const storage::WalContents& log) {
      return datadir::check_log_of_store(disk, config, *found, log.start, log);
    });
  }
  CHECK((data::blocks_of(disk, data::kDataDir) == before));
  if (search.database == datadir::DatabaseRole::kLostResults && !fits.ok()) return "only a peer";
  const recovery::RepairPlan repair{.self = base::NodeId(1), .last_index = Index(UINT64_MAX)};
  if (search.database == datadir::DatabaseRole::kExport && !fits.ok() &&
      recovery::check_database_file(config, disk, repair).ok()) {
    return "a repair from the export";
  }
  if (!fits.ok()) {
    const bool names_remedy = fits.text().find(" away") != std::string::npos;
    return std::string(fits.code() == base::Code::kDataLoss ? "damage" : "doubt") + (names_remedy ? ", with a remedy" : "");
  }
  return found->kind == datadir::FoundStore::Kind::kDatabase ? "database" : "store";
}

struct Row {
  const char* rule;
  std::string_view log, store, database;  // an empty database: none
  const char* expected;
  uint64_t snapshot_index = 0;
};

void check_rows(std::initializer_list<Row> rows, bool has_record) {
  for (const Row& row : rows) {
    CAPTURE(row.rule);
    io::MemDisk disk;
    write_log(disk, row.log, row.snapshot_index);
    write_store(disk, rows_after(row.store), has_record ? row.store : "");
    if (!row.database.empty()) data::make_database(disk, rows_after(row.database));
    CHECK(choose(disk) == row.expected);
  }
}

TEST_CASE("found store: a store whose last request is in the log yields only to a later database that the log explains") {
  check_rows({{"alone", "abcd", "abc", "", "store"},
              {"beside its copy", "abcd", "abcd", "abcd", "store"},
              {"beside a foreign database", "abcd", "abcd", "xy", "store"},
              {"beside a foreign database of the same length", "abcd", "abcd", "wxyz", "store"},
              {"Go etcd has continued the log", "abcd", "ab", "abcd", "database"},
              {"the same after a snapshot", "abcd", "ab", "abc", "database", 1},
              {"Go etcd has refused a transaction", "abCd", "ab", "ab-d", "database", 1},
              {"Go etcd has refused one that the store applied", "aBcd", "aB", "a-cd", "database"},
              {"the same, and the log is too short to tell", "aBcd", "aB", "a-cd", "only a peer", 1},
              {"behind a foreign database", "abcd", "ab", "wxyz", "only a peer"},
              {"behind a database with a changed value", "abcd", "ab", "abcx", "only a peer", 1},
              {"behind a database that lacks a put", "abcd", "ab", "ab-d", "only a peer"},
              {"behind a foreign database without keys", "ABCD", "AB", "----", "only a peer"},
              {"empty entries follow the request", "ab--", "ab--", "xy--", "store"},
              {"the request precedes the snapshot", "ab-", "ab-", "xy-", "store", 3},
              {"another request", "abcd", "abx", "", "damage"},
              {"the same put by another request", "abcd", "axc", "", "damage"},
              {"it has skipped a request", "abcd", "ab-", "", "damage"},
              {"the log has an empty entry there", "ab-d", "abc", "", "damage", 2},
              {"another request before the snapshot", "ab-d", "ax-", "", "damage", 3},
              {"another request, beside the log's database", "abcd", "abx", "ab", "database"},
              {"another request, beside a foreign database", "abcd", "abx", "xy", "doubt, with a remedy"},
              {"behind the snapshot", "abcd", "ab", "abc", "database", 3},
              {"an archive was put back", "ab", "abcd", "ab", "database"},
              {"the log may have lost its end", "abc", "abcd", "ab", "damage, with a remedy"},
              {"ahead of the log, beside a foreign database", "ab", "abcd", "xy", "doubt, with a remedy"}},
             /*has_record=*/true);
}

TEST_CASE("found store: a store without a record is used if its rows agree with the database") {
  check_rows({{"alone", "abcd", "abc", "", "store"},
              {"beside its copy", "abcd", "abcd", "abcd", "store"},
              {"beside an earlier copy", "abcd", "abcd", "ab", "store"},
              {"Go etcd has continued the log", "abcd", "ab", "abcd", "database"},
              {"behind a foreign database", "abcd", "ab", "wxyz", "only a peer"},
              {"beside a database that the log contradicts", "ab", "ab", "wxyz", "store"},
              {"beside a foreign database", "abcd", "abcd", "xy", "store"},
              {"the same, and the log is too short to tell", "abcd", "abcd", "xy", "doubt, with a remedy", 1},
              {"beside a foreign database with fewer writes", "abcd", "abcd", "a---", "store"},
              {"the same, and they may have failed", "aBCD", "aBCD", "a---", "doubt, with a remedy"},
              {"beside a foreign database with more writes", "a---", "a---", "ab", "store"},
              {"it has left the history after the database", "abcd", "abx", "ab", "database"},
              {"the same, and the log is too short to tell", "abcd", "abx", "ab", "doubt, with a remedy", 1},
              {"an archive was put back", "ab", "abcd", "ab", "database"}},
             /*has_record=*/false);
}

TEST_CASE("found store: a record does not count once an earlier release has moved the store on") {
  io::MemDisk disk;
  write_log(disk, "abcd", 1);
  write_store(disk, rows_after("abc"), "ab");
  CHECK(choose(disk) == "store");
  data::make_database(disk, rows_after("xy"));
  CHECK(choose(disk) == "doubt, with a remedy");
}

TEST_CASE("found store: a copy that release 5 or 6 made ahead of its store is not imported") {
  const QuietLog quiet;
  struct Case {
    const char *rule, *list, *recorded, *expected;
  };
  for (const Case& row : {Case{"release 6", "copy 4-1f2e\nkept 2-3d4c\n", "", "store"}, Case{"release 5", "4 2\n", "", "store"},
                          Case{"Go etcd has continued the copy", "copy 3-1f2e\n", "", "database"},
                          Case{"a later release has run since", "copy 4-1f2e\n", "ab", "database"}}) {
    CAPTURE(row.rule);
    io::MemDisk disk;
    write_log(disk, "abcd", 1);
    write_store(disk, rows_after("ab"), row.recorded);
    data::make_database(disk, rows_after("abcd"));
    data::write_file(disk, "/data/member/DB-COPY", row.list);
    REQUIRE(datadir::upgrade_directory(disk, datadir::config_of_directory(data::kDataDir, "")).ok());
    CHECK(choose(disk) == row.expected);
  }
}

TEST_CASE("found store: revisions that only one candidate has compacted are no difference") {
  io::MemDisk disk;
  write_log(disk, "aab", 1);
  data::Content compacted = rows_after("aab");
  compacted.erase({"key", data::revision_key(2)});
  compacted[{"meta", "scheduledCompactRev"}] = compacted[{"meta", "finishedCompactRev"}] = data::revision_key(3);
  write_store(disk, compacted, "");
  data::make_database(disk, rows_after("aa"));
  CHECK(choose(disk) == "store");
  // The compaction does not excuse a row that only the store has.
  data::make_database(disk, rows_after("--"));
  CHECK(choose(disk) == "doubt, with a remedy");
}

TEST_CASE("found store: a database replaces an unreadable store only if it is sound and has every committed entry") {
  struct Case {
    const char *rule, *database;
    bool has_diverged;
    const char* expected;
  };
  for (const Case& row : {Case{"complete", "abc", false, "database"}, Case{"old", "ab", false, "damage, with a remedy"},
                          Case{"foreign", "xyz", false, "doubt, with a remedy"},
                          Case{"a copy of diverged data", "abc", true, "damage, with a remedy"}}) {
    CAPTURE(row.rule);
    io::MemDisk disk;
    write_log(disk, "abc");
    write_store(disk, rows_after("abc"), "abc");
    data::write_file(disk, std::string(data::kStoreDir) + "/CURRENT", "damaged");
    if (row.has_diverged)
      REQUIRE(
          io::write_file_durably(disk, cluster::Paths{"/data/member"}.diverged(), datadir::divergence_cause(Index(2))).ok());
    data::make_database(disk, rows_after(row.database));
    CHECK(choose(disk) == row.expected);
  }
}

void make_export(io::Disk& disk, const data::Content& rows) {
  data::make_database(disk, rows);
  const std::string path = cluster::Paths{"/data/member"}.database();
  const storage::bolt::Meta meta = storage::bolt::meta_with_checksum(disk, path).value();
  REQUIRE(storage::bolt::Appender::open(disk.open(path, io::OpenMode::kReadWrite).value(), meta).value()->commit().ok());
}

void leave_probe(io::Disk& disk) { data::write_file(disk, cluster::Paths{"/data/member"}.probe(), ""); }

TEST_CASE("found store: an export replaces an unreadable store only through a repair, and never prevents one") {
  for (const auto& [file, expected] :
       {std::pair("abc", "a repair from the export"), std::pair("ab", "a repair from the export"),
        std::pair("xyz", "damage, with a remedy")}) {
    CAPTURE(file);
    io::MemDisk disk;
    write_log(disk, "abc");
    write_store(disk, rows_after("abc"), "abc");
    data::write_file(disk, std::string(data::kStoreDir) + "/CURRENT", "damaged");
    data::Content rows = rows_after(file);
    rows[{"members", "1"}] = R"({"id":1,"peerURLs":["http://localhost:2380"]})";
    make_export(disk, rows);
    leave_probe(disk);
    CHECK(choose(disk) == expected);
  }
}

TEST_CASE("found store: a database that is unreadable or foreign matters only if Go etcd may have applied later entries") {
  struct Case {
    const char *rule, *store, *database;  // null: unreadable
    bool has_probe;
    const char* expected;
  };
  for (const Case& row : {Case{"our export after a kill", "ab", nullptr, true, "store"},
                          Case{"a foreign file after a kill", "ab", "x", true, "store"},
                          Case{"Go etcd has added nothing", "abcd", nullptr, false, "store"},
                          Case{"it has added entries", "ab", nullptr, false, "only a peer"},
                          Case{"and its file was replaced", "ab", "x", false, "only a peer"}}) {
    CAPTURE(row.rule);
    io::MemDisk disk;
    write_log(disk, "abcd");
    write_store(disk, rows_after(row.store), row.store);
    data::make_database(disk, rows_after(row.database != nullptr ? row.database : "a"));
    if (row.database == nullptr) data::write_file(disk, "/data/member/snap/db", std::string(8192, '?'));
    if (row.has_probe) leave_probe(disk);
    CHECK(choose(disk) == row.expected);
  }
  check_rows({{"Go etcd has refused to start on our export", "abcd", "abc", "a", "store", 2}}, /*has_record=*/true);
}

TEST_CASE("found store: a put may be missing from the database if an alarm or a permission can have refused it") {
  for (const char* bucket : {"alarm", "authUsers"}) {
    CAPTURE(bucket);
    io::MemDisk disk;
    write_log(disk, "abcd", 1);
    write_store(disk, rows_after("ab"), "ab");
    data::Content rows = rows_after("ab-d");
    rows[{bucket, "name"}] = "row";
    data::make_database(disk, rows);
    CHECK(choose(disk) == "database");
  }
}

TEST_CASE("found store: an entry without a request id proves nothing") {
  check_rows({{"the rows agree", "a+", "a+", "a+", "store", 2},
              {"they differ", "a+", "a+", "x+", "doubt, with a remedy", 2},
              {"it still contradicts another entry", "ab", "a+", "", "damage"}},
             /*has_record=*/true);
}

TEST_CASE("found store: a restored database replaces a store that has applied only the founders' entries") {
  struct Case {
    const char* rule;
    uint64_t term;
    data::Content in_store, in_database;
    const char* expected;
  };
  const data::Content user{{{"authUsers", "root"}, "row"}};
  data::Content key = rows_after("a"), other_key = rows_after("x");
  for (data::Content* rows : {&key, &other_key})
    std::erase_if(*rows, [](const auto& row) { return row.first.first == "meta"; });
  for (const Case& row : {Case{"it has keys", 1, {}, key, "database"}, Case{"it has only users", 1, {}, user, "database"},
                          Case{"it is the store's own copy", 1, {}, {}, "store"},
                          Case{"the store is of another restore", 1, other_key, key, "database"},
                          Case{"the database is of a first start", 1, key, {}, "doubt, with a remedy"},
                          Case{"the store has had a leader", 2, {}, key, "doubt, with a remedy"}}) {
    CAPTURE(row.rule);
    const data::Content head{{{"meta", "consistent_index"}, data::number(3)}, {{"meta", "term"}, data::number(row.term)}};
    data::Content store = row.in_store, database = row.in_database;
    store.insert(head.begin(), head.end());
    database.insert(head.begin(), head.end());
    io::MemDisk disk;
    write_log(disk, "+++", 3, base::Term(row.term));
    write_store(disk, store, "+++", base::Term(row.term));
    data::make_database(disk, database);
    CHECK(choose(disk) == row.expected);
  }
}

// The rows after `history`, in which the first kLongValues puts have values that go to a value file.
constexpr int64_t kLongValues = 6;
constexpr size_t kLongValueBytes = 5000;

data::Content rows_with_long_values(std::string_view history) {
  data::Content rows = rows_after(history);
  for (int64_t revision = 2; revision < 2 + kLongValues; ++revision) {
    std::string& pair = rows[{"key", data::revision_key(static_cast<uint64_t>(revision))}];
    pair.clear();
    wire::append(wire::KeyValue{"long", revision, revision, 1, std::string(kLongValueBytes, 'v')}, pair);
  }
  return rows;
}

TEST_CASE("found store: damage that the comparison meets in the store") {
  struct Case {
    const char *rule, *recorded, *database, *expected;
  };
  for (const Case& row : {Case{"Go etcd has continued the log", "abcdefg", "abcdefghi", "database"},
                          Case{"and was killed before its last commit", "abcdefg", "abcdefgh", "database"},
                          Case{"an old copy replaces nothing", "", "abcdef", "store"}}) {
    CAPTURE(row.rule);
    io::MemDisk disk;
    write_log(disk, "abcdefghi", 1);
    write_store(disk, rows_with_long_values("abcdefg"), row.recorded);
    data::make_database(disk, rows_with_long_values(row.database));
    for (const std::string& path : data::paths_below(disk, data::kStoreDir)) {
      if (path.ends_with(".values"))
        REQUIRE(disk.open(path, io::OpenMode::kReadWrite).value()->write_at(kLongValueBytes * 5 / 2, "?").ok());
    }
    CHECK(choose(disk) == row.expected);
  }
}

TEST_CASE("found store: a later database is not imported if its pages are damaged, or the store had diverged") {
  for (const bool has_diverged : {false, true}) {
    CAPTURE(has_diverged);
    io::MemDisk disk;
    write_log(disk, "abcdefghi", 1);
    write_store(disk, rows_with_long_values("abcdefg"), "abcdefg");
    data::make_database(disk, rows_with_long_values("abcdefghi"));
    REQUIRE(choose(disk) == "database");
    if (has_diverged) {
      REQUIRE(
          io::write_file_durably(disk, cluster::Paths{"/data/member"}.diverged(), datadir::divergence_cause(Index(2))).ok());
    } else {
      const std::string path = "/data/member/snap/db";
      std::string file = io::read_file(disk, path, 1u << 20).value();
      file.replace(file.find(data::revision_key(6)) / 4096 * 4096, 16, 16, '?');
      data::write_file(disk, path, file);
    }
    CHECK(choose(disk) == "only a peer");
  }
}

// Fails `count` calls that read, beginning with the call number `first`.
class FailingDisk final : public io::ForwardingDisk {
 public:
  FailingDisk(io::Disk& inner, int first, int count) : ForwardingDisk(inner), first_(first), count_(count) {}

  bool has_failed() const { return calls_ > first_; }
  base::Result<std::unique_ptr<io::File>> open(const std::string& path, io::OpenMode how, uint32_t mode) override {
    return fails() ? error() : ForwardingDisk::open(path, how, mode);
  }
  base::Result<io::FileInfo> stat(const std::string& path) override { return fails() ? error() : ForwardingDisk::stat(path); }
  base::Result<std::vector<std::string>> list(const std::string& dir) override {
    return fails() ? error() : ForwardingDisk::list(dir);
  }

 private:
  class File final : public io::ForwardingFile {
   public:
    File(std::unique_ptr<io::File> inner, FailingDisk& disk) : ForwardingFile(std::move(inner)), disk_(disk) {}
    base::Result<size_t> read_at(uint64_t offset, char* into, size_t n) const override {
      return disk_.fails() ? error() : ForwardingFile::read_at(offset, into, n);
    }

   private:
    FailingDisk& disk_;
  };

  std::unique_ptr<io::File> wrap(std::unique_ptr<io::File> file) override {
    return std::make_unique<File>(std::move(file), *this);
  }
  static base::Status error() { return {base::Code::kInternal, "read: input/output error", base::Cause::kIoError}; }
  bool fails() {
    const int call = calls_++;
    return call >= first_ && call - first_ < count_;
  }

  const int first_, count_;
  std::atomic<int> calls_ = 0;
};

TEST_CASE("found store: an I/O error at any read fails the choice or leaves it as it was") {
  const QuietLog quiet;
  const cluster::Config config = datadir::config_of_directory(data::kDataDir, "");
  using Kind = datadir::FoundStore::Kind;
  for (const Row& row : {Row{"Go etcd has continued the log", "abcd", "ab", "abcd", "database", 1},
                         Row{"beside a complete foreign database", "abcd", "abcd", "wxyz", "store", 1},
                         Row{"another request before the snapshot", "ab-d", "ax-", "ab-d", "database", 3}}) {
    CAPTURE(row.rule);
    io::MemDisk disk;
    write_log(disk, row.log, row.snapshot_index);
    write_store(disk, rows_after(row.store), row.store);
    data::make_database(disk, rows_after(row.database));
    for (const int count : {1, 1000}) {
      for (int first = 0;; ++first) {
        CAPTURE(count);
        CAPTURE(first);
        FailingDisk failing(disk, first, count);
        const base::Result<datadir::FoundStore> found = datadir::find_store(failing, config, nullptr);
        CAPTURE(found.status().to_string());
        if (found.ok()) CHECK(found->kind == (row.expected == std::string_view("store") ? Kind::kOurs : Kind::kDatabase));
        // Such an error would start a repair.
        CHECK_FALSE(storage::is_unreadable(found.status()));
        if (failing.has_failed()) continue;
        CHECK(found.ok());
        break;
      }
    }
  }
}

TEST_CASE("found store: the record is left out of databases") {
  io::MemDisk disk;
  write_store(disk, rows_after("ab"), "ab");
  const auto engine = storage::LevelDbEngine::open(disk, data::kStoreDir);
  REQUIRE(datadir::read_store_head(**engine)->last_request.has_value());
  const storage::View view({}, **engine, (*engine)->snapshot());
  data::Content exported;
  for (const auto rows = storage::bolt::rows_of(view); rows->next();) {
    exported[{std::string(rows->bucket()), std::string(rows->key())}] = rows->value();
  }
  CHECK((exported == rows_after("ab")));
}

TEST_CASE("found store: one read that fails never leads to a repair") {
  const SilentLog silent;
  io::MemDisk sound;
  data::make_ours(sound, data::content(), "default=http://localhost:2380,b=http://localhost:2381");
  const cluster::Config config = datadir::config_of_directory(data::kDataDir, "");
  for (int call = 0;; ++call) {
    CAPTURE(call);
    const std::unique_ptr<io::MemDisk> copy = sound.clone();
    FailingDisk disk(*copy, call, 1);
    const auto open = [](const cluster::Config&, datadir::Opening, datadir::SurveyedFiles) { return base::Status(); };
    const auto repair = [](const recovery::RepairPlan& plan) {
      FAIL_CHECK("a repair because of ", plan.cause);
      return base::Status(base::Code::kUnavailable, "no peer");
    };
    (void)StartShell::start(config, disk, {open, repair});
    CHECK(datadir::load_past_repairs(*copy, config.member_dir()).total == 0);
    if (!disk.has_failed()) break;
  }
}

}  // namespace
}  // namespace found_store_test
