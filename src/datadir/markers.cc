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

std::vector<std::string> words_of(const std::optional<std::string>& text) {
  return base::split(base::trimmed(text.value_or("")), ' ');
}

std::optional<discovery::Bootstrap> parse_first_start(std::string_view text) {
  FieldReader fields(text);
  discovery::Bootstrap out;
  out.self = NodeId(fields.hex("id"));
  out.cluster_id = fields.hex("clusterID");
  out.founders = fields.members("founders");
  out.existing = fields.members("existing");
  return fields.status().ok() && out.founders.empty() != out.existing.empty() ? std::optional(out) : std::nullopt;
}

std::optional<std::vector<uint64_t>> parse_replaced(const std::vector<std::string>& words, const std::string& backup_url) {
  if (words.empty() || words.front() != backup_url_digest(backup_url)) return std::nullopt;
  std::vector<uint64_t> ids;
  for (size_t i = 1; i < words.size(); ++i) {
    const std::optional<uint64_t> id = base::parse_hex(words[i]);
    if (!id) return std::nullopt;
    ids.push_back(*id);
  }
  return ids;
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
  const cluster::Paths beside{"member"};
  return name.starts_with(beside.next_member_id()) || name.starts_with(beside.seen_cluster()) ||
         name.find(kSetAsideInfix) != std::string_view::npos;
}

Marks Markers::read(const std::string& backup_url) const {
  Marks marks;
  const auto text_of = [&](const std::string& path) {
    Result<std::optional<std::string>> text = read_verdict(disk_, path);
    if (marks.error.ok()) marks.error = text.status();
    return text.ok() ? std::move(*text) : std::nullopt;
  };
  marks.store = {text_of(paths_.diverged()), text_of(paths_.differs()), text_of(paths_.copy()).has_value()};
  if (marks.store.divergence == "") marks.store.divergence = "the store is marked as diverged by " + paths_.diverged();
  if (const std::vector<std::string> words = words_of(text_of(paths_.lineage())); words.size() == 2) {
    marks.lineage_member = NodeId(base::parse_hex(words[0]).value_or(0));
    marks.lineage = parse_lineage(words[1]);
  }
  if (const std::optional<std::string> text = text_of(paths_.exclusion())) marks.exclusion = parse_exclusion(*text);
  marks.is_renamed = text_of(paths_.renamed()).has_value();
  marks.replaced_clusters = parse_replaced(words_of(text_of(paths_.replaces())), backup_url);
  // A member with data runs without the rest, so a bad block in one of them must not stop it.
  const Result<std::string> first_start = io::read_file(disk_, paths_.first_start(), kFirstStartBytesMax);
  if (first_start.ok()) marks.first_start = parse_first_start(*first_start);
  const Result<std::string> seen = io::read_file(disk_, paths_.seen_cluster(), kVerdictBytesMax);
  if (seen.ok()) marks.seen_addresses = parse_address_lines(*seen);
  marks.repairs = load_past_repairs(disk_, paths_.member);
  return marks;
}

// The log may be all that is left of a member, in a separate --wal-dir.
Status Markers::write(const std::string& path, const std::string& text) const {
  if (text.empty()) return remove_verdict(disk_, path);
  const Status created = io::make_dirs(disk_, io::parent(path));
  return created.ok() ? io::write_file_durably(disk_, path, text) : created;
}

Result<NodeId> Markers::next_member_id(base::Rng& rng) const {
  // Replacing an unreadable id is safe: it has never been used.
  const Result<std::string> text = io::read_file(disk_, paths_.next_member_id(), kVerdictBytesMax);
  const uint64_t saved = text.ok() ? base::parse_hex(*text).value_or(0) : 0;
  if (saved != 0) return NodeId(saved);
  const NodeId id(1 + rng.below(INT64_MAX));  // Raft reserves the highest ids and 0.
  if (Status written = write(paths_.next_member_id(), base::hex(id.value())); !written.ok()) return written;
  return id;
}

Status Markers::discard_next_member_id() const { return write(paths_.next_member_id(), ""); }

Status Markers::set_seen_addresses(const Addresses& addresses) const {
  return write(paths_.seen_cluster(), address_lines(addresses));
}

Status Markers::set_first_start(const discovery::Bootstrap& bootstrap) const {
  nlohmann::json out;
  out["id"] = base::hex(bootstrap.self.value());
  out["clusterID"] = base::hex(bootstrap.cluster_id);
  out["founders"] = member_array(bootstrap.founders);
  out["existing"] = member_array(bootstrap.existing);
  return write(paths_.first_start(), base::dump_json(out));
}

// A running member calls this, and must not create a directory that was deleted under it.
Status Markers::set_lineage(NodeId self, const Lineage& lineage) const {
  if (!lineage.is_known()) return remove_verdict(disk_, paths_.lineage());
  return io::write_file_durably(disk_, paths_.lineage(), base::hex(self.value()) + " " + to_text(lineage) + "\n");
}

Status Markers::set_exclusion(const std::optional<Exclusion>& exclusion) const {
  if (!exclusion) return write(paths_.exclusion(), "");
  std::string text = std::string(kExclusionNames[static_cast<size_t>(exclusion->kind)]) + "\n" + exclusion->reason + "\n";
  if (exclusion->kind == Exclusion::Kind::kRolledBack) text += base::hex(exclusion->acknowledged.value()) + "\n";
  return write(paths_.exclusion(), text + address_lines(exclusion->addresses));
}

Status Markers::set_renamed() const { return write(paths_.renamed(), "the cluster id has been replaced since the restore\n"); }

Status Markers::set_replaced_clusters(const ReplacedClusters& replaced) const {
  std::string text = backup_url_digest(replaced.backup_url);
  for (const uint64_t id : replaced.ids) text += " " + base::hex(id);
  return write(paths_.replaces(), text + "\n");
}

}  // namespace datadir
