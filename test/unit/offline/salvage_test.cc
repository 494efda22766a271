// Salvaging a damaged member: keys with their newest values, and the names of the keys whose values are lost.
#include "offline/salvage.h"

#include <doctest/doctest.h>

#include <set>

#include "base/log.h"
#include "lease.pb.h"
#include "storage/bolt/reader.h"
#include "storage/leveldb/leveldb_engine.h"
#include "unit/quiet_log.h"
#include "unit/stopped_data.h"

namespace {

using base::Code;
using base::Result;
using offline::Salvage;
using offline::SalvageReport;
using namespace datadir::stopped_data;

constexpr const char* kOut = "/out.db";

std::string value_of(int64_t revision, size_t bytes) {
  std::string value = "value " + std::to_string(revision) + " ";
  return value.append(bytes, 'x');
}

void put(Content& rows, int64_t revision, const std::string& key, size_t bytes, int64_t lease = 0) {
  mvccpb::KeyValue pair;
  pair.set_key(key);
  pair.set_value(value_of(revision, bytes));
  pair.set_create_revision(revision);
  pair.set_mod_revision(revision);
  pair.set_version(1);
  pair.set_lease(lease);
  rows[{"key", revision_key(static_cast<uint64_t>(revision))}] = pair.SerializeAsString();
}

SalvageReport salvage(io::Disk& disk, bool with_older = false) {
  const auto before = blocks_of(disk, kDataDir);
  Result<std::unique_ptr<Salvage>> opened = Salvage::open(disk, kDataDir, nullptr);
  REQUIRE_MESSAGE(opened.ok(), opened.status().to_string());
  const base::Status surveyed = (*opened)->survey(nullptr);
  REQUIRE_MESSAGE(surveyed.ok(), surveyed.to_string());
  const base::Status saved = (*opened)->save(kOut, with_older, nullptr);
  REQUIRE_MESSAGE(saved.ok(), saved.to_string());
  CHECK(blocks_of(disk, kDataDir) == before);
  const auto status = datadir::snapshot_file_status(disk, kOut);
  REQUIRE_MESSAGE(status.ok(), status.status().to_string());
  CHECK(status->keys == (*opened)->report().keys);
  CHECK(status->revision == (*opened)->report().revision);
  return (*opened)->report();
}

// The newest value of each key in the snapshot file.
std::map<std::string, std::string> pairs(io::Disk& disk) {
  Result<std::unique_ptr<io::File>> file = disk.open(kOut, io::OpenMode::kRead);
  REQUIRE(file.ok());
  const auto rows = storage::bolt::Reader::open(std::move(*file));
  REQUIRE(rows.ok());
  std::map<std::string, std::string> newest;
  while ((*rows)->next()) {
    if ((*rows)->bucket() != "key") continue;
    mvccpb::KeyValue pair;
    REQUIRE(pair.ParseFromString(std::string((*rows)->value())));
    newest.erase(pair.key());
    if (!(*rows)->key().ends_with('t')) newest[pair.key()] = pair.value();
  }
  return newest;
}

// Corrupts the file that contains `text`, at that position.
std::string alter_file(io::Disk& disk, const std::string& text, size_t bytes) {
  for (auto [path, content] : files_of(disk, kStoreDir)) {
    const size_t at = content.find(text);
    if (at == std::string::npos) continue;
    for (size_t i = 0; i < bytes; ++i) content[at + i] = static_cast<char>(content[at + i] ^ 0x55);
    REQUIRE(io::write_file_durably(disk, path, content).ok());
    return path;
  }
  FAIL("no file has " << text);
  return {};
}

// All rows are in tables, one for each call.
void flush(io::Disk& disk) {
  const auto engine = storage::LevelDbEngine::open(disk, kStoreDir);
  REQUIRE(engine.ok());
  REQUIRE((*engine)->compact("", "").ok());
}

}  // namespace

TEST_CASE("salvage: a healthy member loses nothing") {
  const QuietLog quiet;
  io::MemDisk disk;
  make_ours(disk);
  const SalvageReport report = salvage(disk);
  CHECK(report.is_complete());
  CHECK(report.harmless.empty());
  CHECK(report.keys == kKeys);
  CHECK(report.revision == kKeys + 1);
}

TEST_CASE("salvage: keys known to be outdated are left out") {
  const QuietLog quiet;
  io::MemDisk disk;
  Content rows = content();
  put(rows, kKeys + 2, "of a lease that ended", 10, 7);
  put(rows, kKeys + 3, "taken off it", 10, 7);
  put(rows, kKeys + 4, "taken off it", 10);
  make_ours(disk, rows);
  const Result<std::unique_ptr<Salvage>> opened = Salvage::open(disk, kDataDir, nullptr);
  REQUIRE(opened.ok());
  REQUIRE((*opened)->survey(nullptr).ok());
  (*opened)->set_outdated({{"key3", "no such key"}, {{"key10", "key12"}}, {"/log", 0, "left out"}, {7}});
  REQUIRE((*opened)->save(kOut, false, nullptr).ok());
  std::vector<std::string> lost;
  for (const offline::LostKey& key : (*opened)->report().lost) lost.push_back(key.key);
  CHECK(lost == std::vector<std::string>{"key10", "key11", "key3", "of a lease that ended"});
  CHECK(pairs(disk).size() == kKeys - 3 + 1);
  CHECK(pairs(disk)["taken off it"] == value_of(kKeys + 4, 10));
}

TEST_CASE("salvage: a key whose newest value is lost is omitted and reported; a lost older value is harmless") {
  const QuietLog quiet;
  io::MemDisk disk;
  Content rows = content();
  put(rows, 50, "lost", 2000);
  put(rows, 51, "older lost", 2000);
  put(rows, 52, "sound", 2000);
  put(rows, 53, "older lost", 2000);
  put(rows, 54, "lost", 2000);
  make_ours(disk, rows);
  const std::string path = alter_file(disk, "value 54 ", 3);
  CHECK(alter_file(disk, "value 51 ", 3) == path);
  const SalvageReport report = salvage(disk);
  REQUIRE(report.lost.size() == 1);
  CHECK(report.lost[0].key == "lost");
  CHECK(report.lost[0].revision == 54);
  CHECK(report.lost[0].readable == 50);
  CHECK(report.lost[0].damage.path == path);
  const std::string bytes = *io::read_file(disk, path, 1 << 20);
  CHECK(bytes.find(value_of(54, 0).substr(3)) - report.lost[0].damage.offset < 20);
  CHECK(report.other_losses.empty());
  CHECK(report.harmless.size() == 1);
  CHECK(report.keys == kKeys + 2);
  CHECK(report.revision == 54);
  auto found = pairs(disk);
  CHECK(found.size() == kKeys + 2);
  CHECK_FALSE(found.contains("lost"));
  CHECK(found["older lost"] == value_of(53, 2000));

  CHECK(salvage(disk, true).lost.size() == 1);
  found = pairs(disk);
  CHECK(found["lost"] == value_of(50, 2000));
  CHECK(found.size() == kKeys + 3);
}

TEST_CASE("salvage: where rows are lost with their keys, no key shows an older value") {
  const QuietLog quiet;
  io::MemDisk disk;
  Content rows;
  for (int64_t revision = 2; revision < 400; ++revision) put(rows, revision, "key" + std::to_string(revision % 300), 30);
  make_ours(disk, rows);
  flush(disk);
  alter_file(disk, "value 200 ", 40);
  const SalvageReport report = salvage(disk);
  CHECK_FALSE(report.lost.empty());
  CHECK(report.other_losses.size() == 1);
  const auto found = pairs(disk);
  CHECK(found.size() == report.keys);
  CHECK(found.size() > 100);
  std::set<std::string> reported;
  for (const offline::LostKey& lost : report.lost) reported.insert(lost.key);
  size_t unreported = 0;
  for (int64_t key = 0; key < 300; ++key) {
    const std::string name = "key" + std::to_string(key);
    const auto pair = found.find(name);
    if (pair == found.end()) unreported += reported.contains(name) ? 0 : 1;
    if (pair != found.end()) CHECK(pair->second == value_of(key < 100 ? key + 300 : key, 30));
  }
  CHECK(unreported > 0);
  CHECK(unreported < 60);  // a block of them
  // On request, the remaining keys are recovered as they are.
  CHECK(salvage(disk, true).keys == found.size() + report.lost.size());
}

TEST_CASE("salvage: a key's only version after a compaction is not masked by older values") {
  const QuietLog quiet;
  io::MemDisk disk;
  Content rows;
  for (int64_t revision = 2; revision < 400; ++revision) put(rows, revision, "key" + std::to_string(revision), 30);
  rows[{"meta", "scheduledCompactRev"}] = rows[{"meta", "finishedCompactRev"}] = revision_key(399);
  make_ours(disk, rows);
  flush(disk);
  alter_file(disk, "value 200 ", 40);
  const SalvageReport report = salvage(disk);
  CHECK(report.lost.empty());
  CHECK(report.other_losses.size() == 1);
  CHECK(report.keys > 330);
  CHECK(report.keys < 398);
}

TEST_CASE("salvage: keys do not outlive a lease that is lost") {
  const QuietLog quiet;
  io::MemDisk disk;
  Content rows = content();
  put(rows, 50, "leased", 10, 4711);
  for (uint64_t id = 1; id < 400; ++id) {
    leasepb::Lease lease;
    lease.set_id(static_cast<int64_t>(id));
    lease.set_ttl(100);
    rows[{"lease", number(id)}] = lease.SerializeAsString();
  }
  make_ours(disk, rows);
  flush(disk);
  for (auto [path, bytes] : files_of(disk, kStoreDir)) {
    if (!path.ends_with(".ldb") || bytes.size() < 6000) continue;
    bytes.replace(5000, 300, 300, '\0');
    REQUIRE(io::write_file_durably(disk, path, bytes).ok());
  }
  const SalvageReport report = salvage(disk);
  CHECK(report.other_losses.size() == 1);
  Result<std::unique_ptr<io::File>> file = disk.open(kOut, io::OpenMode::kRead);
  const auto found = storage::bolt::Reader::open(std::move(*file));
  bool has_lease = false;
  while ((*found)->next()) has_lease |= (*found)->bucket() == "lease" && (*found)->key() == number(4711);
  CHECK(has_lease);
}

TEST_CASE("salvage: unsupported directories are refused") {
  const QuietLog quiet;
  io::MemDisk disk;
  CHECK(Salvage::open(disk, kDataDir, nullptr).status().code() == Code::kNotFound);
  make_database(disk);
  CHECK(Salvage::open(disk, kDataDir, nullptr).status().code() == Code::kUnimplemented);
  io::MemDisk running;
  make_ours(running);
  const auto engine = storage::LevelDbEngine::open(running, kStoreDir);
  REQUIRE(engine.ok());
  CHECK(Salvage::open(running, kDataDir, nullptr).status().code() == Code::kFailedPrecondition);
}
