#include "member/versions/version_monitor.h"

#include <doctest/doctest.h>

using base::NodeId;
using discovery::MinorVersion;

TEST_CASE("versions: the leader proposes the lowest member version and never lowers the cluster's") {
  using Servers = std::map<NodeId, std::optional<MinorVersion>>;
  const MinorVersion v36{3, 6}, v37{3, 7}, v30{3, 0}, v40{4, 0};
  struct Row {
    const char* rule;
    std::optional<MinorVersion> current;
    Servers servers;
    std::optional<MinorVersion> next;
  };
  for (const Row& row : {Row{"a new cluster", {}, {{NodeId(1), v37}, {NodeId(2), v37}}, v37},
                         Row{"the lowest decides", {}, {{NodeId(1), v37}, {NodeId(2), v36}}, v36},
                         Row{"new, and one is silent", {}, {{NodeId(1), v37}, {NodeId(2), std::nullopt}}, v30},
                         Row{"one is silent", v36, {{NodeId(1), v37}, {NodeId(2), std::nullopt}}, {}},
                         Row{"all were upgraded", v36, {{NodeId(1), v37}, {NodeId(2), v37}}, v37},
                         Row{"never down", v37, {{NodeId(1), v36}}, {}}, Row{"equal", v37, {{NodeId(1), v37}}, {}},
                         Row{"not across majors", v37, {{NodeId(1), v40}}, {}}}) {
    CAPTURE(row.rule);
    CHECK(member::decide_cluster_version(row.current, row.servers) == row.next);
  }
}

TEST_CASE("versions: a held version does not rise, unless there is no way back to it") {
  const MinorVersion v30{3, 0}, v35{3, 5}, v36{3, 6}, v37{3, 7};
  const auto held = [&](std::optional<MinorVersion> current, std::optional<MinorVersion> downgrade) {
    return member::decide_cluster_version(current, {{NodeId(1), v37}}, downgrade, true);
  };
  CHECK_FALSE(held(v35, {}).has_value());
  CHECK_FALSE(held(v36, {}).has_value());
  CHECK(held({}, {}) == v37);
  CHECK(held(v30, {}) == v37);
  CHECK(held(v37, v36) == v36);
}

TEST_CASE("versions: a downgrade is done when all members run the target") {
  const MinorVersion v36{3, 6}, v37{3, 7};
  CHECK(member::all_run_version(v36, {{NodeId(1), v36}, {NodeId(2), v36}}));
  CHECK_FALSE(member::all_run_version(v36, {{NodeId(1), v36}, {NodeId(2), v37}}));
  CHECK_FALSE(member::all_run_version(v36, {{NodeId(1), v36}, {NodeId(2), std::nullopt}}));
}

TEST_CASE("versions: a downgrade lowers the version by one, and it is not raised again meanwhile") {
  using Servers = std::map<NodeId, std::optional<MinorVersion>>;
  const MinorVersion v35{3, 5}, v36{3, 6}, v37{3, 7};
  struct Row {
    const char* rule;
    MinorVersion current;
    Servers servers;
    MinorVersion target;
    std::optional<MinorVersion> next;
  };
  for (const Row& row : {Row{"all above it", v37, {{NodeId(1), v37}, {NodeId(2), v37}}, v36, v36},
                         Row{"done already", v36, {{NodeId(1), v37}, {NodeId(2), v37}}, v36, {}},
                         Row{"two versions", v37, {{NodeId(1), v37}}, v35, {}},
                         Row{"a member is below already", v37, {{NodeId(1), v37}, {NodeId(2), v36}}, v36, {}},
                         Row{"a member is silent", v37, {{NodeId(1), v37}, {NodeId(2), std::nullopt}}, v36, {}}}) {
    CAPTURE(row.rule);
    CHECK(member::decide_cluster_version(row.current, row.servers, row.target) == row.next);
  }
}
