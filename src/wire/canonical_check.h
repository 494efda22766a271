// Recognizes requests that are in the encoding of canonical.h already, so that they need not be copied. Pure; safe on any
// thread. Implemented in canonical.cc.
#pragma once

#include <string_view>

#include "wire/codec.h"

namespace wire {

// True only if canonical_request() returns `body` unchanged in every mode. Allocates nothing.
// REQUIRES: `op` is neither kNone nor kV2.
bool is_canonical_request(Op op, std::string_view body);

}  // namespace wire
