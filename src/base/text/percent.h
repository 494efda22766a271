// Percent-encoding for URLs and forms: letters, digits, "-_.~" and `also_plain` stay, and other bytes become %XX.
#pragma once

#include <string>
#include <string_view>

namespace base {

std::string percent_encoded(std::string_view text, std::string_view also_plain = {});

// Decodes %XX. A malformed escape is kept unchanged.
std::string percent_decoded(std::string_view text);

}  // namespace base
