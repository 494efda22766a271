// Prints seeded cases of unit/recovery/small_world.h for small_cases_test.py: the three volumes, and after each start the host
// and those that serve then, as in "stale empty current 2: 0:02 1:012".
// usage: small_cases_client auto|plain SEED COUNT
#include <cstdlib>
#include <iostream>

#include "base/rng.h"
#include "unit/recovery/small_world.h"

int main(int argc, char** argv) {
  if (argc != 4) return 2;
  base::Rng rng(std::strtoull(argv[2], nullptr, 10));
  for (uint64_t left = std::strtoull(argv[3], nullptr, 10); left > 0; --left) {
    const small_world::Kinds kinds = small_world::combination(rng.below(small_world::kCombinations));
    small_world::World world(kinds, std::string_view(argv[1]) == "auto");
    for (const small_world::Kind kind : kinds) std::cout << small_world::kKindNames[static_cast<size_t>(kind)] << " ";
    for (const size_t started : small_world::kOrders[rng.below(small_world::kOrders.size())]) {
      world.start(started);
      std::cout << started << ":";
      for (size_t i = 0; i < small_world::kHosts; ++i) std::cout << (world.serves(i) ? std::to_string(i) : "");
      std::cout << " ";
    }
    std::cout << "\n";
  }
}
