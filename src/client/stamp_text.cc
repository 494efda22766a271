#include "client/stamp_text.h"

#include <absl/strings/ascii.h>

#include "base/text/utc_time.h"

namespace client {

std::string author_text(const stamppb::Stamp& stamp) {
  return stamp.kind() == stamppb::Stamp::LEASE_EXPIRY ? "lease ended" : stamp.author();
}

void write_stamp(const stamppb::Stamp& stamp, base::JsonWriter& json) {
  if (stamp.unix_ms() != 0) json.field("time", base::utc_time_text(stamp.unix_ms()));
  if (const std::string author = author_text(stamp); !author.empty()) json.bytes_field("author", author);
  if (stamp.kind() == stamppb::Stamp::UNKNOWN) return;
  json.field("author_kind", absl::AsciiStrToLower(stamppb::Stamp::Kind_Name(stamp.kind())));
}

}  // namespace client
