// Users' bytes for people and for JSON: control codes never reach a terminal raw, bytes that are no text are not guessed at.
// Pure.
#pragma once

#include <string>
#include <string_view>

namespace ctl {

// Whether all of it is valid UTF-8. Control codes are text.
bool is_text(std::string_view bytes);

// One line for a terminal: what would move the cursor, change the direction of writing or is no text becomes \n, \x1b or
// \u202e, and a backslash is doubled.
std::string shown_name(std::string_view bytes);
// The same for the text of a value, which keeps its backslashes and tabs. REQUIRES: no end of line in it that should stay one.
std::string shown_line(std::string_view text);

// Appends a member of a JSON object: `"key":"text"`, or `"key_base64":"AP8="` for bytes that are no UTF-8. The text is readable
// but for control codes, which are escaped.
void append_json_bytes(std::string& json, std::string_view name, std::string_view bytes);

}  // namespace ctl
