// The one encoding of a request that may enter the log. Protobuf allows many encodings of the same message: fields in any
// order, repeated or explicitly empty, padded varints. Decoders disagree about some of them; for example, etcd up to 3.6.17
// reads an explicitly empty range_end as "all keys from here on". etcd never logs such encodings, because it decodes each
// request and encodes it again. This does the same, with the same result:
//
//   1. known fields in the order of their numbers, except that a member of a oneof comes last
//   2. the last value of a scalar, the merge of a message; default values are omitted outside a oneof
//   3. varints in their shortest form; a bool is 0 or 1, an enum a sign-extended 32-bit number
//   4. unknown fields last, in their original order, with their original values
//
// Pure; safe on any thread. Source of behaviour: google.golang.org/protobuf, which etcd uses since 3.7.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "wire/codec.h"

namespace wire {

// A field with a known number but another wire type counts as unknown. In every mode, an unknown field is dropped if protobuf's
// C++ parser could not skip it (a tag or length of more than five bytes, groups deeper than kDepthMax).
enum class UnknownFields {
  kKeep,
  kKeepUnlessMistyped,  // for a log shared with etcd 3.6 or older, which crashes on a mistyped field
  kDrop,
};

// nullopt: etcd would not decode `body` as the request of `op`, or it nests deeper than kDepthMax.
// REQUIRES: `op` is neither kNone nor kV2.
std::optional<std::string> canonical_request(Op op, std::string_view body, UnknownFields unknown);

}  // namespace wire
