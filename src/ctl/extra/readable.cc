#include "ctl/extra/readable.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/text/utf8.h"
#include "cli/text.h"

namespace ctl {
namespace {

using cli::formatted;
using cli::hex_escaped;

// Control codes, Unicode line separators and bidirectional marks.
bool is_control(uint32_t rune) {
  return rune < 0x20 || (rune >= 0x7f && rune < 0xa0) || rune == 0x200e || rune == 0x200f ||
         (rune >= 0x2028 && rune <= 0x202e) || (rune >= 0x2066 && rune <= 0x2069) || rune == 0x61c || rune == 0xfeff;
}

// The length of the ASCII prefix that needs no escaping in JSON or on a terminal.
size_t plain_bytes(std::string_view text) {
  const auto plain = [](char c) { return c >= 0x20 && c < 0x7f && c != '"' && c != '\\'; };
  return static_cast<size_t>(std::find_if_not(text.begin(), text.end(), plain) - text.begin());
}

std::string escape_for_terminal(std::string_view bytes, bool is_name) {
  std::string out;
  while (!bytes.empty()) {
    const size_t plain = plain_bytes(bytes);
    out += bytes.substr(0, plain);
    bytes.remove_prefix(plain);
    if (bytes.empty()) break;
    const base::Rune rune = base::decode_rune(bytes);
    if (!rune.valid || (rune.value < 0x80 && is_control(rune.value))) {
      if (rune.value == '\n')
        out += "\\n";
      else if (rune.value == '\t')
        out += is_name ? "\\t" : "\t";
      else
        out += hex_escaped(bytes.substr(0, 1));
    } else if (is_control(rune.value)) {
      out += formatted("\\u%04x", rune.value);
    } else if (is_name && rune.value == '\\') {
      out += "\\\\";
    } else {
      out += bytes.substr(0, rune.bytes);
    }
    bytes.remove_prefix(rune.bytes);
  }
  return out;
}

}  // namespace

std::string escape_name(std::string_view bytes) { return escape_for_terminal(bytes, true); }
std::string escape_line(std::string_view text) { return escape_for_terminal(text, false); }

void append_json_bytes(std::string& json, std::string_view name, std::string_view bytes) {
  json.append("\"").append(name);
  if (!base::valid_utf8(bytes)) {
    json.append("_base64\":\"").append(base::base64_encode(bytes)).append("\"");
    return;
  }
  json += "\":\"";
  while (!bytes.empty()) {
    const size_t plain = plain_bytes(bytes);
    json += bytes.substr(0, plain);
    bytes.remove_prefix(plain);
    if (bytes.empty()) break;
    const base::Rune rune = base::decode_rune(bytes);
    if (rune.value == '"' || rune.value == '\\')
      json.append("\\").append(bytes.substr(0, 1));
    else if (rune.value == '\n')
      json += "\\n";
    else if (rune.value == '\t')
      json += "\\t";
    else if (is_control(rune.value))
      json += formatted("\\u%04x", rune.value);
    else
      json += bytes.substr(0, rune.bytes);
    bytes.remove_prefix(rune.bytes);
  }
  json += '"';
}

}  // namespace ctl
