// Escapes text for a terminal or a shell.
#pragma once

#include <string>
#include <string_view>

namespace base {

// "\x66\x6f" for "fo": what --hex makes of keys and values.
std::string hex_escaped(std::string_view bytes);

// One word of a POSIX shell's command line. Control characters and malformed UTF-8 are escaped, as $'\x1b'.
std::string shell_word(const std::string& text);

}  // namespace base
