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

TEST_CASE("etcd errors: alarms among the errors of Status") {
  CHECK(wire::is_alarm_text("memberID:7 alarm:NOSPACE"));
  CHECK_FALSE(wire::is_alarm_text("etcdserver: no leader"));
  CHECK(wire::is_corrupt_alarm_text("memberID:7 alarm:CORRUPT", 7));
  CHECK_FALSE(wire::is_corrupt_alarm_text("memberID:7 alarm:CORRUPT", 8));
  CHECK_FALSE(wire::is_corrupt_alarm_text("memberID:7 alarm:NOSPACE", 7));
}
