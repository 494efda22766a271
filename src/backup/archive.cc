#include "backup/archive.h"

#include <algorithm>
#include <filesystem>
#include <map>

#include "backup/records.h"
#include "base/bytes.h"
#include "base/text/split.h"

namespace backup {
namespace {

using base::Code;
using base::Index;
using base::padded_hex;
using base::Result;
using base::Status;
using base::Term;

constexpr size_t kDigits = 16;
constexpr std::string_view kCopySuffix = ".base", kChunkSuffix = ".piece", kMergedSuffix = ".merged";
constexpr std::string_view kHeartbeatName = "heartbeat";
constexpr size_t kCachedProvenancesMax = 1024;

std::optional<uint64_t> parse_padded_hex(std::string_view text) {
  return text.size() == kDigits ? base::parse_hex(text) : std::nullopt;
}

// Parses the name of a full copy or chunk; nullopt for any other name.
std::optional<ArchiveFile> parse_file_name(std::string_view name, bool* is_copy) {
  const std::optional<uint64_t> first = parse_padded_hex(name.substr(0, kDigits));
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
  const std::optional<uint64_t> last = parse_padded_hex(name.substr(1, kDigits));
  const char level = name[level_at];
  if (!last || level < '1' || level > '9') return std::nullopt;
  out.last = Index(*last);
  out.level = static_cast<uint64_t>(level - '0');
  return out;
}

// Among overlapping chunks, keeps the one of the highest level.
void drop_superseded(Timeline& timeline) {
  std::ranges::sort(timeline.chunks, [](const ArchiveFile& a, const ArchiveFile& b) {
    return a.first != b.first ? a.first < b.first : a.level > b.level;
  });
  std::vector<ArchiveFile> remaining;
  Index covered;
  for (ArchiveFile& chunk : timeline.chunks) {
    if (chunk.first <= covered) {
      timeline.superseded.push_back(std::move(chunk));
      continue;
    }
    covered = std::max(covered, chunk.last);
    remaining.push_back(std::move(chunk));
  }
  timeline.chunks = std::move(remaining);
}

Status damage_error(const std::string& name, const std::string& detail) {
  return Status(Code::kDataLoss, "the backup file " + name + " " + detail);
}

Status check_name(const std::string& name, const Header& header) {
  if (!name.starts_with(padded_hex(header.cluster_id))) {
    return damage_error(name, "belongs to another cluster, " + base::hex(header.cluster_id));
  }
  return name == file_name(header) ? Status() : damage_error(name, "has been renamed from " + file_name(header));
}

}  // namespace

std::string timeline_text(const TimelineId& id) { return padded_hex(id.term.value()) + "-" + padded_hex(id.start.value()); }

std::optional<TimelineId> parse_timeline(std::string_view text) {
  if (text.size() != 2 * kDigits + 1 || text[kDigits] != '-') return std::nullopt;
  const std::optional<uint64_t> term = parse_padded_hex(text.substr(0, kDigits)),
                                start = parse_padded_hex(text.substr(kDigits + 1));
  if (!term || !start) return std::nullopt;
  return TimelineId{Term(*term), Index(*start)};
}

std::string file_name(uint64_t cluster_id, const TimelineId& timeline, std::string_view name) {
  return padded_hex(cluster_id) + "/" + timeline_text(timeline) + "/" + std::string(name);
}

std::string file_name(const Header& header) {
  std::string name = file_name(header.cluster_id, header.timeline, "");
  if (header.kind == Kind::kHeartbeat) return name += kHeartbeatName;
  name += padded_hex(header.first.value());
  if (header.kind == Kind::kCopy) return name += kCopySuffix;
  if (header.level == 0) return name += kChunkSuffix;
  return name + "-" + padded_hex(header.last.value()) + std::string(kMergedSuffix) + std::to_string(header.level);
}

size_t Timeline::chunk_after(Index index) const {
  const auto later = std::ranges::upper_bound(chunks, index + 1, {}, &ArchiveFile::first);
  return later == chunks.begin() ? 0 : static_cast<size_t>(later - chunks.begin()) - 1;
}

const Timeline* Cluster::find(const TimelineId& timeline) const {
  const auto found = std::ranges::find(timelines, timeline, &Timeline::id);
  return found == timelines.end() ? nullptr : &*found;
}

Result<std::unique_ptr<Archive>> Archive::open(const std::string& url, const std::string& key_file, const std::string& writer,
                                               const BucketBuffers& buffers) {
  Result<std::unique_ptr<ObjectStore>> store = open_object_store(url, writer, buffers);
  if (!store.ok()) return store.status();
  Result<Keys> keys = Keys::read(key_file);
  if (!keys.ok()) return keys.status();
  return std::make_unique<Archive>(std::move(*store), std::move(*keys), key_file);
}

void Archive::reload_keys() {
  std::error_code ignored;
  if (key_file_.empty() || std::filesystem::is_fifo(key_file_, ignored)) return;  // a pipe can be read only once
  Result<Keys> keys = Keys::read(key_file_);
  key_file_status_ = keys.status();
  if (keys.ok()) keys_ = std::move(*keys);
}

// --- listing ---

Result<std::vector<Cluster>> Archive::clusters(const Names& excluded) {
  Result<std::vector<StoredFile>> files = store_->list();
  if (!files.ok()) return files.status();
  std::map<uint64_t, std::map<TimelineId, Timeline>> found;
  for (StoredFile& file : *files) {
    const std::vector<std::string> parts = base::split(file.name, '/');
    if (parts.size() != 3 || excluded.contains(file.name)) continue;
    const std::optional<uint64_t> cluster = parse_padded_hex(parts[0]);
    const std::optional<TimelineId> id = parse_timeline(parts[1]);
    const bool is_heartbeat = parts[2] == kHeartbeatName, is_provenance = parts[2] == kProvenanceName;
    const bool is_marker = parts[2] == kUnrelatedMarker || parts[2] == kDismissedMarker;
    bool is_copy = false;
    std::optional<ArchiveFile> parsed =
        is_heartbeat || is_provenance || is_marker ? ArchiveFile() : parse_file_name(parts[2], &is_copy);
    if (!cluster || !id || !parsed) continue;
    parsed->name = std::move(file.name);
    parsed->size_bytes = file.size_bytes;
    parsed->version = std::move(file.version);
    Timeline& timeline = found[*cluster][*id];
    timeline.cluster_id = *cluster;
    timeline.id = *id;
    if (is_marker) {
      (parts[2] == kUnrelatedMarker ? timeline.is_unrelated : timeline.is_dismissed) = true;
    } else if (is_heartbeat || is_provenance) {
      (is_heartbeat ? timeline.heartbeat : timeline.provenance) = std::move(parsed);
    } else {
      (is_copy ? timeline.copies : timeline.chunks).push_back(std::move(*parsed));
    }
  }
  std::vector<Cluster> clusters;
  for (auto& [id, timelines] : found) {
    Cluster cluster{id, {}};
    for (auto& [timeline_id, timeline] : timelines) {
      if (timeline.copies.empty() && timeline.chunks.empty()) {
        if (timeline.heartbeat) cluster.emptied = std::move(timeline);
        continue;
      }
      cluster.emptied.reset();
      std::ranges::sort(timeline.copies, {}, &ArchiveFile::first);
      drop_superseded(timeline);
      cluster.timelines.push_back(std::move(timeline));
    }
    if (!cluster.timelines.empty()) clusters.push_back(std::move(cluster));
  }
  return clusters;
}

Result<Cluster> Archive::cluster(const std::string& id) {
  Result<std::vector<Cluster>> all = clusters();
  if (!all.ok()) return all.status();
  if (all->empty()) return Status(Code::kNotFound, "there is no backup at this URL");
  std::string ids;
  for (Cluster& cluster : *all) {
    if (id.empty() ? all->size() == 1 : base::parse_hex(id) == cluster.id) return std::move(cluster);
    ids += (ids.empty() ? "" : ", ") + base::hex(cluster.id);
  }
  if (!id.empty()) return Status(Code::kNotFound, "there is no backup of cluster " + id + " at this URL, only of " + ids);
  return Status(Code::kInvalidArgument,
                "there are backups of several clusters at this URL; choose one with --cluster-id: " + ids);
}

Result<Cluster> Archive::list_cluster(uint64_t id, const Names& excluded) {
  Result<std::vector<Cluster>> all = clusters(excluded);
  if (!all.ok()) return all.status();
  const auto found = std::ranges::find(*all, id, &Cluster::id);
  return found == all->end() ? Cluster{id, {}} : std::move(*found);
}

// --- files ---

Result<std::unique_ptr<Writer>> Archive::create(const Header& header, bool new_folder, uint64_t content_bytes) {
  VERIFY(key_file_.empty() || keys_.current().id != 0);  // a member with a key file never writes clear text
  Result<std::unique_ptr<Sink>> sink = store_->create(file_name(header), new_folder);
  if (!sink.ok()) return sink.status();
  if (content_bytes > 0) (*sink)->expect(content_bytes + content_bytes / 64);  // The headers of the blocks take far less.
  return std::make_unique<Writer>(std::move(*sink), header, keys_.current());
}

Result<std::string> Archive::finish_and_read_back(Writer& writer, const Header& header) {
  Result<std::string> digest = writer.finish();
  if (!digest.ok()) return digest;
  const std::string name = file_name(header);
  const Result<std::unique_ptr<Source>> stored = store_->open(name);
  if (Status same = stored.ok() ? writer.compare(**stored, name) : stored.status(); !same.ok()) return same;
  return digest;
}

Result<std::unique_ptr<Reader>> Archive::read(const std::string& name) {
  Result<std::unique_ptr<Source>> source = store_->open(name);
  if (!source.ok()) return source.status();
  Result<std::unique_ptr<Reader>> reader = Reader::open(std::move(*source), name, keys_);
  if (!reader.ok()) return reader;
  if (Status matches = check_name(name, (*reader)->header()); !matches.ok()) return matches;
  return reader;
}

Result<Header> Archive::verify(const std::string& name) {
  const Result<std::unique_ptr<Reader>> reader = read(name);
  if (Status verified = reader.ok() ? read_to_end(**reader) : reader.status(); !verified.ok()) return verified;
  return (*reader)->header();
}

Result<Header> Archive::header(const std::string& name) {
  const Result<std::unique_ptr<Reader>> reader = read(name);
  if (!reader.ok()) return reader.status();
  return (*reader)->header();
}

Result<Header> Archive::peek(const std::string& name, uint32_t* key_id) {
  Result<std::unique_ptr<Source>> source = store_->open(name);
  if (!source.ok()) return source.status();
  Result<Header> header = Reader::peek(std::move(*source), name, key_id);
  if (Status matches = header.ok() ? check_name(name, *header) : header.status(); !matches.ok()) return matches;
  return header;
}

Result<std::optional<Provenance>> Archive::provenance(const Timeline& timeline) {
  if (!timeline.provenance) return std::optional<Provenance>();
  const ArchiveFile& file = *timeline.provenance;
  const auto cached = provenances_.find(file.name);
  if (cached != provenances_.end() && cached->second.first == file.version) return cached->second.second;
  const Result<std::unique_ptr<Source>> source = store_->open(file.name);
  const Result<std::string> text = source.ok() ? (*source)->read(kProvenanceBytesMax) : source.status();
  if (text.status().code() == Code::kNotFound) return std::optional<Provenance>();
  if (!text.ok()) return text.status();
  if (provenances_.size() >= kCachedProvenancesMax) provenances_.clear();
  return (provenances_[file.name] = {file.version, parse_provenance(*text)}).second;
}

bool is_unreadable(const Status& status) {
  return status.code() == Code::kDataLoss || status.code() == Code::kFailedPrecondition;
}

// --- how files follow each other ---

Status missing_chunk_error(Index last, const Header& header) {
  return Status(Code::kDataLoss, "a log chunk of the backup is missing: entries " + std::to_string(last.value() + 1) + " to " +
                                     std::to_string(header.first.value() - 1) + ", before " + file_name(header));
}

Status check_follows(const Header& before, const std::string& digest, const Header& chunk) {
  if (chunk.first > before.last + 1) return missing_chunk_error(before.last, chunk);
  const bool is_linked = digest.empty() || chunk.previous == digest;
  if (chunk.first == before.last + 1 && is_linked && chunk.before_term == before.last_term) return {};
  return damage_error(file_name(chunk), "does not follow the previous chunk: one of them was replaced");
}

Status check_first_chunk(const Header& copy, const Header& chunk) {
  if (chunk.first > copy.last + 1) return missing_chunk_error(copy.last, chunk);
  if (chunk.first == copy.last + 1) return check_same_lineage(copy, chunk.before_term, file_name(chunk));
  return chunk.last == copy.last ? check_same_lineage(copy, chunk.last_term, file_name(chunk)) : Status();
}

Status check_same_lineage(const Header& copy, Term term, const std::string& chunk) {
  if (copy.last_term == term) return {};
  return damage_error(file_name(copy), "belongs to a different history than " + chunk);
}

}  // namespace backup
