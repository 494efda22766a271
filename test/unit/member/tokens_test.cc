#include "member/access/tokens.h"

#include <doctest/doctest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "member/access/side_work.h"
#include "unit/auth/auth_fixture.h"
#include "unit/member/fake_consensus.h"
#include "unit/member/replication_world.h"

namespace member {
namespace {

TEST_CASE("tokens: one client that fills its queue of JWTs to sign does not fail or delay another") {
  replication_test::Time time;
  replication_test::Machine machine(time);
  const std::string key_file = std::filesystem::temp_directory_path() / ("jwt-key-" + std::to_string(::getpid()));
  std::ofstream(key_file) << std::string(32, 'k');
  machine.config.auth_token = "jwt,sign-method=HS256,priv-key=" + key_file;
  auth_test::Fixture auth;
  FakeConsensus consensus;  // A JWT needs no proposal and no barrier.
  consensus.timeout = std::chrono::hours(1);
  const AccessParts parts{machine.config, machine.environment, auth.backend, consensus, 7, [] { return int64_t{1}; }, {}};
  SideWork side_work({&machine.helper});
  Tokens tokens(parts, auth.store, side_work, "secret");
  const base::Status opened = tokens.open();
  std::filesystem::remove(key_file);
  REQUIRE(opened.ok());

  size_t signed_for_busy = 0, refused = 0;
  for (size_t i = 0; i < SideWork::kWaitingMax + 10; ++i) {
    tokens.issue("busy", "10.0.0.1:1000", [&](const Outcome& outcome) { ++(outcome.status.ok() ? signed_for_busy : refused); });
  }
  std::optional<base::Status> other;
  tokens.issue("other", "10.0.0.2:1000", [&](const Outcome& outcome) { other = outcome.status; });
  REQUIRE(time.run_until([&] { return other.has_value(); }));
  CHECK(other->ok());
  CHECK(signed_for_busy < 5);
  CHECK(refused > 0);
}

}  // namespace
}  // namespace member
