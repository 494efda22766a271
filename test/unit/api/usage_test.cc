#include "api/usage.h"

#include <doctest/doctest.h>

namespace api {
namespace {

TEST_CASE("usage: the folder that a key is counted in") {
  struct Row {
    std::string_view key, prefix;
    uint64_t depth;
    std::string_view part;
  };
  const Row rows[] = {
      {"a", "", 0, ""},
      {"a/b/c", "", 0, "a/"},
      {"/a/b/c", "", 1, "/a/"},
      {"/a/b/c", "", 9, "/a/b/"},
      {"/a/b/c", "/a/", 1, "/a/b/"},
      {"/a/b", "/a/", 1, "/a/"},
      {"/registry/pods/default/web", "", 0, "/registry/pods/"},
      {"/registry/pods/default/web", "", 1, "/registry/"},
      {"/registry/example.com/widgets/w", "", 0, "/registry/example.com/widgets/"},
      {"/registry/services/specs/default/web", "/registry/", 0, "/registry/services/specs/"},
      {"/registry/health", "", 0, "/registry/"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.key);
    CHECK(usage_part(row.key, row.prefix.size(), row.depth) == row.part);
  }
}

}  // namespace
}  // namespace api
