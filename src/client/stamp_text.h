// The time and the author of a write, as the commands and the REST API show them. What is unknown is left out. Pure.
#pragma once

#include <string>

#include "base/json/writer.h"
#include "stamp.pb.h"

namespace client {

// Not escaped. Empty if the author is unknown, or an address that the caller may not see.
std::string author_text(const stamppb::Stamp& stamp);
// Adds "time" (RFC 3339), "author" and "author_kind" to the open object.
void write_stamp(const stamppb::Stamp& stamp, base::JsonWriter& json);

}  // namespace client
