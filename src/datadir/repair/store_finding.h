// Why a store needs a repair, as a start or a running member has found it.
#pragma once

#include <string>

#include "base/ids.h"
#include "base/status.h"
#include "storage/recovery_advice.h"

namespace datadir {

struct StoreFinding {
  std::string cause;
  bool is_divergence = false;  // the store is readable, but its data differs from the majority
  bool needs_peer = false;     // member/snap/db has failed its check, and a peer has passed
};

inline std::string divergence_cause(base::Index index) {
  return "data diverged from the majority at log index " + std::to_string(index.value());
}

// The text of an error about damage, without its advice for a manual recovery.
inline std::string cause_of(const base::Status& damage) {
  constexpr size_t kCauseBytesMax = 2048;
  return std::string(storage::without_recovery_advice(damage.text()).substr(0, kCauseBytesMax));
}

}  // namespace datadir
