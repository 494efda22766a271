// When a write was proposed, and by whom. A stamp travels in the header of the write's log entry, in fields that Go etcd
// ignores, and changes no result. Pure.
#pragma once

#include <cstdint>
#include <string_view>

namespace stamppb {
class Stamp;
}

namespace wire {

inline constexpr int kStampsPerCallMax = 4096;  // of Browse/Stamps
// Times of writes may be out of order by this much. It is more than a proposal waits for an election, by default.
inline constexpr int64_t kClockToleranceMs = 10'000;

// The numbers are stored, and are those of stamppb.Stamp.Kind.
enum class AuthorKind : uint8_t {
  kUnknown = 0,
  kUser = 1,
  kCertificate = 2,  // its common name
  kAddress = 3,      // without the port
  kLeaseExpiry = 4,  // has no name
};

struct Stamp {
  int64_t unix_ms = 0;  // by the clock of the member that proposed the write; 0: unknown
  AuthorKind kind = AuthorKind::kUnknown;
  std::string_view author;

  bool operator==(const Stamp&) const = default;
};

void copy_stamp(const Stamp& from, stamppb::Stamp& to);

}  // namespace wire
