#include "storage/slices.h"

#include <utility>

namespace storage {
namespace {

constexpr int kPrefixBits = 8 * static_cast<int>(Slices::kPrefixBytes);

}  // namespace

Slices::Slices(const Engine& engine, uint64_t bytes_max) : engine_(engine), bytes_max_(bytes_max) {}

std::string Slices::to_key(Number number) {
  // Above every key of the store: no bucket has the byte 0xff.
  if (number >> kPrefixBits != 0) return std::string(kPrefixBytes + 1, '\xff');
  std::string key(kPrefixBytes, '\0');
  for (size_t i = kPrefixBytes; i-- > 0; number >>= 8) key[i] = static_cast<char>(number & 0xff);
  return key;
}

std::optional<Slices::Range> Slices::next() {
  constexpr Number kEnd = Number{1} << kPrefixBits;
  const auto bytes_in = [this](Number begin, Number limit) { return engine_.range_bytes(to_key(begin), to_key(limit)); };
  if (covered_to_ == kEnd || bytes_in(covered_to_, kEnd) == 0) return std::nullopt;
  Number limit = covered_to_;
  for (Number too_far = kEnd + 1; too_far - limit > 1;) {
    const Number middle = limit + (too_far - limit) / 2;
    (bytes_in(covered_to_, middle) <= bytes_max_ ? limit : too_far) = middle;
  }
  if (limit < kEnd && bytes_in(covered_to_, limit) == 0) ++limit;  // The next rows cannot be told apart.
  // Sizes are counted in whole blocks, so a rest without bytes may have rows.
  if (limit < kEnd && bytes_in(limit, kEnd) == 0) limit = kEnd;
  return Range{to_key(std::exchange(covered_to_, limit)), to_key(limit)};
}

}  // namespace storage
