#include "modes/ctl/print/readable.h"

#include <absl/strings/str_join.h>
#include <absl/strings/str_replace.h>
#include <absl/strings/str_split.h>
#include <unistd.h>

#include <algorithm>
#include <format>

#include "base/text/shell_word.h"
#include "base/text/utf8.h"
#include "cli/invocation.h"
#include "cli/text.h"

namespace ctl {
namespace {

using base::hex_escaped;
using base::is_control;

bool g_keeps_output_raw = false;

// The length of the ASCII prefix that needs no escaping.
size_t plain_bytes(std::string_view text) {
  const auto plain = [](char c) { return c >= 0x20 && c < 0x7f && c != '\\'; };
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
        out += base::hex_escaped(bytes.substr(0, 1));
    } else if (is_control(rune.value)) {
      out += std::format("\\u{:04x}", rune.value);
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

std::string escape_lines(std::string_view text) {
  std::string lines = absl::StrReplaceAll(std::string(text), {{"\r\n", "\n"}});
  // A shell's $(...) leaves half of a file's last line end.
  if (lines.size() < text.size() && lines.ends_with('\r')) lines.pop_back();
  return absl::StrJoin(absl::StrSplit(lines, '\n'), "\n",
                       [](std::string* out, const auto& line) { *out += escape_line({line.data(), line.size()}); });
}

bool escapes_output() {
  static const bool kIsRead = cli::prints_for_reading(STDOUT_FILENO);
  return kIsRead && !g_keeps_output_raw;
}

void keep_output_raw() { g_keeps_output_raw = true; }

std::string printed_name(std::string_view bytes) { return escapes_output() ? escape_name(bytes) : std::string(bytes); }
std::string printed_value(std::string_view bytes) { return escapes_output() ? escape_lines(bytes) : std::string(bytes); }

}  // namespace ctl
