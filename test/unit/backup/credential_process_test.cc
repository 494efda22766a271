#include "backup/s3/credential_process.h"

#include <doctest/doctest.h>

namespace backup {

TEST_CASE("credential process: the output is returned, and an error never shows it") {
  const auto outcome = [](const char* command, base::Duration timeout = std::chrono::minutes(1), bool is_aborted = false) {
    const std::atomic<bool> aborted(is_aborted);
    const base::Result<std::string> output = run_credential_process(command, timeout, aborted);
    return output.ok() ? *output : "error: " + std::string(output.status().text());
  };
  CHECK(outcome("cat; printf '%s' 'a b'; echo noise >&2") == "a b");
  CHECK(outcome("echo secret; echo expired >&2; exit 3") == "error: exit status 3: expired");
  CHECK(outcome("echo secret; kill -9 $$") == "error: signal 9");
  CHECK(outcome("yes") == "error: the command printed too much");
  CHECK(outcome("tail -f /dev/null", std::chrono::milliseconds(1)) == "error: the command did not finish in time");
  CHECK(outcome("tail -f /dev/null", std::chrono::minutes(1), true) == "error: interrupted");
}

}  // namespace backup
