#include "backup/check.h"

#include <algorithm>

#include "backup/records.h"

namespace backup {
using base::Code;
using base::Result;
using base::Status;

Report check(Archive& archive, const Cluster& cluster, const datadir::Progress& progress) {
  Report report;
  uint64_t total = 0, done = 0;
  for (const Timeline& timeline : cluster.timelines) {
    for (const std::vector<ArchiveFile>* files : {&timeline.copies, &timeline.chunks}) {
      for (const ArchiveFile& file : *files) total += file.size_bytes;
    }
  }
  const auto note = [&report](const Status& status) {
    if (!status.ok() && report.problems.size() < kProblemsMax) report.problems.emplace_back(status.text());
    return status.ok();
  };
  for (const Timeline& timeline : cluster.timelines) {
    if (timeline.copies.empty() && &timeline != &cluster.timelines.back()) {
      note(Status(Code::kDataLoss, "nothing can be restored from " + timeline.chunks.front().name + " and what follows: no base"));
    }
    for (const Kind kind : {Kind::kCopy, Kind::kChunk}) {
      std::unique_ptr<Reader> before;  // null: the first, or the one before cannot be read
      for (const ArchiveFile& file : kind == Kind::kCopy ? timeline.copies : timeline.chunks) {
        ++report.files;
        done += file.size_bytes;
        if (progress) progress(done, total);
        Result<std::unique_ptr<Reader>> reader = archive.read(cluster, timeline, kind, file);
        Status status = reader.status();
        if (status.ok()) status = read_through(**reader);
        if (status.ok() && kind == Kind::kChunk && before != nullptr) {
          status = check_follows(before->header(), before->digest(), **reader);
        }
        before = note(status) ? std::move(*reader) : nullptr;
      }
    }
  }
  return report;
}

}  // namespace backup
