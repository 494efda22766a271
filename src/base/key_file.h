// The reader for all files that hold keys, certificates or secrets: TLS, JWT and backup keys. Blocks; any thread.
//
// A path may name a pipe, as `<(vault read ...)` and `/dev/stdin` do. A pipe can be read only once, so its content is kept and
// returned by every later call for that path. Regular files are read each time, so that callers see rotated keys.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "base/status.h"

namespace base {

inline constexpr size_t kKeyFileBytesMax = 4 << 20;

// The file's bytes, unchanged: for HMAC secrets and DER. Errors: kInvalidArgument with Go's texts, such as
// `open PATH: no such file or directory`. An error never contains any of the content.
Result<std::string> read_key_bytes(const std::string& path);

// Converts UTF-16 that has a byte order mark, and removes all such marks (concatenated files have one each). Other UTF-16, and
// UTF-32, is kInvalidArgument: "NAME is not UTF-8". Any other byte passes, because Go ignores the text around PEM blocks.
Result<std::string> decode_key_text(std::string_view bytes, std::string_view name);

// read_key_bytes(), then decode_key_text(): for PEM and hexadecimal keys.
Result<std::string> read_key_file(const std::string& path);

}  // namespace base
