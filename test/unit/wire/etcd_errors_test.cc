#include "wire/etcd_errors.h"

#include <doctest/doctest.h>

TEST_CASE("etcd errors: how much of a text must match") {
  using namespace wire::etcd_errors;
  CHECK(kNoLeader.matches(base::Status(base::Code::kUnavailable, "etcdserver: no leader")));
  CHECK_FALSE(kNoLeader.matches("etcdserver: no leader has confirmed the member list"));
  CHECK_FALSE(kNoLeader.matches(base::Status()));
  CHECK_FALSE(kPermissionDenied.matches("dial unix s: connect: permission denied"));
  CHECK(kInvalidToken.matches("rpc error: code = Unauthenticated desc = etcdserver: invalid auth token"));
  CHECK_FALSE(kInvalidToken.matches("etcdserver: invalid auth token: more"));
  CHECK(kMessageTooLarge.matches("grpc: received message larger than max (5 vs. 4)"));
}

TEST_CASE("etcd errors: a cancel reason becomes a Status again") {
  using base::Code;
  using base::Status;
  CHECK(wire::parse_rpc_error("rpc error: code = PermissionDenied desc = a desc = b") ==
        Status(Code::kPermissionDenied, "a desc = b"));
  CHECK(wire::parse_rpc_error("rpc error: code = Unauthenticated desc = x") == Status(Code::kUnauthenticated, "x"));
  CHECK(wire::parse_rpc_error("rpc error: code = OK desc = x") == Status(Code::kUnknown, "x"));
  CHECK_FALSE(wire::parse_rpc_error("mvcc: watcher range is empty").has_value());
}

TEST_CASE("etcd errors: the errors of Status become typed problems") {
  using Kind = wire::StatusProblem::Kind;
  struct Row {
    const char* error;
    Kind kind;
    const char* detail;
    uint64_t member_id;
  };
  for (const Row& row : {Row{"memberID:7 alarm:NOSPACE", Kind::kAlarm, "NOSPACE", 7},
                         Row{"memberID:18446744073709551615  alarm:CORRUPT ", Kind::kAlarm, "CORRUPT", UINT64_MAX},
                         Row{"alarm:NOSPACE", Kind::kAlarm, "NOSPACE", 0}, Row{"etcdserver: no leader", Kind::kNoLeader, "", 0},
                         Row{"data diverged: it differs (log index 9); replace it", Kind::kDiverged, "log index 9", 0},
                         Row{"data disputed: it differs", Kind::kDisputed, "", 0},
                         Row{"incompatible member: alarm:1 runs 3.5.1", Kind::kIncompatibleMember, "alarm:1 runs 3.5.1", 0},
                         Row{"something new", Kind::kOther, "", 0}}) {
    CAPTURE(row.error);
    const wire::StatusProblem problem = wire::parse_status_problem(row.error);
    CHECK(problem.kind == row.kind);
    CHECK(problem.detail == row.detail);
    CHECK(problem.member_id == row.member_id);
  }
}

TEST_CASE("etcd errors: a CORRUPT alarm names one member") {
  CHECK(wire::parse_status_problem("memberID:7 alarm:CORRUPT").is_corrupt_alarm_of(7));
  CHECK_FALSE(wire::parse_status_problem("memberID:7 alarm:CORRUPT").is_corrupt_alarm_of(8));
  CHECK_FALSE(wire::parse_status_problem("memberID:17 alarm:CORRUPT").is_corrupt_alarm_of(7));
  CHECK_FALSE(wire::parse_status_problem("memberID:7 alarm:NOSPACE").is_corrupt_alarm_of(7));
}

TEST_CASE("etcd errors: the server's prefix is removed only from the front") {
  struct Row {
    std::string_view error, always, if_mvcc;
  };
  for (const Row& row : {Row{"etcdserver: mvcc: compacted", "mvcc: compacted", "mvcc: compacted"},
                         Row{"etcdserver: no leader", "no leader", "etcdserver: no leader"},
                         Row{"a: etcdserver: mvcc: b", "a: etcdserver: mvcc: b", "a: etcdserver: mvcc: b"}, Row{"", "", ""}}) {
    CAPTURE(row.error);
    CHECK(wire::without_server_prefix(row.error) == row.always);
    CHECK(wire::without_server_prefix_if_mvcc(row.error) == row.if_mvcc);
  }
}
