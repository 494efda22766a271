#include "backup/archive.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/text/split.h"

namespace backup {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;
using base::Term;

constexpr size_t kDigits = 16;
constexpr std::string_view kCopySuffix = ".base", kChunkSuffix = ".piece", kMergedSuffix = ".merged";

std::string digits(uint64_t number) {
  const std::string text = base::hex(number);
  return std::string(kDigits - text.size(), '0') + text;
}

std::optional<uint64_t> hex_number(std::string_view text) {
  return text.size() == kDigits ? base::parse_hex(text) : std::nullopt;
}

// The numbers in a file's name; nullopt: somebody else's.
std::optional<ArchiveFile> read_name(std::string_view name, bool* is_copy) {
  const std::optional<uint64_t> first = hex_number(name.substr(0, kDigits));
  if (!first) return std::nullopt;
  ArchiveFile out;
  out.first = Index(*first);
  name.remove_prefix(kDigits);
  *is_copy = name == kCopySuffix;
  if (*is_copy || name == kChunkSuffix) return out;
  const size_t level_at = 1 + kDigits + kMergedSuffix.size();
  if (name.size() != level_at + 1 || name[0] != '-' || name.substr(1 + kDigits, kMergedSuffix.size()) != kMergedSuffix) {
    return std::nullopt;
  }
  const std::optional<uint64_t> last = hex_number(name.substr(1, kDigits));
  const char level = name[level_at];
  if (!last || level < '1' || level > '9') return std::nullopt;
  out.last = Index(*last);
  out.level = static_cast<uint64_t>(level - '0');
  return out;
}

// Of pieces that have the same entries the one that has most of them stays.
void drop_superseded(Timeline& timeline) {
  std::ranges::sort(timeline.chunks,
                    [](const ArchiveFile& a, const ArchiveFile& b) { return a.first != b.first ? a.first < b.first : a.level > b.level; });
  std::vector<ArchiveFile> kept;
  Index covered;
  for (ArchiveFile& chunk : timeline.chunks) {
    if (chunk.first <= covered) {
      timeline.superseded.push_back(std::move(chunk.name));
      continue;
    }
    covered = std::max(covered, chunk.last);
    kept.push_back(std::move(chunk));
  }
  timeline.chunks = std::move(kept);
}

Status damaged(const std::string& name, const std::string& what) {
  return Status(Code::kDataLoss, "the backup file " + name + " " + what);
}

}  // namespace

std::string file_name(const Header& header) {
  std::string name = digits(header.cluster_id) + "/" + digits(header.timeline.term.value()) + "-" +
                     digits(header.timeline.start.value()) + "/" + digits(header.first.value());
  if (header.kind == Kind::kCopy) return name += kCopySuffix;
  if (header.level == 0) return name += kChunkSuffix;
  return name + "-" + digits(header.last.value()) + std::string(kMergedSuffix) + std::to_string(header.level);
}

Result<std::unique_ptr<Archive>> Archive::open(const std::string& url, const std::string& key_file, const std::string& writer) {
  Result<std::unique_ptr<ObjectStore>> store = open_place(url, writer);
  if (!store.ok()) return store.status();
  Result<Keys> keys = Keys::read(key_file);
  if (!keys.ok()) return keys.status();
  return std::make_unique<Archive>(std::move(*store), std::move(*keys));
}

Result<std::vector<Cluster>> Archive::clusters() {
  Result<std::vector<StoredFile>> files = store_->list();
  if (!files.ok()) return files.status();
  std::map<uint64_t, std::map<TimelineId, Timeline>> found;
  for (StoredFile& file : *files) {
    const std::vector<std::string> parts = base::split(file.name, '/');
    if (parts.size() != 3 || parts[1].size() != 2 * kDigits + 1 || parts[1][kDigits] != '-') continue;
    const std::string_view timeline = parts[1];
    const std::optional<uint64_t> cluster = hex_number(parts[0]), term = hex_number(timeline.substr(0, kDigits)),
                                  start = hex_number(timeline.substr(kDigits + 1));
    bool is_copy = false;
    std::optional<ArchiveFile> named = read_name(parts[2], &is_copy);
    if (!cluster || !term || !start || !named) continue;
    named->name = std::move(file.name);
    named->size_bytes = file.size_bytes;
    Timeline& into = found[*cluster][{Term(*term), Index(*start)}];
    into.id = {Term(*term), Index(*start)};
    (is_copy ? into.copies : into.chunks).push_back(std::move(*named));
  }
  std::vector<Cluster> clusters;
  for (auto& [id, timelines] : found) {
    clusters.push_back({id, {}});
    for (auto& [timeline_id, timeline] : timelines) {
      std::ranges::sort(timeline.copies, {}, &ArchiveFile::first);
      drop_superseded(timeline);
      clusters.back().timelines.push_back(std::move(timeline));
    }
  }
  return clusters;
}

Result<Cluster> Archive::cluster(const std::string& id) {
  Result<std::vector<Cluster>> all = clusters();
  if (!all.ok()) return all.status();
  if (all->empty()) return Status(Code::kNotFound, "there is no backup at this URL");
  std::string ids;
  for (Cluster& cluster : *all) {
    const std::string name = base::hex(cluster.id);
    if (name == id || (id.empty() && all->size() == 1)) return std::move(cluster);
    ids += (ids.empty() ? "" : ", ") + name;
  }
  if (!id.empty()) return Status(Code::kNotFound, "there is no backup of cluster " + id + " at this URL, but of " + ids);
  return Status(Code::kInvalidArgument,
                "there are backups of several clusters at this URL; choose one with --cluster-id: " + ids);
}

Result<std::unique_ptr<Writer>> Archive::create(const Header& header, bool new_timeline) {
  Result<std::unique_ptr<Sink>> sink = store_->create(file_name(header), new_timeline);
  if (!sink.ok()) return sink.status();
  return std::make_unique<Writer>(std::move(*sink), header, keys_.current());
}

Result<std::unique_ptr<Reader>> Archive::read(const Cluster& cluster, const Timeline& timeline, Kind kind, const ArchiveFile& file) {
  Result<std::unique_ptr<Source>> source = store_->open(file.name);
  if (!source.ok()) return source.status();
  Result<std::unique_ptr<Reader>> reader = Reader::open(std::move(*source), file.name, keys_);
  if (!reader.ok()) return reader;
  const Header& header = (*reader)->header();
  if (header.cluster_id != cluster.id) return damaged(file.name, "is one of another cluster, " + base::hex(header.cluster_id));
  const bool is_as_named = header.level == file.level && (file.level == 0 || header.last == file.last);
  if (header.kind != kind || header.timeline != timeline.id || header.first != file.first || !is_as_named) {
    return damaged(file.name, "has been renamed from " + file_name(header));
  }
  return reader;
}

Result<Header> Archive::header(const Cluster& cluster, const Timeline& timeline, Kind kind, const ArchiveFile& file) {
  Result<std::unique_ptr<Reader>> reader = read(cluster, timeline, kind, file);
  if (!reader.ok()) return reader.status();
  return (*reader)->header();
}

// When the last entry of a line had been applied; the smallest number if nobody can tell, as its last files are damaged or
// their key is gone. Other errors, such as those of a place that is busy, may pass.
Result<int64_t> Archive::end_of(const Cluster& cluster, const Timeline& timeline) {
  int64_t end = INT64_MIN;
  for (const auto& [kind, files] : {std::pair(Kind::kCopy, &timeline.copies), std::pair(Kind::kChunk, &timeline.chunks)}) {
    if (files->empty()) continue;
    const Result<Header> last = header(cluster, timeline, kind, files->back());
    if (last.ok()) {
      end = std::max(end, last->unix_ms);
    } else if (last.status().code() != Code::kDataLoss && last.status().code() != Code::kFailedPrecondition) {
      return last.status();
    }
  }
  return end;
}

Result<uint64_t> Archive::remove(const std::vector<std::string>& names) {
  uint64_t removed = 0;
  for (const std::string& name : names) {
    Status done = store_->remove(name);
    if (!done.ok() && done.code() != Code::kNotFound) return done;
    ++removed;
  }
  return removed;
}

Result<uint64_t> Archive::prune(const Cluster& cluster, int64_t unix_ms) {
  std::map<TimelineId, Index> keep;  // of a line, the newest base that is old enough: what is before it may go
  Status unread;                 // of such a base nobody knows how old it is
  for (const Timeline& timeline : cluster.timelines) {
    for (const ArchiveFile& copy : timeline.copies) {
      const Result<Header> read = header(cluster, timeline, Kind::kCopy, copy);
      if (read.ok() && read->unix_ms <= unix_ms) keep[timeline.id] = copy.first;
      if (!read.ok() && unread.ok()) unread = read.status();
    }
  }
  if (keep.empty() && !unread.ok()) return unread;
  std::vector<std::string> names;
  const auto add = [&names](const ArchiveFile& file) { names.push_back(file.name); };
  for (const Timeline& timeline : cluster.timelines) {
    const bool has_successor = !keep.empty() && timeline.id < keep.rbegin()->first;
    const Result<int64_t> end = has_successor ? end_of(cluster, timeline) : 0;
    if (!end.ok()) return end.status();
    if (has_successor && *end <= unix_ms) {
      std::ranges::for_each(timeline.copies, add);
      std::ranges::for_each(timeline.chunks, add);
      names.insert(names.end(), timeline.superseded.begin(), timeline.superseded.end());
      continue;
    }
    const auto kept = keep.find(timeline.id);
    if (kept == keep.end()) continue;
    for (size_t i = 0; i + 1 < timeline.chunks.size(); ++i) {
      // It ends before the next one begins; of the last nobody knows.
      if (timeline.chunks[i + 1].first <= kept->second + 1) add(timeline.chunks[i]);
    }
    for (const ArchiveFile& copy : timeline.copies) {
      if (copy.first < kept->second) add(copy);
    }
  }
  return remove(names);
}

Status missing(Index last, const Reader& chunk) {
  return Status(Code::kDataLoss, "a piece of the backup is missing: entries " + std::to_string(last.value() + 1) + " to " +
                                     std::to_string(chunk.header().first.value() - 1) + ", before " + chunk.name());
}

Status check_follows(const Header& before, const std::string& digest, const Reader& chunk) {
  const Header& header = chunk.header();
  if (header.first != before.last + 1) return missing(before.last, chunk);
  if (header.previous == digest && header.before_term == before.last_term) return {};
  return damaged(chunk.name(), "does not follow the one before it: one of them was exchanged");
}

Status check_copy(const Header& copy, Term term, const std::string& chunk) {
  if (copy.last_term == term) return {};
  return damaged(file_name(copy), "is of another history than " + chunk);
}

}  // namespace backup
