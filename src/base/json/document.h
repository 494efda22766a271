// JSON as a tree of nlohmann-json values, to read it or to keep keys sorted. To write JSON in order, see writer.h. Pure; any
// thread. Use these functions instead of the library's parse() and dump(), whose code would be compiled again in each unit.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

namespace base {

// The result is_discarded() if the text is not JSON. Values for which `keep` returns false are left out.
nlohmann::json parse_json(std::string_view text, nlohmann::json::parser_callback_t keep = nullptr);
bool is_json(std::string_view text);
// Empty if `object` has no such string, or is no object.
std::string string_field(const nlohmann::json& object, const char* name);

// Invalid UTF-8 becomes U+FFFD. A negative `indent` gives one line.
std::string dump_json(const nlohmann::json& value, int indent = -1);

}  // namespace base
