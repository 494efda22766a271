// The seeds of a seeded scenario test. SEED, FROM, SEEDS and LOG work as in cluster_test.cc.
#pragma once

#include <cstdint>
#include <cstdlib>
#include <numeric>
#include <vector>

#include "base/log.h"

namespace sim {

// Also sets the log level.
inline std::vector<uint64_t> chosen_seeds(uint64_t usual_count) {
  const auto number = [](const char* name, uint64_t fallback) -> uint64_t {
    const char* text = std::getenv(name);
    return text != nullptr ? std::strtoull(text, nullptr, 10) : fallback;
  };
  const uint64_t only_seed = number("SEED", 0);
  base::log::set_level(only_seed != 0 && std::getenv("LOG") != nullptr ? base::log::Level::kInfo : base::log::Level::kPanic);
  if (only_seed != 0) return {only_seed};
  std::vector<uint64_t> seeds(number("SEEDS", usual_count));
  std::iota(seeds.begin(), seeds.end(), number("FROM", 1));
  return seeds;
}

}  // namespace sim
