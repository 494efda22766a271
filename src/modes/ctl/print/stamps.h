// The time and the author of a write, for reading. Times are local.
#pragma once

#include <string>

#include "stamp.pb.h"

namespace ctl {

// "today 14:02:11", "Jan 5 09:30:40" or "Dec 18 2026 03:00:00"; "-" if it is unknown.
std::string readable_time(const stamppb::Stamp& stamp);
// Escaped; "-" if it is unknown.
std::string readable_author(const stamppb::Stamp& stamp);
// What follows a title: ", today 14:02:11, by deploy", without the parts that are unknown.
std::string stamp_suffix(const stamppb::Stamp& stamp);

}  // namespace ctl
