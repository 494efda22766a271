#include "base/crc32c.h"

#include <sys/auxv.h>

#include <array>

#include "base/bytes.h"

namespace base {
namespace {

using Table = std::array<std::array<uint32_t, 256>, 8>;

constexpr uint32_t kPolynomial = 0x82f63b78;  // reflected

constexpr Table make_table() {
  Table table{};
  for (uint32_t i = 0; i < 256; ++i) {
    uint32_t crc = i;
    for (int bit = 0; bit < 8; ++bit) crc = crc >> 1 ^ ((crc & 1) != 0 ? kPolynomial : 0);
    table[0][i] = crc;
  }
  for (uint32_t i = 0; i < 256; ++i) {
    for (size_t k = 1; k < 8; ++k) table[k][i] = table[k - 1][i] >> 8 ^ table[0][table[k - 1][i] & 255];
  }
  return table;
}
constexpr Table kTable = make_table();

// A checksum is a polynomial modulo kPolynomial, its highest bit the factor of x^0. Bytes behind multiply it by x^8 each.
constexpr uint32_t kOne = 1u << 31, kX = 1u << 30;

constexpr uint32_t multiply(uint32_t a, uint32_t b) {
  uint32_t product = 0;
  for (; a != 0; a <<= 1) {
    product ^= b * (a >> 31);  // without a branch, which cannot be predicted
    b = b >> 1 ^ kPolynomial * (b & 1);
  }
  return product;
}

// x^8, x^16, x^32, ...: what 1, 2, 4, ... bytes multiply by.
constexpr std::array<uint32_t, 64> make_powers() {
  std::array<uint32_t, 64> powers{};
  uint32_t power = kX;
  for (int i = 0; i < 3; ++i) power = multiply(power, power);
  for (uint32_t& each : powers) {
    each = power;
    power = multiply(power, power);
  }
  return powers;
}
constexpr std::array<uint32_t, 64> kPowers = make_powers();

// The processor's instructions: eight bytes more, one more.
#if defined(__x86_64__)
#define CRC_HARDWARE __attribute__((target("sse4.2")))
CRC_HARDWARE inline uint64_t add_eight(uint64_t state, uint64_t bytes) { return __builtin_ia32_crc32di(state, bytes); }
CRC_HARDWARE inline uint32_t add_one(uint32_t state, uint8_t byte) { return __builtin_ia32_crc32qi(state, byte); }
bool has_hardware() { return __builtin_cpu_supports("sse4.2"); }
#elif defined(__aarch64__)
#define CRC_HARDWARE __attribute__((target("+crc")))
CRC_HARDWARE inline uint64_t add_eight(uint64_t state, uint64_t bytes) {
  return __builtin_aarch64_crc32cx(static_cast<uint32_t>(state), bytes);
}
CRC_HARDWARE inline uint32_t add_one(uint32_t state, uint8_t byte) { return __builtin_aarch64_crc32cb(state, byte); }
bool has_hardware() { return (::getauxval(AT_HWCAP) & HWCAP_CRC32) != 0; }
#endif

#ifdef CRC_HARDWARE
// The instruction takes three cycles, and one can begin in each: so three pieces are summed up at once, then joined.
constexpr size_t kPieceBytes = 680;  // twice three of them are just below the least size of a full block of LevelDB's

// By byte of a checksum: what it is with kPieceBytes zeros behind it.
constexpr std::array<std::array<uint32_t, 256>, 4> make_shifts() {
  uint32_t power = kOne;
  for (size_t i = 0; kPieceBytes >> i != 0; ++i) {
    if ((kPieceBytes >> i & 1) != 0) power = multiply(kPowers[i], power);
  }
  std::array<std::array<uint32_t, 256>, 4> shifts{};
  for (uint32_t k = 0; k < 4; ++k) {
    for (uint32_t i = 0; i < 256; ++i) shifts[k][i] = multiply(i << (8 * k), power);
  }
  return shifts;
}
constexpr std::array<std::array<uint32_t, 256>, 4> kShifts = make_shifts();

uint64_t shift(uint64_t state) {
  return kShifts[0][state & 255] ^ kShifts[1][state >> 8 & 255] ^ kShifts[2][state >> 16 & 255] ^ kShifts[3][state >> 24 & 255];
}

CRC_HARDWARE uint32_t extend_by_hardware(uint32_t crc, std::string_view bytes) {
  uint64_t state = ~crc;
  const char* p = bytes.data();
  size_t left = bytes.size();
  for (; left >= 3 * kPieceBytes; p += 3 * kPieceBytes, left -= 3 * kPieceBytes) {
    uint64_t second = 0, third = 0;
    for (const char* const end = p + kPieceBytes; p < end; p += 8) {
      state = add_eight(state, load_le64(p));
      second = add_eight(second, load_le64(p + kPieceBytes));
      third = add_eight(third, load_le64(p + 2 * kPieceBytes));
    }
    p -= kPieceBytes;
    state = shift(shift(state) ^ second) ^ third;
  }
  for (; left >= 8; p += 8, left -= 8) state = add_eight(state, load_le64(p));
  auto narrow = static_cast<uint32_t>(state);
  for (; left > 0; ++p, --left) narrow = add_one(narrow, static_cast<uint8_t>(*p));
  return ~narrow;
}
#endif

}  // namespace

uint32_t crc32c_extend_by_table(uint32_t crc, std::string_view bytes) {
  uint32_t state = ~crc;
  const char* p = bytes.data();
  size_t left = bytes.size();
  for (; left >= 8; p += 8, left -= 8) {
    const uint64_t v = load_le64(p) ^ state;
    uint32_t next = 0;
    for (size_t k = 0; k < 8; ++k) next ^= kTable[7 - k][v >> (8 * k) & 255];
    state = next;
  }
  for (; left > 0; ++p, --left) state = state >> 8 ^ kTable[0][(state ^ static_cast<uint8_t>(*p)) & 255];
  return ~state;
}

uint32_t crc32c_extend(uint32_t crc, std::string_view bytes) {
#ifdef CRC_HARDWARE
  static const bool hardware = has_hardware();
  if (hardware) return extend_by_hardware(crc, bytes);
#endif
  return crc32c_extend_by_table(crc, bytes);
}

uint32_t crc32c_join(uint32_t crc, uint32_t crc_behind, uint64_t bytes_behind) {
  for (size_t i = 0; bytes_behind != 0; bytes_behind >>= 1, ++i) {
    if ((bytes_behind & 1) != 0) crc = multiply(kPowers[i], crc);
  }
  return crc ^ crc_behind;
}

uint32_t crc32c(std::string_view bytes) { return crc32c_extend(0, bytes); }

}  // namespace base
