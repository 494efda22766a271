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
  for (const Timeline& line : cluster.lines) {
    for (const std::vector<Found>* files : {&line.bases, &line.pieces}) {
      for (const Found& file : *files) total += file.size_bytes;
    }
  }
  const auto note = [&report](const Status& status) {
    if (!status.ok() && report.problems.size() < kProblemsMax) report.problems.emplace_back(status.text());
    return status.ok();
  };
  for (const Timeline& line : cluster.lines) {
    if (line.bases.empty() && &line != &cluster.lines.back()) {
      note(Status(Code::kDataLoss, "nothing can be restored from " + line.pieces.front().name + " and what follows: no base"));
    }
    for (const Kind kind : {Kind::kBase, Kind::kPiece}) {
      std::unique_ptr<Reader> before;  // null: the first, or the one before cannot be read
      for (const Found& file : kind == Kind::kBase ? line.bases : line.pieces) {
        ++report.files;
        done += file.size_bytes;
        if (progress) progress(done, total);
        Result<std::unique_ptr<Reader>> reader = archive.read(cluster, line, kind, file);
        Status status = reader.status();
        if (status.ok()) status = read_through(**reader);
        if (status.ok() && kind == Kind::kPiece && before != nullptr) {
          status = check_follows(before->header(), before->digest(), **reader);
        }
        before = note(status) ? std::move(*reader) : nullptr;
      }
    }
  }
  return report;
}

}  // namespace backup
