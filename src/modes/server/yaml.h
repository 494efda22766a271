// Parses YAML as Go's sigs.k8s.io/yaml does for etcd's configuration file: libyaml's grammar, YAML 1.1's rules for plain
// scalars, merge keys in document order, then conversion to JSON. Pure. Source of behaviour: go.yaml.in/yaml/v2.
#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace cli {

inline constexpr size_t kYamlDepthMax = 1000;  // nesting of lists and maps

struct YamlValue {
  enum class Kind { kNull, kBool, kNumber, kString, kList, kMap };
  using Shared = std::shared_ptr<const YamlValue>;  // an alias shares its anchor's node

  Kind kind = Kind::kNull;
  std::string text;                            // kBool: "true" or "false"; kNumber: shortest decimal; kString
  std::vector<Shared> items = {};              // kList
  std::map<std::string, Shared> entries = {};  // kMap; the last duplicate key wins
  size_t line = 0, end_line = 0;               // 1-based; equal for block scalars, which may span lines

  // As Go's encoding/json names it: "string", "number", "array", ...
  std::string_view kind_name() const;
};

// The first document of `text`, in UTF-8, or in UTF-16 with a byte order mark.
// kInvalidArgument: `yaml: line 3: could not find expected ':'`.
// `is_strict`: a duplicate key is an error, and so is a second document.
base::Result<YamlValue::Shared> read_yaml(std::string_view text, bool is_strict = false);

}  // namespace cli
