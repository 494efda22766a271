#include "datadir/markers.h"

#include <absl/strings/str_join.h>

#include <algorithm>
#include <array>

#include "base/bytes.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "datadir/field_reader.h"
#include "datadir/repair/set_aside.h"
#include "datadir/verdict.h"

namespace datadir {
namespace {

using base::NodeId;
using base::Result;
using base::Status;

constexpr std::string_view kIdFile = "next-member-id", kLineageFile = "LINEAGE", kRenamedFile = "RENAMED",
                           kReplacesFile = "REPLACES";
constexpr size_t kFirstStartBytesMax = 1 << 20;
// The first line of member/EXCLUDED, by Exclusion::Kind. The reason follows, and then the index or the addresses.
constexpr std::array<std::string_view, 4> kExclusionNames = {"copy", "rolled-back", "removed", "superseded"};

std::string backup_url_digest(std::string_view url) {
  return base::hex(digest_of_entry(url.substr(0, url.find_last_not_of('/') + 1)));
}

std::string address_lines(const Addresses& addresses) {
  std::string lines;
  for (const std::vector<std::string>& urls : addresses) lines += absl::StrJoin(urls, " ") + "\n";
  return lines;
}

// Skips other lines.
Addresses parse_address_lines(std::string_view text) {
  Addresses addresses;
  for (const std::string& line : base::split(text, '\n')) {
    const Result<net::Urls> urls = net::parse_urls(base::split(base::trimmed(line), ' '));
    if (urls.ok() && !urls->empty()) addresses.push_back(net::texts(*urls));
  }
  return addresses;
}

}  // namespace

Exclusion parse_exclusion(std::string_view text) {
  const std::vector<std::string> lines = base::split(text, '\n');
  const auto name = lines.size() < 2 ? kExclusionNames.end() : std::ranges::find(kExclusionNames, base::trimmed(lines[0]));
  if (name == kExclusionNames.end()) return Exclusion{.reason = "an earlier start has excluded this log"};
  Exclusion out{static_cast<Exclusion::Kind>(name - kExclusionNames.begin()), std::string(base::trimmed(lines[1]))};
  if (lines.size() > 2) out.acknowledged = base::Index(base::parse_hex(base::trimmed(lines[2])).value_or(0));
  out.addresses = parse_address_lines(text);
  return out;
}

bool Markers::is_own_file(std::string_view name) {
  return name.starts_with(kIdFile) || name.starts_with(kSeenClusterFile) || name.find(kSetAsideInfix) != std::string_view::npos;
}

std::vector<std::string> Markers::read_words(const std::string& path) const {
  return base::split(base::trimmed(read_verdict(disk_, path).value_or("")), ' ');
}

// The log may be all that is left of a member, in a separate --wal-dir.
Status Markers::write(const std::string& path, const std::string& text) const {
  if (text.empty()) return remove_verdict(disk_, path);
  const Status created = io::make_dirs(disk_, io::parent(path));
  return created.ok() ? io::write_file_durably(disk_, path, text) : created;
}

Result<NodeId> Markers::next_member_id(base::Rng& rng) const {
  // Replacing an unreadable id is safe: it has never been used.
  const uint64_t saved = base::parse_hex(read_verdict(disk_, beside_member(kIdFile)).value_or("")).value_or(0);
  if (saved != 0) return NodeId(saved);
  const NodeId id(1 + rng.below(INT64_MAX));  // Raft reserves the highest ids and 0.
  if (Status written = write(beside_member(kIdFile), base::hex(id.value())); !written.ok()) return written;
  return id;
}

Status Markers::discard_next_member_id() const { return write(beside_member(kIdFile), ""); }

Addresses Markers::seen_addresses() const {
  return parse_address_lines(read_verdict(disk_, beside_member(kSeenClusterFile)).value_or(""));
}

Status Markers::set_seen_addresses(const Addresses& addresses) const {
  return write(beside_member(kSeenClusterFile), address_lines(addresses));
}

Result<discovery::Bootstrap> Markers::first_start() const {
  const Result<std::string> text = io::read_file(disk_, in_member(kFirstStartFile), kFirstStartBytesMax);
  if (!text.ok()) return text.status();
  FieldReader fields(*text);
  discovery::Bootstrap out;
  out.self = NodeId(fields.hex("id"));
  out.cluster_id = fields.hex("clusterID");
  out.founders = fields.members("founders");
  out.existing = fields.members("existing");
  if (out.founders.empty() == out.existing.empty()) fields.reject("founders");
  if (!fields.status().ok()) return fields.status();
  return out;
}

Status Markers::set_first_start(const discovery::Bootstrap& bootstrap) const {
  nlohmann::json out;
  out["id"] = base::hex(bootstrap.self.value());
  out["clusterID"] = base::hex(bootstrap.cluster_id);
  out["founders"] = member_array(bootstrap.founders);
  out["existing"] = member_array(bootstrap.existing);
  return write(in_member(kFirstStartFile), base::dump_json(out));
}

Lineage Markers::lineage(NodeId self) const {
  const Result<Lineage> read = read_lineage(self);
  return read.ok() ? *read : Lineage();
}

Result<Lineage> Markers::read_lineage(NodeId self) const {
  const Result<std::string> text = io::read_file(disk_, in_member(kLineageFile), kVerdictBytesMax);
  if (text.status().cause() == base::Cause::kIoError) return text.status();
  const std::vector<std::string> words = base::split(base::trimmed(text.ok() ? *text : std::string_view()), ' ');
  if (words.size() != 2 || (self != base::kNoNode && words[0] != base::hex(self.value()))) return Lineage();
  return parse_lineage(words[1]);
}

// A running member calls this, and must not create a directory that was deleted under it.
Status Markers::set_lineage(NodeId self, const Lineage& lineage) const {
  if (!lineage.is_known()) return remove_verdict(disk_, in_member(kLineageFile));
  return io::write_file_durably(disk_, in_member(kLineageFile), base::hex(self.value()) + " " + to_text(lineage) + "\n");
}

std::optional<Exclusion> Markers::exclusion() const {
  const std::optional<std::string> text = read_verdict(disk_, in_member(kExclusionFile));
  return text ? std::optional(parse_exclusion(*text)) : std::nullopt;
}

Status Markers::set_exclusion(const std::optional<Exclusion>& exclusion) const {
  if (!exclusion) return write(in_member(kExclusionFile), "");
  std::string text = std::string(kExclusionNames[static_cast<size_t>(exclusion->kind)]) + "\n" + exclusion->reason + "\n";
  if (exclusion->kind == Exclusion::Kind::kRolledBack) text += base::hex(exclusion->acknowledged.value()) + "\n";
  return write(in_member(kExclusionFile), text + address_lines(exclusion->addresses));
}

Status Markers::check_readable() const {
  constexpr std::array<std::string_view, 7> kNames = {kLineageFile,     kExclusionFile,  kRenamedFile, kReplacesFile,
                                                      "store/DIVERGED", "store/DIFFERS", "store/COPY"};
  for (const std::string_view name : kNames) {
    Status read = disk_.stat(in_member(name)).status();
    if (read.ok()) read = io::read_file(disk_, in_member(name), kVerdictBytesMax).status();
    if (read.cause() == base::Cause::kIoError) return read;
  }
  return {};
}

bool Markers::is_renamed() const { return read_verdict(disk_, in_member(kRenamedFile)).has_value(); }

Status Markers::set_renamed() const {
  return write(in_member(kRenamedFile), "the cluster id has been replaced since the restore\n");
}

std::optional<std::vector<uint64_t>> Markers::replaced_clusters(const std::string& backup_url) const {
  const std::vector<std::string> words = read_words(in_member(kReplacesFile));
  if (words.empty() || words.front() != backup_url_digest(backup_url)) return std::nullopt;
  std::vector<uint64_t> ids;
  for (size_t i = 1; i < words.size(); ++i) {
    const std::optional<uint64_t> id = base::parse_hex(words[i]);
    if (!id) return std::nullopt;
    ids.push_back(*id);
  }
  return ids;
}

Status Markers::set_replaced_clusters(const ReplacedClusters& replaced) const {
  std::string text = backup_url_digest(replaced.backup_url);
  for (const uint64_t id : replaced.ids) text += " " + base::hex(id);
  return write(in_member(kReplacesFile), text + "\n");
}

}  // namespace datadir
