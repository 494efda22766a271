// Which releases of Go etcd may share a log with this program. An older release applies some entries differently, so its data
// and ours would diverge. go-releases.md lists the differences, including those that need no refusal. Pure; any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace cluster {

// The features of a cluster that decide which differences between releases matter.
struct ClusterUse {
  bool auth = false;   // authentication is enabled
  bool alarm = false;  // an alarm is active
  bool v2 = false;     // this program serves v2 keys
};

struct ReleaseProblem {
  std::string release;     // "3.6.8"
  std::string upgrade_to;  // the oldest later release without any problem for this use: "3.6.11"
  std::string reason;      // a clause whose subject is the release: "skips some permission checks ..."

  // "etcd 3.6.8, which <reason>: upgrade it to 3.6.11 or later"
  std::string text() const;
};

// Whether the text has a major, a minor and a patch number.
bool is_release(std::string_view text);

// `release`: as /version reports it. nullopt: it may share a log with us, or it is not a version of etcd 3 or older.
std::optional<ReleaseProblem> check_release(std::string_view release, ClusterUse use);

}  // namespace cluster
