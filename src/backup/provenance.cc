#include "backup/provenance.h"

#include <algorithm>
#include <span>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/text/split.h"
#include "datadir/lineage.h"
#include "net/url.h"

namespace backup {
namespace {

using Numbers = std::vector<uint64_t>;

constexpr size_t kProvenanceLines = 5, kFirstLineNumbers = 3, kEndNumbers = 5;

// The last `count_max` of them.
std::string number_line(std::span<const uint64_t> numbers, size_t count_max = kProvenanceItemsMax) {
  std::string line;
  for (const uint64_t number : numbers.last(std::min(numbers.size(), count_max))) line += base::hex(number) + " ";
  return line + "\n";
}

std::string checksum_line(std::string_view lines) { return base::padded_hex(base::crc32c(lines)) + "\n"; }

Numbers parse_number_line(std::string_view line) {
  Numbers numbers;
  for (const std::string& word : base::split(line, ' ')) {
    if (const std::optional<uint64_t> number = base::parse_hex(word)) numbers.push_back(*number);
  }
  return numbers;
}

}  // namespace

uint64_t url_digest(std::string_view peer_url) { return datadir::digest_of_entry(peer_url); }

std::vector<uint64_t> founder_url_digests(const std::string& initial_cluster) {
  std::vector<uint64_t> digests;
  const base::Result<net::UrlsMap> founders = net::parse_urls_map(initial_cluster);
  if (!founders.ok()) return digests;
  for (const auto& [name, urls] : *founders) {
    for (const net::Url& url : urls) digests.push_back(url_digest(url.text));
  }
  return digests;
}

bool ClusterIdentity::has_any_url(std::span<const uint64_t> urls) const {
  return std::ranges::find_first_of(urls, member_urls) != urls.end() ||
         std::ranges::find_first_of(urls, founder_urls) != urls.end();
}

std::string to_text(const Provenance& provenance) {
  const ClusterIdentity& writer = provenance.writer;
  Numbers ends;
  for (const TimelineEnd& end : provenance.ends) {
    ends.insert(ends.end(), {end.cluster_id, end.id.term.value(), end.id.start.value(), end.index.value(),
                             static_cast<uint64_t>(end.unix_ms)});
  }
  const Numbers first{provenance.sequence, writer.incarnation, uint64_t{writer.is_restored}};
  const std::string lines = number_line(first) + number_line(writer.member_urls) + number_line(writer.founder_urls) +
                            number_line(provenance.incarnations) + number_line(ends, kProvenanceItemsMax * kEndNumbers);
  return lines + checksum_line(lines);
}

std::optional<Provenance> parse_provenance(std::string_view text) {
  const std::string_view body = text.substr(0, text.size() - std::min(text.size(), checksum_line("").size()));
  const std::vector<std::string> lines = base::split(body, '\n');
  if (text.substr(body.size()) != checksum_line(body) || lines.size() < kProvenanceLines) return std::nullopt;
  const Numbers first = parse_number_line(lines[0]), ends = parse_number_line(lines[4]);
  if (first.size() < kFirstLineNumbers) return std::nullopt;
  Provenance out;
  out.sequence = first[0];
  out.writer = {first[1], first[2] != 0, parse_number_line(lines[1]), parse_number_line(lines[2])};
  out.incarnations = parse_number_line(lines[3]);
  for (size_t i = 0; i + kEndNumbers <= ends.size(); i += kEndNumbers) {
    const TimelineId id{base::Term(ends[i + 1]), base::Index(ends[i + 2])};
    out.ends.push_back({ends[i], id, base::Index(ends[i + 3]), static_cast<int64_t>(ends[i + 4])});
  }
  return out;
}

}  // namespace backup
