#include "modes/ctl/endpoint_connection.h"

#include <doctest/doctest.h>

#include "rpc.pb.h"
#include "unit/backup/temporary_folder.h"

TEST_CASE("endpoint connection: a call fails as soon as the connection does") {
  const backup::TemporaryFolder folder;
  ctl::Setup setup;
  setup.command_timeout = std::chrono::hours(1);
  int attempts = 0;
  setup.config.on_dialed = [&attempts](const std::string&, const base::Status&) { ++attempts; };
  ctl::EndpointConnection connection;
  REQUIRE(connection.open(setup, "unix://" + folder.path + "/socket").code == cli::kExitOk);
  etcdserverpb::StatusResponse response;
  const base::Status status =
      connection.call("/etcdserverpb.Maintenance/Status", etcdserverpb::StatusRequest(), client::Retry::kRead, response);
  CHECK(status.cause() == base::Cause::kNoSuchFile);
  CHECK(status == connection.dial_status());
  CHECK(attempts > 0);
}
