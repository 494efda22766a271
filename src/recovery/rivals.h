// Compares the histories of two members by their reports. Histories are equal or different, never earlier or later. Starting
// and running members use the same rules. Pure.
#pragma once

#include <string>

#include "recovery/protocol.h"

namespace recovery {

// Symmetric. False if either has no log that could run.
bool have_different_lineages(const Report& a, const Report& b);

// Whether `contact` holds a different history, and is configured as a member of the same cluster. `is_served`: the history of
// `own` has a leader.
bool is_rival(const Report& own, bool is_served, const Contact& contact);

// Two rivals have started while they could not reach each other, and both serve. Exactly one stops: the one that counts on the
// other's address, else the smaller one, else the one with the higher name.
bool gives_way(const Report& own, const Contact& rival);

// The rule for a running member: it starts over, and then waits.
bool must_stop(const Report& own, bool is_served, const Contact& contact);

// Both histories, each with its members, revision and origin.
std::string describe_rivals(const Report& own, const Contact& rival);

}  // namespace recovery
