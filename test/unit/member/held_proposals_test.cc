#include "member/replication/held_proposals.h"

#include <doctest/doctest.h>

#include <string>

namespace member {
namespace {

TEST_CASE("held proposals: released in order up to the first refusal; expired ones are dropped") {
  HeldProposals held;
  std::string proposed;
  bool led = false, late = false;
  const auto add = [&](char name, bool* gone) {
    held.add({1, [gone] { return gone == nullptr || !*gone; },
              [&proposed, &led, name] {
                if (led) proposed += name;
                return led;
              }});
  };
  add('a', nullptr);
  add('b', &late);
  add('c', nullptr);
  held.release();
  CHECK(proposed.empty());
  led = late = true;
  held.release();
  CHECK(proposed == "ac");
  CHECK(held.empty());
}

TEST_CASE("held proposals: proposals beyond a bound are dropped; expired ones free their space") {
  HeldProposals held;
  size_t proposed = 0;
  bool late = false;
  const auto add = [&](size_t bytes) { held.add({bytes, [&late] { return !late; }, [&proposed] { return ++proposed > 0; }}); };
  add(kHeldBytesMax);
  add(1);
  late = true;
  held.drop_late();
  CHECK(held.empty());
  late = false;
  for (size_t i = 0; i < kHeldProposalsMax + 1; ++i) add(1);
  held.release();
  CHECK(proposed == kHeldProposalsMax);
}

TEST_CASE("held proposals: request ids are listed until they are proposed") {
  HeldProposals held;
  bool led = false;
  const auto add = [&](uint64_t id) { held.add({1, [] { return true; }, [&led] { return led; }, id}); };
  add(7);
  add(9);
  CHECK(held.ids() == std::unordered_set<uint64_t>{7, 9});
  led = true;
  held.release();
  CHECK(held.ids().empty());
}

}  // namespace
}  // namespace member
