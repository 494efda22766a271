// What is left of a log after damage at any place, judged by the positions of the records in the undamaged files.
#include "storage/wal/tail_reader.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "io/mem_disk.h"
#include "unit/quiet_log.h"

namespace tail_reader_test {
namespace {

using base::Index;
using base::Term;
using storage::wal::Tail;

constexpr const char* kDir = "/wal";
constexpr uint64_t kSectorBytes = 512;

storage::WalEntry entry_of(uint64_t index, std::string data = {}) {
  if (data.empty()) data = std::string(40 + index * 7 % 90, static_cast<char>('a' + index % 26));
  return {Term(2), Index(index), storage::kEntryNormal, std::make_shared<const std::string>(std::move(data))};
}
storage::HardState state_of(uint64_t commit) { return {Term(2), base::NodeId(0x1234), Index(commit)}; }

struct Log {
  explicit Log(uint64_t segment_bytes) : options{.segment_bytes = segment_bytes} {
    wal = std::move(*storage::Wal::create(disk, kDir, "metadata", options));
  }
  void append(const storage::WalEntry& entry, const storage::HardState& state) {
    storage::WalBatch batch;
    wal->encode({&entry, 1}, state, &batch);
    REQUIRE(wal->write(batch).ok());
  }
  void append_up_to(uint64_t last) {
    for (uint64_t index = wal->last_index().value() + 1; index <= last; ++index) append(entry_of(index), state_of(index - 1));
  }
  std::vector<std::string> paths() {
    std::vector<std::string> all = *disk.list(kDir);
    for (std::string& name : all) name = io::join(kDir, name);
    return all;
  }
  std::string bytes_of(const std::string& path) { return *io::read_file(disk, path, 1 << 30); }
  // The same call undoes it.
  void invert(const std::string& path, uint64_t offset, std::string_view mask) {
    for (const char byte : mask) disk.damage_for_test(path, offset++, static_cast<uint8_t>(byte));
  }
  Tail tail(uint64_t applied) {
    return std::move(*storage::wal::read_tail(disk, kDir, Index(applied), Index(applied), options));
  }

  const QuietLog quiet;
  const storage::WalOptions options;
  io::MemDisk disk;
  std::unique_ptr<storage::Wal> wal;
};

struct Place {
  std::string path;
  uint64_t begin, end;
  char type;
  uint64_t index;  // of an entry
};

std::vector<Place> places_of(Log& log) {
  std::vector<Place> places;
  uint64_t index = 0;
  for (const std::string& path : log.paths()) {
    const std::string bytes = log.bytes_of(path);
    for (uint64_t at = 0; at + 8 <= bytes.size() && base::load_le32(bytes.data() + at) != 0; at = places.back().end) {
      const char type = bytes[at + 9];
      index += type == storage::wal::kEntry ? 1 : 0;
      places.push_back({path, at, at + 8 + (uint64_t{base::load_le32(bytes.data() + at)} + 7) / 8 * 8, type, index});
    }
  }
  return places;
}

// The rule, for the records from `first` on.
bool suffices(const std::vector<Place>& places, size_t first, uint64_t applied) {
  const auto rest = std::span(places).subspan(std::min(first, places.size()));
  const auto entry = std::ranges::find(rest, char{storage::wal::kEntry}, &Place::type);
  return std::ranges::count(rest, char{storage::wal::kState}, &Place::type) > 0 && entry != rest.end() &&
         entry->index <= applied + 1;
}

bool is_true(const Tail& tail, uint64_t last) {
  const auto is_written = [](const storage::WalEntry& entry) {
    return entry.term == Term(2) && entry.type == storage::kEntryNormal && *entry.data == *entry_of(entry.index.value()).data;
  };
  return tail.state == state_of(last - 1) && tail.last() == Index(last) && std::ranges::all_of(tail.entries, is_written);
}

TEST_CASE("tail reader: after any flipped bit or zeroed sector, the tail is true, and is found wherever the rule allows") {
  constexpr uint64_t kLast = 24, kApplied = 20;
  Log log(2048);
  log.append_up_to(kLast);
  const std::vector<Place> places = places_of(log);
  REQUIRE(log.paths().size() == 2);
  size_t found = 0, refused = 0;
  for (size_t i = 0; i < places.size(); ++i) {
    const Place& place = places[i];
    const std::string bytes = log.bytes_of(place.path);
    for (uint64_t at = place.begin; at < place.end; ++at) {
      CAPTURE(place.path);
      CAPTURE(at);
      const bool is_in_head = at < place.begin + 20;
      std::vector<std::string> masks;
      for (int bit = 0; bit < 8; ++bit) {
        if (is_in_head || at % 64 == static_cast<uint64_t>(bit)) masks.emplace_back(1, static_cast<char>(1 << bit));
      }
      // Zeros that reach the last batch are a torn write.
      const bool may_be_torn = place.path == places.back().path && at + kSectorBytes > places[places.size() - 6].begin;
      if (at % kSectorBytes == 0 && !may_be_torn) masks.push_back(bytes.substr(at, kSectorBytes));
      for (const std::string& mask : masks) {
        CAPTURE(static_cast<int>(mask[0]));
        log.invert(place.path, at, mask);
        const Tail tail = log.tail(kApplied);
        log.invert(place.path, at, mask);
        size_t next = i + 1;
        while (next < places.size() && places[next].path == place.path && places[next].begin < at + mask.size()) ++next;
        // Without the checksum of the record before it, a record cannot be verified.
        if (is_in_head || mask.size() > 1) ++next;
        const bool continues = tail.continues(Index(kApplied));
        CHECK((continues ? is_true(tail, kLast) : !suffices(places, next, kApplied)));
        ++(continues ? found : refused);
      }
    }
  }
  CHECK(found > 1000);
  CHECK(refused > 100);
}

// Records with fitting checksums, as a copy of another log has them.
std::string forged_records(uint64_t first, uint64_t last) {
  Log other(1 << 20);
  for (uint64_t index = first; index <= last; ++index) other.append(entry_of(index, "forged"), state_of(index));
  return other.bytes_of(other.paths()[0]).substr(0, places_of(other).back().end);
}

TEST_CASE("tail reader: an unreadable block behind the end is harmless, but one that may hold records is not") {
  constexpr uint64_t kBlockBytes = 4096;
  Log log(16 * kBlockBytes);
  log.append_up_to(24);
  // Its zeros would let this record pass for a torn write.
  log.append(entry_of(25, std::string(2 * kBlockBytes, '\0') + "end"), state_of(24));
  const Place last = places_of(log).back();
  for (const uint64_t blocks_behind : {0, 1, 5}) {
    log.disk.spoil_block_for_test(last.path, last.end + blocks_behind * kBlockBytes, io::MemDisk::BlockFault::kUnreadable);
    log.disk.drop_cache_for_test();
    const Tail tail = log.tail(20);
    CHECK(tail.continues(Index(20)) == (blocks_behind > 0));
    if (blocks_behind > 0) CHECK(tail.last() == Index(25));
    log.disk.end_read_errors_for_test();
  }
}

TEST_CASE("tail reader: records inside a value are no evidence") {
  for (size_t shift = 0; shift < 8; ++shift) {
    CAPTURE(shift);
    Log log(2 * storage::kWalProofBytes);
    log.append_up_to(10);
    uint64_t first = 10;
    SUBCASE("they claim to be the next ones") {}
    SUBCASE("they are a copy of this log") { first = 1; }
    size_t zeros = 600;
    SUBCASE("more zeros follow them than a start looks at") { zeros = storage::kWalProofBytes + 600; }
    log.append(entry_of(11, std::string(1024 + shift, 'x') + forged_records(first, 12) + std::string(zeros, '\0') + "id"), {});
    const Place value = places_of(log).back();
    const std::string bytes = log.bytes_of(value.path);
    for (const std::string& mask : {std::string("\1"), bytes.substr(value.begin, 40), std::string(100, '\0') + "\1"}) {
      log.invert(value.path, value.begin, mask);
      const Tail tail = log.tail(10);
      log.invert(value.path, value.begin, mask);
      const bool is_forged = !tail.entries.empty() && *tail.entries.back().data == "forged";
      CHECK((!tail.continues(Index(10)) || !is_forged));
    }
  }
}

TEST_CASE("tail reader: records of an earlier use of the file are no evidence") {
  Log log(1 << 16);
  log.append_up_to(30);
  const Place last = places_of(log).back();
  const std::string bytes = log.bytes_of(last.path);
  log.invert(last.path, 8192, bytes.substr(0, 2048));
  for (const uint64_t applied : {3, 30}) CHECK_FALSE(log.tail(applied).continues(Index(applied)));
}

TEST_CASE("tail reader: the entries that are asked for stay, however much follows them") {
  Log log(2 * storage::wal::kTailExtraBytes);
  log.append_up_to(10);
  log.append(entry_of(11, std::string(storage::wal::kTailExtraBytes, 'x')), state_of(10));
  CHECK(storage::wal::read_tail(log.disk, kDir, Index(10), Index(7), log.options)->before == Index(6));
}

TEST_CASE("tail reader: entries that a later leader or a snapshot has replaced are left out") {
  Log log(1 << 16);
  log.append_up_to(10);
  log.invert(log.paths()[0], 100, "\1");
  storage::WalEntry later = entry_of(8);
  later.term = Term(3);
  log.append(later, {Term(3), base::kNoNode, Index(7)});
  CHECK(log.tail(7).last() == Index(8));
  CHECK(log.tail(7).entries.back().term == Term(3));
  const storage::WalSnapshot received{Index(50), Term(4), {}};
  storage::WalBatch batch;
  log.wal->encode({}, {Term(4), base::kNoNode, Index(50)}, &batch, &received);
  REQUIRE(log.wal->write(batch).ok());
  CHECK(log.tail(50).continues(Index(50)));
  CHECK_FALSE(log.tail(7).continues(Index(7)));
}

}  // namespace
}  // namespace tail_reader_test
