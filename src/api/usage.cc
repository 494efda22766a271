#include "api/usage.h"

#include <algorithm>

namespace api {

size_t folder_size(std::string_view key, size_t prefix_size, uint64_t depth) {
  size_t at = prefix_size;
  for (uint64_t level = 0; level < depth; ++level) {
    const size_t slash = key.find('/', at + (at < key.size() && key[at] == '/' ? 1 : 0));
    if (slash == std::string_view::npos) return 0;
    at = slash + 1;
  }
  return at;
}

namespace {

constexpr std::string_view kKubernetesPrefix = "/registry/";

// API groups have a dot in their name and contain resources; "services" contains two kinds too.
std::string_view kubernetes_resource(std::string_view key) {
  const size_t first = folder_size(key, kKubernetesPrefix.size(), 1);
  const std::string_view name = key.substr(kKubernetesPrefix.size(), first - std::min(first, kKubernetesPrefix.size()));
  const bool is_group = name.find('.') != std::string_view::npos || name == "services/";
  const size_t second = is_group ? folder_size(key, kKubernetesPrefix.size(), 2) : 0;
  return key.substr(0, std::max(first, second));
}

}  // namespace

std::string_view usage_part(std::string_view key, size_t prefix_size, uint64_t depth) {
  if (depth == 0 && key.starts_with(kKubernetesPrefix) && prefix_size <= kKubernetesPrefix.size()) {
    const std::string_view part = kubernetes_resource(key);
    return part.empty() ? kKubernetesPrefix : part;
  }
  size_t size = prefix_size;
  for (uint64_t level = 0; level < std::max<uint64_t>(depth, 1); ++level) {
    const size_t deeper = folder_size(key, size, 1);
    if (deeper == 0) break;
    size = deeper;
  }
  return key.substr(0, size);
}

}  // namespace api
