// How often the members ask each other for their versions, in virtual time.
#include <doctest/doctest.h>

#include "member/versions/version_monitor.h"
#include "sim/harness/three.h"

namespace sim {
namespace {

TEST_CASE("versions: an idle cluster asks each follower once a minute, and a restarted one at the next check") {
  constexpr base::Duration kTwoChecks = std::chrono::seconds(10);
  int answers = 0;
  Three group;
  group.cluster.world().run_for(kTwoChecks);
  group.cluster.set_on_answer(
      [&answers](peer::Answer& answer) { answers += answer.body.find("\"etcdserver\"") != std::string::npos; });
  group.cluster.world().run_for(member::kSettledVersionAgeMax + kTwoChecks);
  CHECK(answers == 2);

  answers = 0;
  group.follower().kill();
  group.cluster.world().run_for(kTwoChecks);
  group.bring_back();
  group.cluster.world().run_for(kTwoChecks);
  CHECK(answers == 1);
}

}  // namespace
}  // namespace sim
