// Version information. Build-time constants; any thread.
#pragma once

#include <string>

namespace cluster {

// Counts this program's own releases, of which several may match one version of etcd. The Makefile reads this line.
inline constexpr int kRelease = 10;

std::string git_sha();        // short hex, or "Not provided"
std::string compiler_text();  // "none (C++23, GCC 16.2.0)": where etcd names its Go version
std::string os_name();        // "linux"
std::string architecture();   // Go's names: "amd64", "arm64", ...
// The last line of each program's version output. It avoids the words and the dotted number that scripts grep for.
std::string release_line();
// etcd's four lines, and release_line().
std::string version_text();

}  // namespace cluster
