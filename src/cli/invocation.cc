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

std::string as_typed(std::string_view command) {
  const std::string_view tool = command.substr(0, command.find(' '));
  if (typed_mode().empty() || (tool != "etcdctl" && tool != "etcdutl" && tool != "benchmark")) return std::string(command);
  const std::string rest(command.substr(tool.size()));
  if (typed_mode() == "snapshot" && rest.starts_with(" snapshot")) return "etcd" + rest;
  if (command.starts_with("etcd")) command.remove_prefix(std::string_view("etcd").size());
  return "etcd " + std::string(command);
}

bool prints_for_reading(int descriptor) { return !typed_mode().empty() && ::isatty(descriptor) == 1; }

}  // namespace cli
