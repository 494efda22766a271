#include "modes/ctl/print/go_json.h"

#include <doctest/doctest.h>

#include "rpc.pb.h"

namespace ctl {

// The rules of Go's encoding/json for fields with `omitempty`.
TEST_CASE("go json: zero fields are left out, bytes are base64 and numbers are exact") {
  etcdserverpb::RangeResponse range;
  CHECK(json_object(range) == "{}");
  range.mutable_header()->set_cluster_id(UINT64_MAX);
  range.add_kvs()->set_key("\xff\xfe");
  range.add_kvs()->set_lease(INT64_MIN);
  range.add_kvs();
  range.set_more(true);
  CHECK(json_object(range) == R"({"header":{"cluster_id":18446744073709551615},)"
                              R"("kvs":[{"key":"//4="},{"lease":-9223372036854775808},{}],"more":true})");
}

TEST_CASE("go json: enums are numbers, and strings are escaped for HTML") {
  etcdserverpb::AlarmMember alarm;
  alarm.set_alarm(etcdserverpb::CORRUPT);
  CHECK(json_object(alarm) == R"({"alarm":2})");
  etcdserverpb::Member member;
  member.set_name("<é&\"\n");
  member.add_peerurls("");
  CHECK(json_object(member) == R"({"name":"\u003cé\u0026\"\n","peerURLs":[""]})");
}

}  // namespace ctl
