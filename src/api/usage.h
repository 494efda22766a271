// Groups keys into folders for `du` and `top`, treating each "/" as the end of a folder name. Pure.
#pragma once

#include <cstdint>
#include <string_view>

namespace api {

inline constexpr size_t kUsagePartsMax = 1'000'000;

struct Usage {
  uint64_t keys = 0, versions = 0, bytes = 0;
  uint64_t history_bytes = 0;  // of old versions and deleted keys
};

// The length of the folder that contains `key`, `depth` levels below its first `prefix_size` bytes; 0 if the key is not that
// deep. A leading "/" belongs to the name: "/a/b" is in "/a/".
size_t folder_size(std::string_view key, size_t prefix_size, uint64_t depth);

// The group of a key: its folder `depth` levels below the prefix, or the prefix itself if the key is in no folder. With depth
// 0, Kubernetes keys are grouped by resource ("/registry/pods/", "/registry/example.com/widgets/") and others as with depth 1.
std::string_view usage_part(std::string_view key, size_t prefix_size, uint64_t depth);

}  // namespace api
