#include "base/os/seccomp.h"

#include <fstream>
#include <string>

namespace base {

bool may_have_seccomp_filter() {
  static const bool kMayHave = [] {
    std::ifstream status("/proc/self/status");
    for (std::string line; std::getline(status, line);) {
      if (line.starts_with("Seccomp:")) return !line.ends_with('0');
    }
    return !status.is_open();
  }();
  return kMayHave;
}

}  // namespace base
