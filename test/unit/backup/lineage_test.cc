// Which sequences of timelines are rewinds, and when a URL with several clusters has one current cluster.
#include "backup/lineage.h"

#include <doctest/doctest.h>

namespace backup {
namespace {

constexpr int64_t kEpochS = 1'800'000'000;

// A timeline of cluster 5 in term 2, with one entry for each revision. Times are seconds after kEpochS.
Span timeline(int64_t start_s, int64_t end_s, int64_t first_revision, int64_t last_revision) {
  Span span;
  span.cluster_id = 5;
  span.id.term = base::Term(static_cast<uint64_t>(start_s));
  span.has_copy = true;
  span.start_ms = 1000 * (kEpochS + start_s);
  span.end_ms = 1000 * (kEpochS + end_s);
  span.first_revision = first_revision;
  span.last_revision = last_revision;
  span.first_index = base::Index(static_cast<uint64_t>(first_revision));
  span.last_index = base::Index(static_cast<uint64_t>(last_revision));
  span.first_term = span.last_term = base::Term(2);
  return span;
}

Span restored_at(int64_t second, Span span) {
  span.first_term = span.last_term = base::Term(static_cast<uint64_t>(kEpochS + second));
  return span;
}

Span restored_by_go(Span span) {
  span.first_index = base::Index(5);
  return span;
}

Span unrelated(Span span) {
  span.is_unrelated = true;
  return span;
}

Span dismissed(Span span) {
  span.is_dismissed = true;
  return span;
}

Span other_id(Span span) {
  span.cluster_id = 6;
  return span;
}

}  // namespace

TEST_CASE("lineage: a rewind lasts until a restore or a dismissal") {
  struct Row {
    const char* rule;
    std::vector<Span> spans;
    int64_t lost_revision;  // 0: no rewind
  };
  const Span old = timeline(0, 100, 1, 500), empty = timeline(200, 300, 1, 900);
  const Span successor = other_id(restored_at(110, timeline(120, 150, 9000, 9001))), returned = timeline(200, 300, 500, 600);
  for (const Row& row : std::vector<Row>{
           {"one timeline", {old}, 0},
           {"a gap", {old, timeline(200, 300, 600, 700)}, 0},
           {"a former writer finished a chunk late", {old, timeline(99, 300, 498, 700)}, 0},
           {"started empty, and has overtaken the old revision", {old, empty}, 500},
           {"overtook it before the timeline started", {old, unrelated(timeline(200, 300, 600, 700))}, 500},
           {"started empty under another id", {old, other_id(empty)}, 500},
           {"overtook it at once, under another id", {old, other_id(timeline(200, 300, 600, 700))}, 500},
           {"a neighbour that kept writing", {timeline(0, 250, 1, 500), other_id(empty)}, 0},
           {"nothing was lost", {timeline(0, 100, 1, 1), unrelated(empty)}, 0},
           {"a gap after the rewind", {old, empty, timeline(400, 500, 950, 960)}, 500},
           {"lost twice", {old, timeline(200, 300, 1, 3), timeline(400, 500, 1, 1)}, 500},
           {"restored without a bump", {old, restored_at(150, timeline(200, 300, 40, 50))}, 0},
           {"restored by Go's etcdutl", {old, restored_by_go(timeline(200, 300, 40, 50))}, 0},
           {"restored after the rewind", {old, empty, restored_at(350, timeline(400, 500, 500, 510))}, 0},
           {"volumes of a restored cluster rolled back",
            {restored_at(-50, old), restored_at(-49, timeline(200, 300, 40, 50))},
            500},
           {"dismissed", {dismissed(old), empty}, 0},
           {"old volumes after a restore", {old, successor, returned}, 9001},
           {"old volumes beside the restored cluster",
            {old, other_id(restored_at(110, timeline(120, 900, 9000, 9002))), returned},
            9002},
           {"old volumes after a gap in the restored cluster",
            {old, successor, other_id(restored_at(110, timeline(160, 170, 9005, 9006))), returned},
            9006},
           {"old volumes that were chosen", {dismissed(old), dismissed(successor), returned}, 0},
           {"a gap after a drill with another id",
            {old, other_id(restored_at(40, timeline(50, 60, 9000, 9001))), successor, returned},
            0},
           {"taken back from a drill", {old, restored_at(40, timeline(50, 110, 9000, 9001)), timeline(200, 300, 500, 600)}, 0},
       }) {
    const std::string rule = row.rule;
    CAPTURE(rule);
    const std::optional<Rewind> found = find_rewind(row.spans);
    CHECK((found ? found->lost.last_revision : 0) == row.lost_revision);
  }
}

TEST_CASE("lineage: only a cluster that was restored after the others had ended succeeds them") {
  const Span old = timeline(0, 100, 1, 500), next = other_id(timeline(200, 300, 1, 900));
  CHECK(has_one_successor(std::vector{old, restored_at(150, next)}));
  CHECK(has_one_successor(std::vector{dismissed(old), next}));
  CHECK_FALSE(has_one_successor(std::vector{old, next}));
  CHECK_FALSE(has_one_successor(std::vector{timeline(0, 250, 1, 500), restored_at(150, next)}));
}

TEST_CASE("lineage: a restored cluster whose clock was ahead does not succeed the one that was restored after it") {
  const Span earlier = restored_at(9000, timeline(9000, 9100, 1000, 1100));
  const Span later = other_id(restored_at(200, timeline(200, 300, 2100, 2200)));
  CHECK_FALSE(has_one_successor(std::vector{later, earlier}));
  CHECK(has_one_successor(std::vector{restored_at(0, timeline(0, 100, 1000, 1100)), later}));
}

}  // namespace backup
