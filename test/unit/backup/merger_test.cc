// Many small pieces become few large ones, and nobody notices.
#include "backup/live/merger.h"

#include <doctest/doctest.h>

#include "backup/check.h"
#include "test_backup.h"

using base::Index;

namespace backup {
namespace {

const std::atomic<bool> kWanted{true};

Cluster only(TestBackup& backup) { return *backup.archive.cluster(""); }

std::vector<ArchiveFile> chunks(size_t count, uint64_t level, uint64_t size_bytes) {
  std::vector<ArchiveFile> out(count);
  for (ArchiveFile& chunk : out) {
    chunk.level = level;
    chunk.size_bytes = size_bytes;
  }
  return out;
}

}  // namespace

TEST_CASE("merger: neighbours of one level come next, and large ones in smaller numbers") {
  using Next = std::optional<std::pair<size_t, size_t>>;
  CHECK(next_to_merge({}) == Next());
  CHECK(next_to_merge(chunks(kMergedFiles, 0, 1)) == Next());  // the newest stays
  CHECK(next_to_merge(chunks(kMergedFiles + 1, 0, 1)) == Next({0, kMergedFiles}));
  CHECK(next_to_merge(chunks(kMergedFiles + 1, kMergedLevelMax, 1)) == Next());
  CHECK(next_to_merge(chunks(kMergedFiles + 1, 0, kMergedBytesMax / 10)) == Next({0, 10}));
  CHECK(next_to_merge(chunks(kMergedFiles + 1, 0, kMergedBytesMax / 2)) == Next());
  std::vector<ArchiveFile> mixed = chunks(3, 1, 1);
  for (ArchiveFile& chunk : chunks(kMergedFiles + 1, 0, 1)) mixed.push_back(std::move(chunk));
  CHECK(next_to_merge(mixed) == Next({3, kMergedFiles}));
}

TEST_CASE("merger: what was merged is still a sound backup, and goes on") {
  TestBackup backup({1}, 3 * kMergedFiles + 1);
  Merger merger;
  const TimelineId timeline = only(backup).timelines[0].id;
  base::Result<Merger::Round> round = merger.run(backup.archive, only(backup), timeline, kWanted);
  REQUIRE(round.ok());
  CHECK(round->merged == 3 * kMergedFiles);
  CHECK(round->removed == 0);
  CHECK(only(backup).timelines[0].chunks.size() == 4);
  CHECK(only(backup).timelines[0].superseded.size() == 3 * kMergedFiles);
  CHECK(backup.verify().problems.empty());
  // A round later they go; somebody might have been at them.
  round = merger.run(backup.archive, only(backup), timeline, kWanted);
  REQUIRE(round.ok());
  CHECK(round->removed == 3 * kMergedFiles);
  CHECK(backup.store->files.size() == 1 + 4);
  backup.add_chunk();
  const Report report = backup.verify();
  CHECK(report.problems.empty());
  CHECK(report.files == 1 + 5);
}

TEST_CASE("merger: a year of a piece each second is a few hundred files") {
  std::vector<ArchiveFile> timeline;
  size_t most = 0;
  constexpr size_t kDays = 40;  // then only files of the highest level are added, one in three days
  for (size_t i = 0; i < kDays * 86'400; ++i) {
    timeline.push_back(chunks(1, 0, 300)[0]);
    while (const auto next = next_to_merge(timeline)) {
      ArchiveFile merged = timeline[next->first];
      ++merged.level;
      merged.size_bytes *= next->second;
      const auto begin = timeline.begin() + static_cast<ptrdiff_t>(next->first);
      timeline.erase(begin, begin + static_cast<ptrdiff_t>(next->second));
      timeline.insert(timeline.begin() + static_cast<ptrdiff_t>(next->first), merged);
    }
    most = std::max(most, timeline.size());
  }
  CHECK(most < 3 * kMergedFiles + kDays);
}

TEST_CASE("merger: damage is told once, and left as it is") {
  TestBackup backup({1}, 2 * kMergedFiles + 1);
  std::string& file = backup.store->files[backup.name(Kind::kChunk, 11)];
  file[file.size() / 2] ^= 1;
  Merger merger;
  const TimelineId timeline = only(backup).timelines[0].id;
  base::Result<Merger::Round> round = merger.run(backup.archive, only(backup), timeline, kWanted);
  REQUIRE(round.ok());
  CHECK(round->damage.code() == base::Code::kDataLoss);
  CHECK(round->merged == kMergedFiles);
  round = merger.run(backup.archive, only(backup), timeline, kWanted);
  REQUIRE(round.ok());
  CHECK(round->damage.ok());
  CHECK(backup.verify().problems.size() == 1);
}

TEST_CASE("merger: where nothing may be removed, few files are read all the same") {
  TestBackup backup({1}, kMergedFiles + 1);
  backup.store->append_only = true;
  Merger merger;
  const TimelineId timeline = only(backup).timelines[0].id;
  REQUIRE(merger.run(backup.archive, only(backup), timeline, kWanted)->merged == kMergedFiles);
  for (size_t i = 0; i < 3 * kMergedFiles; ++i) backup.add_chunk();
  CHECK(merger.run(backup.archive, only(backup), timeline, kWanted)->append_only);
  CHECK(merger.append_only());
  CHECK_FALSE(merger.run(backup.archive, only(backup), timeline, kWanted)->append_only);  // told once
  CHECK(backup.store->files.size() == 1 + (4 * kMergedFiles + 1) + 4);
  CHECK(only(backup).timelines[0].chunks.size() == 5);
  CHECK(backup.verify().problems.empty());
  backup.store->append_only = false;  // a time is over
  REQUIRE(merger.run(backup.archive, only(backup), timeline, kWanted).ok());
  CHECK_FALSE(merger.append_only());
  CHECK(backup.store->files.size() == 1 + 5);
}

TEST_CASE("merger: who leads no more stops, and leaves nothing half done") {
  TestBackup backup({1}, kMergedFiles + 1);
  const std::atomic<bool> unwanted{false};
  Merger merger;
  const base::Result<Merger::Round> round = merger.run(backup.archive, only(backup), only(backup).timelines[0].id, unwanted);
  REQUIRE(round.ok());
  CHECK(round->merged == 0);
  CHECK(backup.store->files.size() == kMergedFiles + 2);
}

}  // namespace backup
