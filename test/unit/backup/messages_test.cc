#include "backup/live/messages.h"

#include <doctest/doctest.h>

#include <tuple>
#include <vector>

namespace backup {

TEST_CASE("backup messages: an announcement keeps its fields") {
  const Announcement sent{
      UINT64_MAX, base::Term(3), base::Index(9), base::NodeId(UINT64_MAX), false, 4, TimelineId{base::Term(2), base::Index(5)},
      77,         "disk full"};
  const Announcement got = parse_announcement(to_json(sent)).value();
  CHECK(std::tie(got.cluster_id, got.term, got.reach, got.writer, got.leads, got.key_id, got.timeline, got.newest_write_ms,
                 got.error) == std::tie(sent.cluster_id, sent.term, sent.reach, sent.writer, sent.leads, sent.key_id,
                                        sent.timeline, sent.newest_write_ms, sent.error));
}

TEST_CASE("backup messages: an error text that is not UTF-8 is still delivered") {
  const CopyReply reply = parse_copy_reply(to_json(CopyReply{"open /\xff", 5, base::Index(8)})).value();
  CHECK(reply.refusal.starts_with("open /"));
  CHECK(reply.bytes == 5);
  CHECK(reply.written == base::Index(8));
}

TEST_CASE("backup messages: an order needs its key, and other texts are no messages") {
  const std::string order = R"({"cluster":"1f","timeline":"0000000000000002-0000000000000005","after":4,"not_before":6)";
  const CopyOrder parsed = parse_copy_order(order + R"(,"key":4294967295})").value();
  CHECK(parsed.after == base::Index(4));
  CHECK(parsed.not_before == base::Index(6));
  CHECK(parsed.key_id == UINT32_MAX);
  for (const std::string& text : std::vector<std::string>{order + "}", order, "", "[]", "7", R"({"cluster":31,"reach":1})"}) {
    CAPTURE(text);
    CHECK_FALSE((parse_copy_order(text) || parse_announcement(text) || parse_copy_reply(text) || reply_has_key(text)));
  }
}

}  // namespace backup
