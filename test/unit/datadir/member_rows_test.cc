#include "datadir/takeover/member_rows.h"

#include <doctest/doctest.h>

#include "base/bytes.h"
#include "cluster/membership.h"
#include "cluster/v2_store_json.h"
#include "io/mem_disk.h"
#include "io/tree.h"
#include "storage/keyspace.h"
#include "storage/memory_engine.h"
#include "storage/snap/snap.h"
#include "unit/quiet_log.h"

TEST_CASE("member rows: those of a received snapshot follow its configuration, and at 3.5 its v2 store") {
  const SilentLog silent;
  const auto add = [](cluster::Membership& to, const cluster::Member& member) {
    to.apply({0, raft::ConfChangeType::kAddNode, member.id, cluster::member_json(member)});
  };
  const cluster::Member added{base::NodeId(1), "", {"http://old:2380"}, {}, false};
  const cluster::Member current{base::NodeId(1), "m1", {"http://new:2380"}, {"http://new:2379"}, false};
  const cluster::Member stale{base::NodeId(2), "m2", {"http://gone:2380"}, {}, false};
  storage::MemoryEngine v2_engine;
  storage::Backend v2_rows(v2_engine);
  cluster::Membership v2(v2_rows, base::kNoNode, 0, 0);
  add(v2, current);
  const cluster::Member moved_learner{base::NodeId(3), "m3", {"http://moved:2380"}, {}, false};
  raft::ConfState state = v2.conf_state();
  state.learners = {moved_learner.id};
  add(v2, moved_learner);
  io::MemDisk disk;
  REQUIRE(io::make_dirs(disk, "/snap").ok());
  const storage::SnapFile file{base::Index(5), base::Term(1), state, cluster::v2_store_json(v2)};
  REQUIRE(storage::SnapDir(disk, "/snap").save(file).ok());

  struct Row {
    const char *rule, *version;
    uint64_t applied;
    cluster::Member expected;
    bool keeps_stale;
  };
  for (const Row& row : {Row{"3.5", "3.5.0", 5, current, false}, Row{"3.6 updates its rows", "3.6.0", 5, added, false},
                         Row{"in 3.7 each row votes", "3.7.0", 5, added, true},
                         Row{"the file is of another snapshot", "3.5.0", 4, added, true}}) {
    CAPTURE(row.rule);
    storage::MemoryEngine engine;
    storage::Backend rows(engine);
    cluster::Membership stored(rows, base::kNoNode, 0, 0);
    add(stored, added);
    add(stored, stale);
    stored.set_cluster_version(row.version);
    std::string applied;
    base::append_be64(applied, row.applied);
    storage::put_row(rows, storage::Bucket::kMeta, "consistent_index", applied);
    REQUIRE(datadir::complete_member_rows(rows, disk, "/snap").ok());
    REQUIRE(stored.recover().ok());
    CHECK(stored.members().at(added.id) == row.expected);
    CHECK(stored.is_learner(moved_learner.id) == (stored.find(moved_learner.id) != nullptr));
    CHECK((stored.find(stale.id) != nullptr) == row.keeps_stale);
  }
}
