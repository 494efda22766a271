// Which sequences of timelines are rewinds, and when a URL with several clusters has one current cluster.
#include "backup/ancestry.h"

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

// Appends a timeline of the cluster with the id `id`, which has the one member `url`. Cluster 5 is the only one not restored.
void start_at(const char* url, uint64_t id, Span span, std::vector<Span>& spans) {
  span.cluster_id = id;
  span.provenance = next_provenance({id, id != 5, {url_digest(url)}, {url_digest(url), url_digest("original")}}, spans);
  spans.push_back(std::move(span));
}

}  // namespace

TEST_CASE("lineage: whatever the clocks say, a member is not restored from a drill") {
  for (const int64_t clock : {-9000, 0, 9000}) {
    CAPTURE(clock);
    std::vector<Span> original;
    start_at("original", 5, timeline(0, 100, 1, 500), original);
    const Span restored = restored_at(110 + clock, timeline(120 + clock, 150 + clock, 40, 50));

    std::vector<Span> replaced = original;
    start_at("original", 6, restored, replaced);
    CHECK(has_one_successor(replaced));
    CHECK_FALSE(find_rewind(replaced));
    std::vector<Span> outlived = replaced;
    outlived[0].end_ms += 1;
    CHECK_FALSE(has_one_successor(outlived));
    start_at("original", 5, timeline(200, 300, 500, 600), replaced);  // on its old volumes
    CHECK(find_rewind(replaced).value_or(Rewind()).lost.cluster_id == 6);

    std::vector<Span> drills = original;
    for (const uint64_t id : {6u, 7u}) {
      start_at("elsewhere", id, restored, drills);
      CHECK_FALSE(check_not_drill(drills, id).ok());
      CHECK(has_one_successor(drills));
    }
    start_at("original", 8, restored_at(200, timeline(200, 300, 30, 35)), drills);
    for (const uint64_t id : {5u, 8u}) CHECK(check_not_drill(drills, id).ok());
    CHECK(has_one_successor(drills));
  }
}

TEST_CASE("lineage: a cluster at other addresses may be a drill, however long after the original it began") {
  std::vector<Span> spans = {other_id(timeline(0, 50, 1, 100))};  // of an earlier release
  start_at("original", 5, timeline(60, 100, 1, 500), spans);
  spans.back().stopped = true;
  start_at("elsewhere", 7, restored_at(9000, timeline(9000, 9100, 600, 700)), spans);
  const std::string refusal(check_not_drill(spans, 7).text());
  for (const char* part : {"--cluster-id", "\n  5: from", "\n  7: from"}) CHECK(refusal.find(part) != std::string::npos);
  spans[1].is_dismissed = true;
  CHECK(check_not_drill(spans, 7).ok());
}

TEST_CASE("lineage: an empty cluster does not rewind the earlier timelines of a running neighbour") {
  // Cluster 5 has run at "first". Then an empty one starts at `own_url`, while another one runs.
  const auto is_rewound = [](uint64_t running_id, const char* running_url, const char* own_url) {
    std::vector<Span> spans;
    const auto start = [&spans](uint64_t id, const char* url, Span span) {
      span.cluster_id = id;
      span.provenance = next_provenance({id, id == 6, {url_digest(url)}, {url_digest(url)}}, spans);
      spans.push_back(std::move(span));
    };
    start(5, "first", timeline(0, 100, 1, 500));
    start(running_id, running_url, timeline(110, 150, 500, 600));
    start(7, own_url, timeline(200, 300, 1, 5));
    spans[1].end_ms = spans[2].end_ms;
    return find_rewind(spans).has_value();
  };
  CHECK_FALSE(is_rewound(5, "moved", "second"));
  CHECK_FALSE(is_rewound(6, "first", "second"));
  CHECK(is_rewound(6, "drill", "first"));
  CHECK(is_rewound(6, "drill", "second"));
  CHECK(is_rewound(6, "first", "first"));  // such as localhost on two machines
}

TEST_CASE("lineage: clusters that have run side by side lose only their own data") {
  for (const uint64_t emptied : {5u, 6u}) {
    for (const bool is_other_dismissed : {false, true}) {
      std::vector<Span> spans{timeline(0, 100, 1, 50), timeline(50, 110, 1, 70), timeline(200, 300, 1, 5)};
      spans[1].cluster_id = 6;
      spans[2].cluster_id = emptied;
      spans[emptied == 5 ? 1 : 0].is_dismissed = is_other_dismissed;
      CHECK(find_rewind(spans).value_or(Rewind()).lost.cluster_id == emptied);
    }
  }
}

TEST_CASE("lineage: pruning does not turn a stopped neighbour's data into lost data") {
  std::vector<Span> spans;
  for (Span span : {timeline(0, 40, 1, 50), timeline(50, 90, 1, 70), timeline(200, 300, 50, 60)}) {
    if (spans.size() == 1) span.cluster_id = 6;
    const uint64_t id = span.cluster_id;
    span.provenance = next_provenance({id, false, {id}, {id}}, spans);
    spans.push_back(std::move(span));
  }
  spans[0].end_ms = spans[1].end_ms;
  CHECK_FALSE(find_rewind(spans));
  CHECK_FALSE(find_rewind(std::span(spans).subspan(1)));
  // The folder of an earlier cluster at the same addresses is never pruned.
  spans[0].cluster_id = 4;
  spans[0].end_ms = spans[0].start_ms;
  spans[0].is_dismissed = true;
  CHECK_FALSE(find_rewind(spans));
}

TEST_CASE("lineage: timelines of an earlier release keep their place among ours") {
  std::vector<Span> started;
  for (const uint64_t id : {8u, 7u, 6u, 5u}) {
    start_at("url", id, timeline(static_cast<int64_t>(started.size()) * 100, 400, 1, 500), started);
    if (id % 2 == 0) started.back().provenance.reset();
  }
  std::vector<Cluster> clusters(started.size());
  for (size_t i = 0; i < clusters.size(); ++i) clusters[i].timelines.emplace_back().cluster_id = 5 + i;
  const auto spans = read_spans(clusters, [&started](const Timeline& listed) -> base::Result<Span> {
    return *std::ranges::find(started, listed.cluster_id, &Span::cluster_id);
  });
  REQUIRE(spans.ok());
  CHECK(std::ranges::equal(*spans, started, {}, &Span::cluster_id, &Span::cluster_id));
}

TEST_CASE("lineage: a restore replaces a timeline of an earlier release whose clock was ahead") {
  std::vector<Span> spans = {timeline(9000, 9100, 1, 500)};
  start_at("url", 6, restored_by_go(timeline(200, 300, 400, 450)), spans);
  CHECK(find_replacement(spans[0], spans) == &spans[1]);
}

TEST_CASE("lineage: the clocks do not order two timelines that had not seen each other") {
  std::vector<Span> first, second;
  start_at("url", 6, timeline(0, 100, 1, 500), first);
  start_at("url", 7, timeline(200, 300, 1, 500), second);
  first.push_back(second[0]);
  CHECK_FALSE(StartOrder(first).is_before(first[0], first[1]));
  CHECK_FALSE(StartOrder(first).is_before(first[1], first[0]));
}

TEST_CASE("lineage: a provenance survives encoding, and a damaged one is none") {
  std::vector<Span> spans;
  for (const uint64_t id : {5u, 6u, 7u}) start_at("url", id, timeline(0, 100, 1, 500), spans);
  const std::string text = to_text(*spans.back().provenance);
  CHECK(parse_provenance(text) == spans.back().provenance);
  for (size_t i = 0; i < text.size(); ++i) {
    std::string damaged = text;
    damaged[i] ^= 1;
    CHECK_FALSE(parse_provenance(damaged));
    CHECK_FALSE(parse_provenance(text.substr(0, i)));
  }
}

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
