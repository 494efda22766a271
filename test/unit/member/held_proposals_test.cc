#include "member/replication/held_proposals.h"

#include <doctest/doctest.h>

#include <string>

namespace member {
namespace {

constexpr size_t kHeldBytesMax = 64u << 20;

TEST_CASE("held proposals: released in order up to the first refusal; expired ones are dropped") {
  HeldProposals held(kHeldBytesMax);
  std::string proposed;
  bool has_leader = false, expired = false;
  const auto add = [&](char name, bool* is_expired) {
    held.add({1, [is_expired] { return is_expired == nullptr || !*is_expired; },
              [&proposed, &has_leader, name] {
                if (has_leader) proposed += name;
                return has_leader;
              }});
  };
  add('a', nullptr);
  add('b', &expired);
  add('c', nullptr);
  held.release();
  CHECK(proposed.empty());
  has_leader = expired = true;
  held.release();
  CHECK(proposed == "ac");
  CHECK(held.empty());
}

TEST_CASE("held proposals: proposals beyond a bound are dropped; expired ones free their space") {
  HeldProposals held(kHeldBytesMax);
  size_t proposed = 0;
  bool expired = false;
  const auto add = [&](size_t bytes) {
    held.add({bytes, [&expired] { return !expired; }, [&proposed] { return ++proposed > 0; }});
  };
  add(kHeldBytesMax);
  add(1);
  expired = true;
  held.drop_expired();
  CHECK(held.empty());
  expired = false;
  for (size_t i = 0; i < kHeldProposalsMax + 1; ++i) add(1);
  held.release();
  CHECK(proposed == kHeldProposalsMax);
}

TEST_CASE("held proposals: request ids are listed until they are proposed") {
  HeldProposals held(kHeldBytesMax);
  bool has_leader = false;
  const auto add = [&](uint64_t id) { held.add({1, [] { return true; }, [&has_leader] { return has_leader; }, id}); };
  add(7);
  add(9);
  CHECK(held.ids() == std::unordered_set<uint64_t>{7, 9});
  has_leader = true;
  held.release();
  CHECK(held.ids().empty());
}

}  // namespace
}  // namespace member
