// Leaders with a different history: the cluster was restored from a snapshot without one of its members, or only one member
// was restored, or a disk lost synced data.
#include <doctest/doctest.h>

#include <functional>
#include <stdexcept>

#include "base/debug/stop_hook.h"
#include "raft/raft.h"
#include "unit/raft/support.h"

using namespace raft;
using raft::test::entry;
using raft::test::message;
using raft::test::Single;

namespace {

constexpr uint64_t kRestored = 1'790'000'000;  // a term of the restored cluster

// The member's fatal message, or "" if it keeps running.
std::string stopped_by(const std::function<void()>& task) {
  struct Hook {
    Hook() {
      base::set_stop_hook_for_test([](const std::string& text) { throw std::runtime_error(text); });
    }
    ~Hook() { base::set_stop_hook_for_test(nullptr); }
  } hook;
  try {
    task();
  } catch (const std::runtime_error& stopped) {
    return stopped.what();
  }
  return "";
}

std::vector<Entry> entries_from(uint64_t first_index, const std::vector<uint64_t>& terms) {
  std::vector<Entry> entries;
  for (const uint64_t term : terms) entries.push_back(entry(term, first_index + entries.size()));
  return entries;
}

Message append_message(uint64_t term, uint64_t index, uint64_t log_term, const std::vector<uint64_t>& terms) {
  Message m = message(MessageType::kApp, 2, 1, term);
  m.index = Index(index);
  m.log_term = Term(log_term);
  m.entries = entries_from(index + 1, terms);
  return m;
}

}  // namespace

TEST_CASE("raft: a leader whose log contradicts committed entries is not followed") {
  // Committed: 1 1 1 2 2 2 4 4, and one more entry of term 4.
  struct Row {
    const char* rule;
    Message append;
    bool followed;
  };
  for (const uint64_t compacted : {0, 6}) {
    for (const Row& row : {Row{"the same entries again", append_message(9, 3, 1, {2, 2, 2, 4, 4, 4}), true},
                           Row{"it replaces what is not committed", append_message(9, 8, 4, {9}), true},
                           Row{"entries of a restored cluster", append_message(9, 3, 1, {9, 9}), false},
                           Row{"they overlap ours and extend past them", append_message(9, 6, 2, {9, 9, 9, 9}), false},
                           Row{"nothing but the entry before", append_message(9, 5, 9, {}), false},
                           Row{"the last committed one differs", append_message(9, 8, 9, {}), false}}) {
      CAPTURE(row.rule);
      CAPTURE(compacted);
      Single member({1, 2, 3}, nullptr, {Term(4), NodeId(0), Index(8)}, entries_from(1, {1, 1, 1, 2, 2, 2, 4, 4, 4}));
      (void)member.work();
      if (compacted > 0) REQUIRE(member.log.compact(Index(compacted)).ok());
      const std::string fatal_message = stopped_by([&] { (void)member.node->step(row.append); });
      CHECK(fatal_message.empty() == row.followed);
      if (!row.followed) CHECK(fatal_message.find("conflict with committed entry") != std::string::npos);
    }
  }
}
