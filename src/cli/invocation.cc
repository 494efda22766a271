#include "cli/invocation.h"

#include <unistd.h>

namespace cli {
namespace {

// Empty under Go etcd's names.
std::string& typed_mode() {
  static std::string mode;
  return mode;
}

}  // namespace

void set_typed_mode(std::string_view mode) { typed_mode() = mode; }

bool is_mode_typed() { return !typed_mode().empty(); }

std::string as_typed(std::string_view text) {
  if (!is_mode_typed()) return std::string(text);
  std::string out = std::string(1, '\n').append(text).append(" ");
  for (const std::string tool : {"etcdctl ", "etcdutl ", "benchmark "}) {
    for (size_t at = out.find(tool); at != std::string::npos; at = out.find(tool, at + 1)) {
      const char before = out[out.find_last_not_of(' ', at - 1)];
      if (std::string_view("\n`'\"(|&$:").find(before) == std::string_view::npos) continue;
      const bool is_snapshot = typed_mode() == "snapshot" && std::string_view(out).substr(at).starts_with(tool + "snapshot ");
      out.replace(at, is_snapshot ? tool.size() : tool.starts_with("etcd") ? std::string_view("etcd").size() : 0, "etcd ");
    }
  }
  return out.substr(1, out.size() - 2);
}

bool prints_for_reading(int descriptor) { return is_mode_typed() && ::isatty(descriptor) == 1; }

}  // namespace cli
