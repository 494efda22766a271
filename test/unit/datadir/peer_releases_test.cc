// No member here has a client URL, so nothing is dialed. test/e2e/cluster/mixed_releases_test.py asks real client ports.
#include "datadir/takeover/peer_releases.h"

#include <doctest/doctest.h>

#include "etcdserver.pb.h"
#include "unit/quiet_log.h"
#include "unit/stopped_data.h"
#include "wire/codec.h"

namespace peer_releases_test {
namespace {

namespace data = datadir::stopped_data;
using base::Code;
using base::NodeId;
using base::Status;

// Member 1 is the local one, and every member that is asked reports `release`.
struct TwoMembers {
  explicit TwoMembers(const std::string& release) {
    ask = [release](const net::Url&, const std::string& path, base::Duration) -> base::Result<peer::Answer> {
      CHECK(path == "/version");
      if (release.empty()) return Status(Code::kUnavailable, "connection refused");
      return peer::Answer{200, {}, R"({"etcdserver":")" + release + R"("})"};
    };
    for (const cluster::Member& member : members)
      rows[{"members", base::hex(member.id.value())}] = cluster::member_json(member);
    etcdserverpb::Metadata metadata;
    metadata.set_nodeid(1);
    log.metadata = metadata.SerializeAsString();
    store.kind = datadir::FoundStore::Kind::kDatabase;
    config.data_dir = "/data";
    store.head.index = base::Index(100);
  }

  void log_auth_enable(uint64_t index) {
    const std::string request = wire::encode_internal_request({1, {}, 0}, wire::Op::kAuthEnable, "");
    log.entries.push_back({base::Term(2), base::Index(index), storage::kEntryNormal, std::make_shared<std::string>(request)});
  }
  Status take_over() const {
    io::MemDisk disk;
    data::make_database(disk, rows);
    return datadir::check_releases_for_takeover(disk, config, ask, store, {}, log);
  }
  Status join() const { return datadir::check_releases_for_join(config, ask, {NodeId(1), 7, {}, members}); }

  const QuietLog quiet;
  std::vector<cluster::Member> members{{NodeId(1), "a", {"http://127.0.0.1:1"}, {}},
                                       {NodeId(0x2f), "b", {"http://127.0.0.1:2"}, {}}};
  cluster::Config config;
  discovery::PeerGetter ask;
  data::Content rows;
  datadir::FoundStore store;
  storage::WalContents log;
};

// Empty `upgrade_to`: accepted.
void check_verdict(const Status& status, const std::string& upgrade_to) {
  CAPTURE(status.to_string());
  CHECK(status.code() == (upgrade_to.empty() ? Code::kOk : Code::kFailedPrecondition));
  if (upgrade_to.empty()) return;
  CHECK(status.text().find("member 2f runs etcd") != std::string_view::npos);
  CHECK(status.text().ends_with("upgrade it to " + upgrade_to + " or later"));
}

TEST_CASE("peer releases: a takeover checks the other members' releases against what the cluster uses") {
  using Change = void (*)(TwoMembers&);
  const Change none = [](TwoMembers&) {};
  const Change auth = [](TwoMembers& two) { two.rows[{"auth", "authEnabled"}] = "\x01"; };
  const Change auth_disabled = [](TwoMembers& two) { two.rows[{"auth", "authEnabled"}] = std::string(1, '\0'); };
  const Change alarm = [](TwoMembers& two) { two.rows[{"alarm", "\x08\x01\x10\x01"}] = ""; };
  struct Row {
    const char *rule, *release;
    Change change;
    const char* upgrade_to;
  };
  for (const Row& row :
       {Row{"too old for any use", "3.5.7", none, "3.5.8"}, Row{"old enough", "3.5.8", none, ""},
        Row{"authentication", "3.6.10", auth, "3.6.11"}, Row{"authentication, fixed", "3.6.11", auth, ""},
        Row{"authentication was disabled", "3.6.10", auth_disabled, ""}, Row{"an alarm", "3.6.13", alarm, "3.6.14"},
        Row{"AuthEnable is not applied yet", "3.6.10", [](TwoMembers& two) { two.log_auth_enable(101); }, "3.6.11"},
        Row{"AuthEnable was applied and undone", "3.6.10", [](TwoMembers& two) { two.log_auth_enable(100); }, ""},
        Row{"v2 keys", "3.5.37", [](TwoMembers& two) { two.config.enable_v2 = true; }, "3.6.0"}, Row{"no answer", "", auth, ""},
        Row{"no way to ask", "3.5.7", [](TwoMembers& two) { two.ask = nullptr; }, ""},
        Row{"a forced start", "3.5.7", [](TwoMembers& two) { two.config.force_new_cluster = true; }, ""},
        Row{"a restart", "3.5.7", [](TwoMembers& two) { two.store.kind = datadir::FoundStore::Kind::kOurs; }, ""}}) {
    CAPTURE(row.rule);
    TwoMembers two(row.release);
    row.change(two);
    check_verdict(two.take_over(), row.upgrade_to);
  }
}

TEST_CASE("peer releases: a join is refused only for a problem that is certain") {
  check_verdict(TwoMembers("3.5.7").join(), "3.5.8");
  check_verdict(TwoMembers("3.6.11").join(), "");
  check_verdict(TwoMembers("3.6.10").join(), "");  // No client port says whether authentication is enabled.
  check_verdict(TwoMembers("").join(), "");

  TwoMembers with_v2("3.5.37");
  with_v2.config.enable_v2 = true;
  check_verdict(with_v2.join(), "3.6.0");

  TwoMembers founder("3.5.7");
  founder.members.clear();
  check_verdict(founder.join(), "");
}

}  // namespace
}  // namespace peer_releases_test
