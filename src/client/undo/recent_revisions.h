// Lists the latest revisions with what they did, for the choice of one to undo. The cost depends on the revisions that are
// searched, not on the size of the store. Owner: the loop of the caller.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <string>
#include <vector>

#include "base/status.h"
#include "client/undo/history.h"
#include "client/undo/key_sample.h"

namespace client {

inline constexpr int64_t kRevisionsSearchedMax = 100'000;

struct RevisionQuery {
  std::vector<KeySpan> keys;  // disjoint, and at least one; the user may read them
  bool only_deletes = false;
  int64_t before = 0;  // only lower revisions; 0: all
  size_t limit = 20;   // at least 1
  int64_t after = 0;   // only higher revisions, for a caller that polls
  bool with_stamps = false;
  std::string search = {};  // only revisions with this in a key or in their author, ignoring ASCII case
};

struct RevisionSummary {
  int64_t revision = 0;
  int64_t deleted = 0, changed = 0, created = 0;
  std::string common_prefix;  // of its keys
  KeySample sample;
  std::string first_key;
  stamppb::Stamp stamp;
  bool has_match = false;  // for the search

  int64_t keys() const { return deleted + changed + created; }
};

struct RecentRevisions {
  std::vector<RevisionSummary> revisions;  // newest first
  int64_t continue_before = 0;             // the `before` that finds older ones; 0: there are no more
  int64_t compacted = 0;                   // revisions up to this one cannot be undone from the history; 0: none
  int64_t current = 0;                     // the cluster's revision when the search began
};

asio::awaitable<base::Result<RecentRevisions>> recent_revisions(History& history, RevisionQuery query);

}  // namespace client
