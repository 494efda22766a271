#include "backup/check.h"

#include <algorithm>
#include <map>

#include "backup/coverage.h"
#include "backup/records.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;

// A running cluster merges and removes files during the check, which then continues with a new listing.
constexpr int kListingsMax = 10;

class Checker {
 public:
  Checker(Archive& archive, const Cluster& cluster, Depth depth, const datadir::Progress& progress)
      : archive_(archive), depth_(depth), progress_(progress) {
    for (const Timeline& timeline : cluster.timelines) {
      for (const ArchiveFile& file : timeline.copies) total_bytes_ += file.size_bytes;
      for (const ArchiveFile& file : timeline.chunks) total_bytes_ += file.size_bytes;
    }
  }

  Report& report() { return report_; }

  void add_problem(const Status& status) {
    if (status.ok() || report_.problems.size() == kProblemsMax) return;
    if (std::ranges::count(report_.problems, status.text()) == 0) report_.problems.emplace_back(status.text());
  }

  Status check_timeline(Timeline timeline) {
    files_.clear();
    const Result<Heartbeat> heartbeat = read_heartbeat(archive_, timeline.cluster_id, timeline.id);
    Status read = read_files(timeline);
    // The heartbeat may be newer than the listing.
    bool is_stale = read.ok() && heartbeat.ok() && heartbeat->index > last_index(timeline);
    for (int i = 0; i < kListingsMax && (is_stale || read.code() == Code::kNotFound); ++i, is_stale = false) {
      const Result<Cluster> cluster = archive_.list_cluster(timeline.cluster_id);
      if (!cluster.ok()) return cluster.status();
      const Timeline* listed = cluster->find(timeline.id);
      if (listed == nullptr) return {};  // pruned
      timeline = *listed;
      read = read_files(timeline);
    }
    if (!read.ok()) return read;
    report_damage(timeline);
    report_.restores_newest = add_ranges(timeline);
    if (heartbeat.ok() && heartbeat->index > last_index(timeline)) {
      report_.restores_newest = false;
      add_problem(Status(Code::kDataLoss, "the end of timeline " + timeline_text(timeline.id) +
                                              " is missing: it reached revision " + std::to_string(heartbeat->revision)));
    }
    if (report_.restores_newest) {
      report_.covered_until_ms = std::max(report_.ranges.back().to.unix_ms, heartbeat.ok() ? heartbeat->unix_ms : 0);
    }
    return {};
  }

 private:
  struct File {
    Status damage;
    Header header;
    std::string digest;  // empty if only the header was read
  };

  const File& state(const ArchiveFile& file) const { return files_.at(file.name); }

  // Chunks come first, because they are the files that a running cluster replaces.
  Status read_files(const Timeline& timeline) {
    for (const std::vector<ArchiveFile>* files : {&timeline.chunks, &timeline.copies}) {
      for (const ArchiveFile& file : *files) {
        if (files_.contains(file.name)) continue;
        const Result<std::unique_ptr<Reader>> reader = archive_.read(file.name);
        const bool reads_all = reader.ok() && depth_ == Depth::kContents;
        Status read = reads_all ? read_to_end(**reader) : reader.status();
        if (!read.ok() && !is_unreadable(read)) return read;
        files_[file.name] = {read, read.ok() ? (*reader)->header() : Header(), reads_all ? (*reader)->digest() : ""};
        read_bytes_ += file.size_bytes;
        if (progress_) progress_(std::min(read_bytes_, total_bytes_), total_bytes_);
      }
    }
    return {};
  }

  base::Index last_index(const Timeline& timeline) const {
    base::Index last = timeline.copies.empty() ? timeline.id.start : timeline.copies.back().first;
    return timeline.chunks.empty() ? last : std::max(last, state(timeline.chunks.back()).header.last);
  }

  // Checks the link between chunk i - 1 and chunk i. REQUIRES: both are sound.
  Status check_link(const Timeline& timeline, size_t i) const {
    const File& before = state(timeline.chunks[i - 1]);
    return check_follows(before.header, before.digest, state(timeline.chunks[i]).header);
  }

  void report_damage(const Timeline& timeline) {
    report_.files += timeline.copies.size() + timeline.chunks.size();
    if (timeline.copies.empty()) {
      add_problem(
          Status(Code::kDataLoss, "nothing can be restored from timeline " + timeline_text(timeline.id) + ": no full copy"));
    }
    for (const ArchiveFile& copy : timeline.copies) add_problem(state(copy).damage);
    for (size_t i = 0; i < timeline.chunks.size(); ++i) {
      const Status& damage = state(timeline.chunks[i]).damage;
      add_problem(i > 0 && damage.ok() && state(timeline.chunks[i - 1]).damage.ok() ? check_link(timeline, i) : damage);
    }
  }

  // Follows the chunks from each sound copy, as a replay does. Returns whether the last range reaches the timeline's end.
  bool add_ranges(const Timeline& timeline) {
    std::vector<Range> ranges;
    size_t next = 0;  // the first chunk that the last range does not include
    for (const ArchiveFile& file : timeline.copies) {
      if (!state(file).damage.ok()) continue;
      const Header& copy = state(file).header;
      const size_t first = timeline.chunk_after(copy.last);
      if (ranges.empty() || copy.last > ranges.back().to.last || (first >= next && next < timeline.chunks.size())) {
        Range& range = ranges.emplace_back();
        range.to = copy;
        for (next = first; next < timeline.chunks.size() && state(timeline.chunks[next]).damage.ok(); ++next) {
          const Header& chunk = state(timeline.chunks[next]).header;
          const Status follows = next == first ? check_first_chunk(copy, chunk) : check_link(timeline, next);
          add_problem(follows);
          if (!follows.ok()) break;
          if (chunk.last > range.to.last) range.to = chunk;
          ++range.files;
          range.bytes += timeline.chunks[next].size_bytes;
        }
      }
      ranges.back().copies.push_back(copy);
      ++ranges.back().files;
      ranges.back().bytes += file.size_bytes;
    }
    report_.ranges.insert(report_.ranges.end(), ranges.begin(), ranges.end());
    return !ranges.empty() && next == timeline.chunks.size() && ranges.back().to.last >= last_index(timeline);
  }

  Archive& archive_;
  const Depth depth_;
  const datadir::Progress& progress_;
  uint64_t total_bytes_ = 0, read_bytes_ = 0;
  std::map<std::string, File> files_;  // of the current timeline
  Report report_;
};

}  // namespace

Result<Report> check(Archive& archive, const Cluster& cluster, Depth depth, const datadir::Progress& progress) {
  Checker checker(archive, cluster, depth, progress);
  for (const Timeline& timeline : cluster.timelines) {
    if (Status checked = checker.check_timeline(timeline); !checked.ok()) return checked;
  }
  if (Status complete = check_not_emptied(archive, cluster); !complete.ok()) {
    if (complete.code() != Code::kDataLoss) return complete;
    checker.add_problem(complete);
    checker.report().restores_newest = false;
  }
  if (cluster.timelines.size() > 1) {
    const Result<Span> newest = read_span(archive, cluster.timelines.back());
    if (!newest.ok()) return newest.status();
    for (size_t i = 0; i + 1 < cluster.timelines.size(); ++i) {
      const Result<Span> older = read_span(archive, cluster.timelines[i]);
      if (!older.ok()) return older.status();
      if (!were_concurrent(*older, *newest)) continue;
      checker.add_problem(two_writers_error(*older, *newest));
      checker.report().restores_newest = false;
    }
  }
  return std::move(checker.report());
}

}  // namespace backup
