// The provenance file of a timeline: the cluster that started it, and the timelines that existed then. ancestry.h uses it to
// order the clusters at one backup URL without comparing their clocks. Timelines of earlier releases have none. Pure.
//
//   SEQUENCE INCARNATION RESTORED              hexadecimal numbers, and a CRC-32C of all before the last line
//   MEMBER-URL ...
//   FOUNDER-URL ...
//   INCARNATION ...                            the known ones
//   CLUSTER TERM START LAST-INDEX END-MS ...   the ends of the timelines
//   CRC
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "backup/sealed_file.h"

namespace backup {

// Up to release 4, a restore set the term to the time in seconds. Their clusters and backups are recognized by it.
inline constexpr base::Term kRestoredTermMin{1'000'000'000};

inline constexpr size_t kProvenanceItemsMax = 256;  // of each list; the oldest are left out
inline constexpr size_t kProvenanceBytesMax = 64u << 10;

struct ClusterIdentity {
  uint64_t incarnation = 0;  // the last id in the chain of its lineage (datadir/lineage.h); 0: unknown
  bool is_restored = false;  // or forced: an operator chose its first state
  // url_digest() of the peer URLs of its members, and of those in --initial-cluster.
  std::vector<uint64_t> member_urls = {}, founder_urls = {};

  bool has_any_url(std::span<const uint64_t> urls) const;
  friend bool operator==(const ClusterIdentity&, const ClusterIdentity&) = default;
};

struct TimelineEnd {
  uint64_t cluster_id = 0;
  TimelineId id;
  base::Index index;
  int64_t unix_ms = 0;  // by the clock of that timeline's writer

  friend bool operator==(const TimelineEnd&, const TimelineEnd&) = default;
};

struct Provenance {
  ClusterIdentity writer;
  uint64_t sequence = 0;  // above that of all timelines at the URL
  // All that had written to the URL, even if their timelines were pruned, and the writer's.
  std::vector<uint64_t> incarnations = {};
  std::vector<TimelineEnd> ends = {};

  friend bool operator==(const Provenance&, const Provenance&) = default;
};

// The file is not encrypted, so it holds no addresses.
uint64_t url_digest(std::string_view peer_url);
// Of all URLs in a value of --initial-cluster; none if it is malformed.
std::vector<uint64_t> founder_url_digests(const std::string& initial_cluster);

std::string to_text(const Provenance& provenance);
// nullopt if it is damaged.
std::optional<Provenance> parse_provenance(std::string_view text);

}  // namespace backup
