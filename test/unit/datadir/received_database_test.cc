// Reading a database received from another member, before it replaces the store.
#include "datadir/received_database.h"

#include <doctest/doctest.h>

#include "cluster/membership.h"
#include "cluster/v2_store_json.h"
#include "unit/quiet_log.h"
#include "unit/stopped_data.h"

using namespace datadir::stopped_data;

TEST_CASE("received database: its members become the .snap data that older versions need") {
  cluster::Member member;
  member.id = base::NodeId(0x2a);
  member.name = "m1";
  member.peer_urls = {"http://10.0.0.1:2380"};
  member.client_urls = {"http://10.0.0.1:2379"};
  Content rows = content();
  rows[{"members", "2a"}] = cluster::member_json(member);
  rows[{"members_removed", "2b"}] = "removed";
  rows[{"cluster", "clusterVersion"}] = "3.7.0";
  io::MemDisk disk;
  write_file(disk, "/snap/received", database_of(rows));
  const base::Result<std::string> json = datadir::v2_store_json_of(disk, "/snap/received");
  REQUIRE_MESSAGE(json.ok(), json.status().to_string());
  CHECK(json->find("\"version\":{\"Path\":\"/0/version\"") != std::string::npos);
  const base::Result<cluster::V2Snapshot> store = cluster::parse_v2_store_json(*json);
  REQUIRE_MESSAGE(store.ok(), store.status().to_string());
  REQUIRE(store->members.size() == 1);
  CHECK(store->members[0] == member);
  CHECK(store->removed == std::vector<base::NodeId>{base::NodeId(0x2b)});
  CHECK_FALSE(store->had_writes);
  CHECK(datadir::v2_store_json_of(disk, "/snap/none").status().code() == base::Code::kNotFound);
}

namespace received_database_test {
namespace {

using base::NodeId;

// From a leader of term 4 to member 2, as of entry 90 of term 2, with the voters 1 and 2 and the learner 3.
raft::Message snapshot_message() {
  raft::Snapshot snapshot{"as sent", {}, base::Index(90), base::Term(2)};
  snapshot.conf_state.voters = {NodeId(1), NodeId(2)};
  snapshot.conf_state.learners = {NodeId(3)};
  raft::Message message{.type = raft::MessageType::kSnap, .to = NodeId(2)};
  message.term = base::Term(4);
  message.snapshot = std::make_shared<const raft::Snapshot>(snapshot);
  return message;
}

base::Status describe(const Content& rows, raft::Message& message) {
  const QuietLog quiet;
  io::MemDisk disk;
  write_file(disk, "/snap/received", database_of(rows));
  return datadir::describe_received_database(disk, "/snap/received", message);
}

// One letter for each of the members 1 to 4: a voter, a learner, removed, or - for no row.
Content with_members(std::string_view kinds) {
  Content rows = content();
  for (size_t i = 0; i < kinds.size(); ++i) {
    cluster::Member member;
    member.id = NodeId(i + 1);
    member.peer_urls = {"http://10.0.0." + std::to_string(i + 1) + ":2380"};
    member.is_learner = kinds[i] == 'l';
    if (kinds[i] == 'r') rows[{"members_removed", std::to_string(i + 1)}] = "removed";
    if (kinds[i] == 'v' || kinds[i] == 'l') rows[{"members", std::to_string(i + 1)}] = cluster::member_json(member);
  }
  return rows;
}

TEST_CASE("received database: its own index and term replace those of the message") {
  struct Row {
    const char* rule;
    uint64_t index, term;
    bool is_accepted;
  };
  for (const Row& row : {Row{"as named", 90, 2, true}, Row{"ahead", 100, 2, true}, Row{"ahead, in a later term", 100, 3, true},
                         Row{"behind", 89, 2, false}, Row{"ahead, without a term", 100, 0, false},
                         Row{"ahead of the leader's term", 100, 5, false}}) {
    CAPTURE(row.rule);
    Content rows = with_members("vvl");
    rows[{"meta", "consistent_index"}] = number(row.index);
    rows[{"meta", "term"}] = number(row.term);
    raft::Message message = snapshot_message();
    CHECK(describe(rows, message).code() == (row.is_accepted ? base::Code::kOk : base::Code::kDataLoss));
    if (!row.is_accepted) continue;
    CHECK(message.snapshot->index.value() == row.index);
    CHECK(message.snapshot->term.value() == row.term);
    CHECK((message.snapshot->data == "as sent") == (row.index == 90));
  }
}

TEST_CASE("received database: one that is ahead brings its membership changes") {
  struct Row {
    const char *rule, *rows, *expected;
  };
  for (const Row& row :
       {Row{"no change", "vvl-", "vvl-"}, Row{"a voter was added", "vvlv", "vvlv"}, Row{"a learner was added", "vvll", "vvll"},
        Row{"a promotion", "vvv-", "vvv-"}, Row{"a removal", "vvr-", "vv--"}, Row{"the receiver was removed", "vrl-", "vll-"},
        Row{"etcd 3.5 lacks a row", "-vl-", "vvl-"}, Row{"etcd 3.5 lost a promotion", "lvl-", "vvl-"}}) {
    CAPTURE(row.rule);
    raft::Message message = snapshot_message();
    REQUIRE(describe(with_members(row.rows), message).ok());
    std::string kinds = "----";
    for (const NodeId id : message.snapshot->conf_state.voters) kinds[id.value() - 1] = 'v';
    for (const NodeId id : message.snapshot->conf_state.learners) kinds[id.value() - 1] = 'l';
    CHECK(kinds == row.expected);
    const base::Result<cluster::V2Snapshot> v2 = cluster::parse_v2_store_json(message.snapshot->data);
    REQUIRE(v2.ok());
    CHECK(std::ssize(v2->removed) == std::ranges::count(std::string_view(row.rows), 'r'));
  }
}

TEST_CASE("received database: one that is ahead does not bring the members of the cluster that it was restored from") {
  struct Row {
    const char *rule, *conf_state, *name, *url;
    bool votes;
  };
  for (const Row& row : {Row{"a new member", R"({"voters":[1,2,4]})", "m4", "http://10.0.0.4:2380", true},
                         Row{"a new member that confState lacks", R"({"voters":[1,2]})", "m4", "http://10.0.0.4:2380", true},
                         Row{"confState is of another cluster", R"({"voters":[4]})", "m4", "http://10.0.0.4:2380", false},
                         Row{"at the URL of a member", R"({"voters":[1,2]})", "m4", "http://10.0.0.1:2380", false},
                         Row{"that member may have moved", R"({"voters":[1,2]})", "", "http://10.0.0.1:2380", true}}) {
    CAPTURE(row.rule);
    Content rows = with_members("vvl");
    rows[{"members", "4"}] = cluster::member_json({NodeId(4), row.name, {row.url}, {}, false});
    rows[{"meta", "confState"}] = row.conf_state;
    raft::Message message = snapshot_message();
    REQUIRE(describe(rows, message).ok());
    CHECK(message.snapshot->conf_state.voters.size() == (row.votes ? 3 : 2));
  }
}

TEST_CASE("received database: a row that confState lacks is stale once the sender has replayed its log") {
  struct Row {
    const char *rule, *conf_state, *version;
    uint64_t term;
    bool votes;
  };
  for (const Row& row :
       {Row{"stale", R"({"voters":[1,2]})", "3.5.0", 4, false}, Row{"a new member", R"({"voters":[1,2,4]})", "3.5.0", 4, true},
        Row{"it may still be replaying", R"({"voters":[1,2]})", "3.5.0", 3, true},
        Row{"in 3.7 each row votes", R"({"voters":[1,2]})", "3.7.0", 4, true}}) {
    CAPTURE(row.rule);
    Content rows = with_members("vvlv");
    rows[{"meta", "confState"}] = row.conf_state;
    rows[{"meta", "term"}] = number(row.term);
    rows[{"cluster", "clusterVersion"}] = row.version;
    raft::Message message = snapshot_message();
    REQUIRE(describe(rows, message).ok());
    CHECK(message.snapshot->conf_state.voters.size() == (row.votes ? 3 : 2));
  }
}

}  // namespace
}  // namespace received_database_test
