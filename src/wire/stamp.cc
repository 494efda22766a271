#include "wire/stamp.h"

#include "stamp.pb.h"

namespace wire {

void copy_stamp(const Stamp& from, stamppb::Stamp& to) {
  to.set_unix_ms(from.unix_ms);
  to.set_kind(static_cast<stamppb::Stamp::Kind>(from.kind));
  if (!from.author.empty()) to.set_author(from.author.data(), from.author.size());
}

}  // namespace wire
