// How the timelines at one URL descend from each other. A timeline starts in one of three ways:
//
//   it continues an earlier one   after a gap or damage; the cluster kept its data
//   it was restored               someone chose its state, so it replaces the earlier ones, also under a new cluster id
//   it rewinds an earlier one     the cluster lost data that the backup has, for example because all members restarted empty
//
// Volumes from before a restore also rewind the restored cluster's timeline, although they continue their own.
//
// A rewind lasts until the cluster is restored or an operator dismisses the lost data. Meanwhile the members report it, nothing
// is pruned, and a restore asks which timeline to use.
//
// The provenance of the timelines shows their order and which were restored. Times decide only where it is missing.
//
// Two markers record what the headers cannot show. `unrelated`: the writer found that the previous timeline was not part of its
// log, so it is a rewind even if clients had already raised the revision. `dismissed`: this timeline's data is not missed.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "backup/coverage.h"

namespace backup {

// The order in which timelines started. Those of earlier releases have no sequence: each follows the last timeline that had not
// seen it.
class StartOrder {
 public:
  using Start = std::pair<uint64_t, int64_t>;  // a sequence, and the time for timelines of the same one

  // `spans` outlives this.
  explicit StartOrder(std::span<const Span> spans);
  Start start_of(const Span& span) const;
  // False both ways for two that took the same sequence, whatever their clocks said.
  bool is_before(const Span& a, const Span& b) const;

 private:
  std::vector<const Provenance*> complete_;  // those that list all earlier timelines, newest first
};

// The other clusters that run beside a timeline at its URL. Their earlier data is not that timeline's to lose.
class Neighbours {
 public:
  // Keeps no reference to its arguments. `is_running` is asked about the timelines of other clusters.
  Neighbours(Span own, std::span<const Span> spans, const std::function<bool(const Span&)>& is_running);
  // Those that ever ran at the same time as the cluster of the last of `spans`. REQUIRES: `spans` is not empty.
  explicit Neighbours(std::span<const Span> spans);
  // True if `span` has the cluster id or a member address of a neighbour, and neither of the own cluster.
  bool have_written(const Span& span) const;

 private:
  Span own_;
  std::vector<Span> running_;
};

// The timelines of `clusters`, oldest first. Errors: those of `span_of`.
using SpanReader = std::function<base::Result<Span>(const Timeline&)>;
base::Result<std::vector<Span>> read_spans(std::span<const Cluster> clusters, const SpanReader& span_of);
// Blocking. Errors: the store's.
base::Result<std::vector<Span>> read_spans(Archive& archive, std::span<const Cluster> clusters);

// For a timeline that `writer` starts after `spans`, which are all at the URL.
Provenance next_provenance(const ClusterIdentity& writer, std::span<const Span> spans);

// True if `newer`, which follows `older`, lacks data of it although nobody restored it or dismissed that data.
bool loses_data(const Span& older, const Span& newer);

// The last of `spans` that descends from a restore which took the place of `older`, unless its data was dismissed; or null. A
// cluster that was restored while `older` still grew, as for a drill, has not taken its place.
const Span* find_replacement(const Span& older, std::span<const Span> spans);
// The same among all timelines at the URL. Blocking. Errors: the store's.
base::Result<std::optional<Span>> find_replacement(Archive& archive, const Span& older);

struct Rewind {
  Span lost;                   // the timeline with the data
  Span start_over;             // the timeline that began without it
  bool is_url_shared = false;  // the URL has several clusters, so the remedies must name theirs
};
// The rewind that the last of `spans` descends from; of several, the one that lost the highest revision.
std::optional<Rewind> find_rewind(std::span<const Span> spans);
// The same for the newest timeline of a cluster. Blocking. Errors: the store's.
base::Result<std::optional<Rewind>> find_rewind(Archive& archive, uint64_t cluster_id);
// Names the lost timeline and both remedies.
std::string rewind_text(const Rewind& rewind);
// Ends the rewinds of a cluster by dismissing the timelines before them, which it returns. Blocking. Errors: the store's.
base::Result<std::vector<Span>> dismiss_lost_timelines(Archive& archive, uint64_t cluster_id);

// True if the last of `spans` is the only candidate for "the cluster at this URL": all other clusters preceded it, and it was
// restored in their place, or their data was dismissed.
bool has_one_successor(std::span<const Span> spans);
// A drill and a cluster that has moved to other addresses leave the same files, so a restore takes neither unless it is named.
// The error lists the choices. REQUIRES: `spans` has a timeline of the cluster.
base::Status check_not_drill(std::span<const Span> spans, uint64_t cluster_id);
// As Archive::cluster(), but without an `id` it also gives that successor. Blocking.
base::Result<Cluster> current_cluster(Archive& archive, const std::string& id);

}  // namespace backup
