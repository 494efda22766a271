// Chooses between the size or number of seeds for `make test` and that for `make test-full-size`.
#pragma once

#include <cstdint>
#include <cstdlib>

inline uint64_t sized(uint64_t small, uint64_t full) {
  const char* full_size = std::getenv("FULL_SIZE");
  return full_size != nullptr && *full_size != '\0' ? full : small;
}
