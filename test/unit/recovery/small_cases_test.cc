// Enumerates the starts of three members in the model of small_world.h: all volumes, all orders, a partition and a restart.
#include <doctest/doctest.h>

#include <set>

#include "unit/recovery/small_world.h"

namespace small_world {
namespace {

#ifdef __OPTIMIZE__
constexpr size_t kStride = 1;
#else
constexpr size_t kStride = 37;  // The builds for editing and for the sanitizers take a sample.
#endif

// Two members have the first cluster's log, and the third has no other history.
bool has_sound_quorum(const Kinds& kinds, bool is_auto) {
  const auto is_sound = [](Kind kind) { return kind == Kind::kCurrent || kind == Kind::kStale || kind == Kind::kNoLineage; };
  const auto is_rival = [is_auto](Kind kind) {
    return kind == Kind::kForced || (is_auto && (kind == Kind::kOlderRestore || kind == Kind::kNewerRestore));
  };
  return std::ranges::count_if(kinds, is_sound) >= 2 && std::ranges::none_of(kinds, is_rival);
}

// Does what the waiting members ask for. At a choice, the history of `kept` stays.
void follow_remedies(World& world, size_t kept) {
  if (kept != kNobody) {
    for (const size_t i : kOrders[0]) {
      if (have_different_lineages(world.host(kept).local.own, world.host(i).local.own)) world.move_data_away(i);
    }
    world.settle();
  }
  constexpr int kStepsMax = 6;
  for (int step = 0; step < kStepsMax && world.serving() < kHosts; ++step) {
    const auto choice = std::ranges::find_if(kOrders[0], [&](size_t i) { return world.host(i).needs_choice && i != kept; });
    const size_t longest = std::ranges::max(
        kOrders[0], {}, [&](size_t i) { return std::pair(world.host(i).local.own.last_index, world.host(i).phase); });
    const auto asks_for_quorum = [&](size_t i) {
      return world.host(i).needs_quorum || world.host(i).phase == World::Phase::kRunning;
    };
    if (choice != kOrders[0].end()) {
      world.move_data_away(*choice);
      world.settle();
    } else if (world.serving() > 0 || std::ranges::none_of(kOrders[0], asks_for_quorum)) {
      return;
    } else if (world.host(longest).local.volume == VolumeState::kLog) {
      world.start_forced(longest);
    } else {
      world.install(longest, Kind::kNewerRestore);
      world.start(longest);
    }
  }
}

class Search {
 public:
  explicit Search(bool is_auto) : is_auto_(is_auto) {}

  void run(const Kinds& kinds) {
    needs_service_ = has_sound_quorum(kinds, is_auto_);
    std::string path = is_auto_ ? "auto" : "plain";
    for (const Kind kind : kinds) path += std::string(" ") + kKindNames[static_cast<size_t>(kind)];
    World world(kinds, is_auto_);
    for (size_t isolated = 0; isolated <= kNobody; ++isolated) {
      world.isolate(isolated);
      start_rest(world, 0, path + (isolated == kNobody ? "" : ", cut off " + std::to_string(isolated)), false);
    }
  }
  const std::vector<std::string>& failures() const { return failures_; }

 private:
  // `started` has one bit for each host.
  void start_rest(const World& world, unsigned started, const std::string& path, bool has_restarted) {
    if (!is_new(world, started + (has_restarted ? 8 : 0), path)) return;
    if (started == 7) return heal_and_restart(world, path, has_restarted);
    World together = world;
    for (const size_t i : kOrders[0]) {
      if ((started >> i & 1) != 0) continue;
      together.launch(i);
      World next = world;
      next.start(i);
      start_rest(next, started | 1u << i, path + ", start " + std::to_string(i), has_restarted);
    }
    if (started != 0) return;
    together.settle();
    start_rest(together, 7, path + ", start all", has_restarted);
  }

  void heal_and_restart(World world, const std::string& path, bool has_restarted) {
    world.isolate(kNobody);
    world.settle();
    if (!is_new(world, has_restarted ? 16 : 17, path)) return;
    if (needs_service_ && world.serving() < 2) failures_.push_back(path + ": a sound quorum does not serve");
    if (is_auto_ && is_new(world, 18, path)) check_remedies(world, path);
    if (has_restarted) return;
    World all_down = world;
    for (const size_t i : kOrders[0]) {
      all_down.stop(i);
      World next = world;
      next.stop(i);
      next.settle();
      start_rest(next, 7 & ~(1u << i), path + ", heal, stop " + std::to_string(i), true);
    }
    start_rest(all_down, 0, path + ", heal, stop all", true);
    // Whichever starts first, a restart does not change which history serves.
    for (const size_t first : is_auto_&& world.serving() < kHosts ? std::span(kOrders[0]) : std::span<const size_t>()) {
      World next = all_down;
      for (const size_t i : kOrders[2 * first]) next.start(i);
      const auto has_lost = [&](size_t i) { return world.serves(i) && !next.serves(i); };
      if (std::ranges::any_of(kOrders[0], has_lost))
        failures_.push_back(path + ": shut out after a restart of " + std::to_string(first));
    }
  }

  void check_remedies(const World& world, const std::string& path) {
    for (size_t kept = 0; kept <= kNobody && world.serving() < kHosts; ++kept) {
      if (kept != kNobody && !world.host(kept).local.is_excluded_as(datadir::Exclusion::Kind::kOtherLineage)) continue;
      World next = world;
      follow_remedies(next, kept);
      const bool has_kept = kept == kNobody || (world.host(kept).writes & ~next.host(kept).writes) == 0;
      if (next.serving() == kHosts && has_kept && next.violation().empty()) continue;
      failures_.push_back(path + ", keep " + std::to_string(kept) + ": the remedies fail; " + next.violation());
    }
  }

  bool is_new(const World& world, uint64_t stage, const std::string& path) {
    if (!world.violation().empty()) failures_.push_back(path + ": " + world.violation());
    std::vector<uint64_t> state = world.fingerprint();
    state.insert(state.end(), {stage, needs_service_});
    return world.violation().empty() && seen_.insert(std::move(state)).second;
  }

  const bool is_auto_;
  bool needs_service_ = false;
  std::set<std::vector<uint64_t>> seen_;
  std::vector<std::string> failures_;
};

TEST_CASE("small cases: one cluster serves, no only copy is replaced, and every remedy works") {
  constexpr size_t kShownMax = 20;
  for (const bool is_auto : {true, false}) {
    Search search(is_auto);
    for (size_t number = 0; number < kCombinations; number += kStride) search.run(combination(number));
    for (size_t i = 0; i < std::min(search.failures().size(), kShownMax); ++i) MESSAGE(search.failures()[i]);
    CHECK(search.failures().size() == 0);
  }
}

TEST_CASE("small cases: machines that are reverted one after another serve again") {
  for (const Order& order : kOrders) {
    World world({Kind::kCurrent, Kind::kCurrent, Kind::kCurrent}, true);
    for (const size_t i : kOrders[0]) world.start(i);
    world.set_pause_over(false);
    for (const size_t i : order) {
      world.install(i, Kind::kCurrent);
      world.start(i);
    }
    world.set_pause_over(true);
    world.settle();
    CHECK_MESSAGE(world.serving() == kHosts, "order ", order[0], order[1], order[2]);
    CHECK(world.violation() == "");
  }
}

}  // namespace
}  // namespace small_world
