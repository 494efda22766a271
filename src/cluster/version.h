// Version information. Build-time constants; any thread.
#pragma once

#include <string>

namespace cluster {

std::string git_sha();        // short hex, or "Not provided"
std::string compiler_text();  // "none (C++20, GCC 12.2.0)": where etcd names its Go version
std::string os_name();        // "linux"
std::string architecture();   // Go's names: "amd64", "arm64", ...
// Four lines as `etcd --version` prints them.
std::string version_text();

}  // namespace cluster
