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
constexpr std::string_view kBaseSuffix = ".base", kPieceSuffix = ".piece", kMergedSuffix = ".merged";

std::string digits(uint64_t number) {
  const std::string text = base::hex(number);
  return std::string(kDigits - text.size(), '0') + text;
}

std::optional<uint64_t> hex_number(std::string_view text) {
  return text.size() == kDigits ? base::parse_hex(text) : std::nullopt;
}

// The numbers in a file's name; nullopt: somebody else's.
std::optional<Found> read_name(std::string_view name, bool* is_base) {
  const std::optional<uint64_t> first = hex_number(name.substr(0, kDigits));
  if (!first) return std::nullopt;
  Found out;
  out.first = Index(*first);
  name.remove_prefix(kDigits);
  *is_base = name == kBaseSuffix;
  if (*is_base || name == kPieceSuffix) return out;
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
void drop_superseded(Timeline& line) {
  std::ranges::sort(line.pieces,
                    [](const Found& a, const Found& b) { return a.first != b.first ? a.first < b.first : a.level > b.level; });
  std::vector<Found> kept;
  Index covered;
  for (Found& piece : line.pieces) {
    if (piece.first <= covered) {
      line.superseded.push_back(std::move(piece.name));
      continue;
    }
    covered = std::max(covered, piece.last);
    kept.push_back(std::move(piece));
  }
  line.pieces = std::move(kept);
}

Status damaged(const std::string& name, const std::string& what) {
  return Status(Code::kDataLoss, "the backup file " + name + " " + what);
}

}  // namespace

std::string file_name(const Header& header) {
  std::string name = digits(header.cluster_id) + "/" + digits(header.line.term.value()) + "-" +
                     digits(header.line.behind.value()) + "/" + digits(header.first.value());
  if (header.kind == Kind::kBase) return name += kBaseSuffix;
  if (header.level == 0) return name += kPieceSuffix;
  return name + "-" + digits(header.last.value()) + std::string(kMergedSuffix) + std::to_string(header.level);
}

Result<std::unique_ptr<Archive>> Archive::open(const std::string& url, const std::string& key_file, const std::string& writer) {
  Result<std::unique_ptr<ObjectStore>> place = open_place(url, writer);
  if (!place.ok()) return place.status();
  Result<Keys> keys = Keys::read(key_file);
  if (!keys.ok()) return keys.status();
  return std::make_unique<Archive>(std::move(*place), std::move(*keys));
}

Result<std::vector<Cluster>> Archive::clusters() {
  Result<std::vector<StoredFile>> files = place_->list();
  if (!files.ok()) return files.status();
  std::map<uint64_t, std::map<LineId, Timeline>> found;
  for (StoredFile& file : *files) {
    const std::vector<std::string> parts = base::split(file.name, '/');
    if (parts.size() != 3 || parts[1].size() != 2 * kDigits + 1 || parts[1][kDigits] != '-') continue;
    const std::string_view line = parts[1];
    const std::optional<uint64_t> cluster = hex_number(parts[0]), term = hex_number(line.substr(0, kDigits)),
                                  behind = hex_number(line.substr(kDigits + 1));
    bool is_base = false;
    std::optional<Found> named = read_name(parts[2], &is_base);
    if (!cluster || !term || !behind || !named) continue;
    named->name = std::move(file.name);
    named->size_bytes = file.size_bytes;
    Timeline& into = found[*cluster][{Term(*term), Index(*behind)}];
    into.id = {Term(*term), Index(*behind)};
    (is_base ? into.bases : into.pieces).push_back(std::move(*named));
  }
  std::vector<Cluster> clusters;
  for (auto& [id, lines] : found) {
    clusters.push_back({id, {}});
    for (auto& [line_id, line] : lines) {
      std::ranges::sort(line.bases, {}, &Found::first);
      drop_superseded(line);
      clusters.back().lines.push_back(std::move(line));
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

Result<std::unique_ptr<Writer>> Archive::create(const Header& header, bool new_line) {
  Result<std::unique_ptr<Sink>> sink = place_->create(file_name(header), new_line);
  if (!sink.ok()) return sink.status();
  return std::make_unique<Writer>(std::move(*sink), header, keys_.current());
}

Result<std::unique_ptr<Reader>> Archive::read(const Cluster& cluster, const Timeline& line, Kind kind, const Found& file) {
  Result<std::unique_ptr<Source>> source = place_->open(file.name);
  if (!source.ok()) return source.status();
  Result<std::unique_ptr<Reader>> reader = Reader::open(std::move(*source), file.name, keys_);
  if (!reader.ok()) return reader;
  const Header& header = (*reader)->header();
  if (header.cluster_id != cluster.id) return damaged(file.name, "is one of another cluster, " + base::hex(header.cluster_id));
  const bool is_as_named = header.level == file.level && (file.level == 0 || header.last == file.last);
  if (header.kind != kind || header.line != line.id || header.first != file.first || !is_as_named) {
    return damaged(file.name, "has been renamed from " + file_name(header));
  }
  return reader;
}

Result<Header> Archive::header(const Cluster& cluster, const Timeline& line, Kind kind, const Found& file) {
  Result<std::unique_ptr<Reader>> reader = read(cluster, line, kind, file);
  if (!reader.ok()) return reader.status();
  return (*reader)->header();
}

// When the last entry of a line had been applied; the smallest number if nobody can tell, as its last files are damaged or
// their key is gone. Other errors, such as those of a place that is busy, may pass.
Result<int64_t> Archive::end_of(const Cluster& cluster, const Timeline& line) {
  int64_t end = INT64_MIN;
  for (const auto& [kind, files] : {std::pair(Kind::kBase, &line.bases), std::pair(Kind::kPiece, &line.pieces)}) {
    if (files->empty()) continue;
    const Result<Header> last = header(cluster, line, kind, files->back());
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
    Status done = place_->remove(name);
    if (!done.ok() && done.code() != Code::kNotFound) return done;
    ++removed;
  }
  return removed;
}

Result<uint64_t> Archive::prune(const Cluster& cluster, int64_t unix_ms) {
  std::map<LineId, Index> keep;  // of a line, the newest base that is old enough: what is before it may go
  Status unread;                 // of such a base nobody knows how old it is
  for (const Timeline& line : cluster.lines) {
    for (const Found& base : line.bases) {
      const Result<Header> read = header(cluster, line, Kind::kBase, base);
      if (read.ok() && read->unix_ms <= unix_ms) keep[line.id] = base.first;
      if (!read.ok() && unread.ok()) unread = read.status();
    }
  }
  if (keep.empty() && !unread.ok()) return unread;
  std::vector<std::string> names;
  const auto add = [&names](const Found& file) { names.push_back(file.name); };
  for (const Timeline& line : cluster.lines) {
    const bool has_successor = !keep.empty() && line.id < keep.rbegin()->first;
    const Result<int64_t> end = has_successor ? end_of(cluster, line) : 0;
    if (!end.ok()) return end.status();
    if (has_successor && *end <= unix_ms) {
      std::ranges::for_each(line.bases, add);
      std::ranges::for_each(line.pieces, add);
      names.insert(names.end(), line.superseded.begin(), line.superseded.end());
      continue;
    }
    const auto kept = keep.find(line.id);
    if (kept == keep.end()) continue;
    for (size_t i = 0; i + 1 < line.pieces.size(); ++i) {
      // It ends before the next one begins; of the last nobody knows.
      if (line.pieces[i + 1].first <= kept->second + 1) add(line.pieces[i]);
    }
    for (const Found& base : line.bases) {
      if (base.first < kept->second) add(base);
    }
  }
  return remove(names);
}

Status missing(Index last, const Reader& piece) {
  return Status(Code::kDataLoss, "a piece of the backup is missing: entries " + std::to_string(last.value() + 1) + " to " +
                                     std::to_string(piece.header().first.value() - 1) + ", before " + piece.name());
}

Status check_follows(const Header& before, const std::string& digest, const Reader& piece) {
  const Header& header = piece.header();
  if (header.first != before.last + 1) return missing(before.last, piece);
  if (header.previous == digest && header.before_term == before.last_term) return {};
  return damaged(piece.name(), "does not follow the one before it: one of them was exchanged");
}

Status check_base(const Header& base, Term term, const std::string& piece) {
  if (base.last_term == term) return {};
  return damaged(file_name(base), "is of another history than " + piece);
}

}  // namespace backup
