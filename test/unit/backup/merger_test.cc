// Merging small chunks into large ones leaves the backup intact.
#include "backup/live/merger.h"

#include <doctest/doctest.h>

#include "backup/check.h"
#include "test_backup.h"
#include "unit/sized.h"

using base::Index;

namespace backup {
namespace {

const std::atomic<bool> kKeepRunning{true};

Cluster sole_cluster(TestBackup& backup) { return *backup.archive.cluster(""); }

std::vector<ArchiveFile> chunks(size_t count, uint64_t level, uint64_t size_bytes) {
  std::vector<ArchiveFile> out(count);
  for (ArchiveFile& chunk : out) {
    chunk.level = level;
    chunk.size_bytes = size_bytes;
  }
  return out;
}

}  // namespace

TEST_CASE("merger: adjacent chunks of one level are merged, large ones in smaller groups") {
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

TEST_CASE("merger: a merged timeline is intact and can be continued") {
  TestBackup backup({1}, 3 * kMergedFiles + 1);
  Merger merger;
  const TimelineId timeline = sole_cluster(backup).timelines[0].id;
  base::Result<Merger::Round> round = merger.run(backup.archive, sole_cluster(backup), timeline, kKeepRunning);
  REQUIRE(round.ok());
  CHECK(round->merged == 3 * kMergedFiles);
  CHECK(round->removed == 0);
  CHECK(sole_cluster(backup).timelines[0].chunks.size() == 4);
  CHECK(sole_cluster(backup).timelines[0].superseded.size() == 3 * kMergedFiles);
  CHECK(backup.verify().problems.empty());
  // The inputs are removed a round later, because a restore may be reading them.
  round = merger.run(backup.archive, sole_cluster(backup), timeline, kKeepRunning);
  REQUIRE(round.ok());
  CHECK(round->removed == 3 * kMergedFiles);
  CHECK(backup.store->files.size() == 1 + 4);
  backup.add_chunk();
  const Report report = backup.verify();
  CHECK(report.problems.empty());
  CHECK(report.files == 1 + 5);
}

TEST_CASE("merger: one chunk a second for many days leaves a bounded number of files") {
  std::vector<ArchiveFile> timeline;
  size_t most = 0;
  const size_t days = sized(4, 40);  // then only files of the highest level are added, one in three days
  for (size_t i = 0; i < days * 86'400; ++i) {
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
  CHECK(most < 3 * kMergedFiles + days);
}

TEST_CASE("merger: damage is reported once and not touched") {
  TestBackup backup({1}, 2 * kMergedFiles + 1);
  std::string& file = backup.store->files[backup.name(Kind::kChunk, 11)];
  file[file.size() / 2] ^= 1;
  Merger merger;
  const TimelineId timeline = sole_cluster(backup).timelines[0].id;
  base::Result<Merger::Round> round = merger.run(backup.archive, sole_cluster(backup), timeline, kKeepRunning);
  REQUIRE(round.ok());
  CHECK(round->damage.code() == base::Code::kDataLoss);
  CHECK(round->merged == kMergedFiles);
  round = merger.run(backup.archive, sole_cluster(backup), timeline, kKeepRunning);
  REQUIRE(round.ok());
  CHECK(round->damage.ok());
  CHECK(backup.verify().problems.size() == 1);
}

TEST_CASE("merger: the inputs of a chunk that another writer merged are removed only if it is sound") {
  TestBackup backup({1}, 2 * kMergedFiles + 1);
  const TimelineId timeline = sole_cluster(backup).timelines[0].id;
  REQUIRE(Merger().run(backup.archive, sole_cluster(backup), timeline, kKeepRunning)->merged == 2 * kMergedFiles);
  const std::vector<ArchiveFile> merged = sole_cluster(backup).timelines[0].chunks;
  std::string& damaged = backup.store->files[merged[0].name];
  damaged[damaged.size() / 2] ^= 1;
  Merger merger;
  const auto run = [&] { return merger.run(backup.archive, sole_cluster(backup), timeline, kKeepRunning); };
  REQUIRE(run()->removed == 0);
  backup.store->busy = merged[1].name;
  for (size_t i = 0; i < kMergedFiles; ++i) backup.add_chunk();
  CHECK(run().status().code() == base::Code::kUnavailable);
  CHECK(sole_cluster(backup).timelines[0].chunks.size() == 4);  // The new chunks were merged all the same.
  backup.store->busy.clear();
  const base::Result<Merger::Round> round = run();
  REQUIRE(round.ok());
  CHECK(round->removed == 2 * kMergedFiles);
  CHECK(round->damage.code() == base::Code::kDataLoss);
  CHECK(run()->damage.ok());  // reported once
  backup.store->files.erase(merged[0].name);
  CHECK(sole_cluster(backup).timelines[0].chunks.size() == kMergedFiles + 3);
  CHECK(backup.verify().problems.empty());
}

TEST_CASE("merger: in an append-only store, a restore still reads few files") {
  TestBackup backup({1}, kMergedFiles + 1);
  backup.store->append_only = true;
  Merger merger;
  const TimelineId timeline = sole_cluster(backup).timelines[0].id;
  REQUIRE(merger.run(backup.archive, sole_cluster(backup), timeline, kKeepRunning)->merged == kMergedFiles);
  for (size_t i = 0; i < 3 * kMergedFiles; ++i) backup.add_chunk();
  CHECK(merger.run(backup.archive, sole_cluster(backup), timeline, kKeepRunning)->append_only);
  CHECK(merger.append_only());
  CHECK_FALSE(merger.run(backup.archive, sole_cluster(backup), timeline, kKeepRunning)->append_only);  // reported once
  CHECK(backup.store->files.size() == 1 + (4 * kMergedFiles + 1) + 4);
  CHECK(sole_cluster(backup).timelines[0].chunks.size() == 5);
  CHECK(backup.verify().problems.empty());
  backup.store->append_only = false;  // the retention lock has expired
  REQUIRE(merger.run(backup.archive, sole_cluster(backup), timeline, kKeepRunning).ok());
  CHECK_FALSE(merger.append_only());
  CHECK(backup.store->files.size() == 1 + 5);
}

TEST_CASE("merger: a cancelled merge leaves no file behind") {
  TestBackup backup({1}, kMergedFiles + 1);
  const std::atomic<bool> keep_running{false};
  Merger merger;
  const base::Result<Merger::Round> round =
      merger.run(backup.archive, sole_cluster(backup), sole_cluster(backup).timelines[0].id, keep_running);
  REQUIRE(round.ok());
  CHECK(round->merged == 0);
  CHECK(backup.store->files.size() == kMergedFiles + 2);
}

}  // namespace backup
