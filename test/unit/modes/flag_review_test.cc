#include "modes/utl/flag_review.h"

#include <doctest/doctest.h>

#include "base/text/shell_word.h"

namespace cli::utl {

TEST_CASE("flag review: variables and flags give the member's name and directories") {
  const FlagReview review =
      review_flags({"ETCD_NAME=m1", "/usr/bin/etcd", "--wal-dir", "/wal", "--backend-bbolt-freelist-type=map"});
  CHECK(review.refused.empty());
  CHECK(review.variables == std::vector<std::string>{"ETCD_NAME=m1"});
  CHECK(review.data_dir == "m1.etcd");
  CHECK(review.no_effect == std::vector<std::string>{"--backend-bbolt-freelist-type"});
}

TEST_CASE("flag review: every mistake is reported, not only the first") {
  const FlagReview review = review_flags({"--no-such-flag", "--name", "m1", "--snapshot-count", "many"});
  REQUIRE(review.refused.size() == 2);
  CHECK(review.refused[0].find("no-such-flag") != std::string::npos);
  CHECK(review.refused[1].find("snapshot-count") != std::string::npos);
  CHECK(review.name == "m1");
  CHECK(review_flags({"--heartbeat-interval=1000", "--election-timeout=1000"}).refused.size() == 1);
}

TEST_CASE("flag review: a shell reads a quoted word as the same text") {
  using Row = std::pair<const char*, const char*>;
  for (const Row& row : {Row{"m1=http://a:1,b", "m1=http://a:1,b"}, Row{"", "''"}, Row{"~", "'~'"}, Row{"$a *", "'$a *'"},
                         Row{"it's", R"('it'\''s')"}, Row{"\x1b\xff", R"($'\x1b\xff')"}}) {
    CHECK(base::shell_word(row.first) == row.second);
  }
}

}  // namespace cli::utl
