#include "cli/process_tree.h"

#include <unistd.h>

#include <charconv>
#include <filesystem>
#include <fstream>
#include <map>
#include <sstream>
#include <string>
#include <vector>

namespace cli {
namespace {

std::multimap<pid_t, pid_t> children_by_parent() {
  std::multimap<pid_t, pid_t> children;
  std::error_code error;
  for (std::filesystem::directory_iterator entry("/proc", error), end; !error && entry != end; entry.increment(error)) {
    const std::string name = entry->path().filename().string();
    pid_t pid = 0, parent = 0;
    if (std::from_chars(name.data(), name.data() + name.size(), pid).ec != std::errc()) continue;
    // "PID (COMMAND) STATE PARENT ...", where COMMAND may contain anything.
    std::ifstream file(entry->path() / "stat");
    std::string text;
    std::getline(file, text, '\0');
    std::istringstream rest(text.substr(text.rfind(')') + 1));
    if (char state = 0; rest >> state >> parent) children.emplace(parent, pid);
  }
  return children;
}

}  // namespace

std::vector<pid_t> descendant_processes() {
  std::error_code error;
  if (std::filesystem::read_symlink("/proc/self", error).string() != std::to_string(::getpid())) return {};
  std::multimap<pid_t, pid_t> children = children_by_parent();
  std::vector<pid_t> tree = {::getpid()};
  for (size_t i = 0; i < tree.size(); ++i) {
    while (auto node = children.extract(tree[i])) tree.push_back(node.mapped());
  }
  tree.erase(tree.begin());
  return tree;
}

}  // namespace cli
