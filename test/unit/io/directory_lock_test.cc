#include "io/directory_lock.h"

#include <doctest/doctest.h>

#include <filesystem>

#include "unit/backup/temporary_folder.h"

namespace directory_lock_test {
namespace {

using io::DirectoryLock;
using Mode = DirectoryLock::Mode;

TEST_CASE("directory lock: only shared holders go together, and none leaves a file") {
  const backup::TemporaryFolder folder;
  for (const Mode first : {Mode::kShared, Mode::kExclusive}) {
    for (const Mode second : {Mode::kShared, Mode::kExclusive}) {
      auto held = DirectoryLock::take(folder.path, first);
      REQUIRE(held.ok());
      CHECK(DirectoryLock::take(folder.path, second).ok() == (first == Mode::kShared && second == Mode::kShared));
      held->reset();
      CHECK(DirectoryLock::take(folder.path, second).ok());
    }
  }
  CHECK((DirectoryLock::take(folder.path + "/missing", Mode::kExclusive).value() == nullptr));
  CHECK(std::filesystem::is_empty(folder.path));
}

}  // namespace
}  // namespace directory_lock_test
