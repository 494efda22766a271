#include "modes/server/ready_file.h"

#include <doctest/doctest.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "io/real_disk.h"
#include "unit/backup/temporary_folder.h"

namespace ready_file_test {
namespace {

using cli::ReadyFile;

constexpr std::string_view kLine = R"({"client_http_urls":[],"client_urls":["http://a:1","unix://b"],)"
                                   R"("metrics_urls":["http://a:3"],"peer_urls":["http://a:2"]})"
                                   "\n";

lifecycle::BoundUrls urls() { return {{"http://a:1", "unix://b"}, {}, {"http://a:2"}, {"http://a:3"}}; }

// Reads and closes a pipe that does not block. Its writer must have closed it.
std::string drain(int fd) {
  std::string bytes(4096, '\0');
  const ssize_t size = ::read(fd, bytes.data(), bytes.size());
  char more = 0;
  CHECK(::read(fd, &more, 1) == 0);
  ::close(fd);
  return bytes.substr(0, size < 0 ? 0 : static_cast<size_t>(size));
}

TEST_CASE("ready file: the file of an earlier run is removed, and only the first call writes") {
  const backup::TemporaryFolder folder;
  const std::string path = folder.path + "/ready";
  io::RealDisk disk;
  REQUIRE(disk.open(path, io::OpenMode::kCreate).ok());
  ReadyFile file(path);
  REQUIRE(file.prepare().ok());
  CHECK(disk.list(folder.path).value().empty());
  REQUIRE(file.write(urls()).ok());
  REQUIRE(file.write({}).ok());
  CHECK(io::read_file(disk, path, 4096).value() == kLine);
  CHECK(disk.list(folder.path).value().size() == 1);
}

TEST_CASE("ready file: an inherited descriptor gets the line and is closed") {
  int ends[2] = {};
  REQUIRE(::pipe2(ends, O_NONBLOCK) == 0);
  CHECK_FALSE(ReadyFile("/dev/fd/" + std::to_string(ends[0])).prepare().ok());  // not open for writing
  ReadyFile file("/dev/fd/" + std::to_string(ends[1]));
  REQUIRE(file.prepare().ok());
  REQUIRE(file.write(urls()).ok());
  CHECK(drain(ends[0]) == kLine);
}

TEST_CASE("ready file: a named pipe is written to, not replaced") {
  const backup::TemporaryFolder folder;
  const std::string path = folder.path + "/pipe";
  REQUIRE(::mkfifo(path.c_str(), 0600) == 0);
  const int reader = ::open(path.c_str(), O_RDONLY | O_NONBLOCK);
  REQUIRE(reader >= 0);
  ReadyFile file(path);
  REQUIRE(file.prepare().ok());
  REQUIRE(file.write(urls()).ok());
  CHECK(drain(reader) == kLine);
}

TEST_CASE("ready file: an unusable path is named in the error") {
  const backup::TemporaryFolder folder;
  for (const std::string& path : std::vector<std::string>{folder.path, "/dev/fd/", "/dev/fd/1x", "/dev/fd/99999999999"}) {
    CAPTURE(path);
    CHECK(ReadyFile(path).prepare().text().starts_with(path + ": "));
  }
  // The folder may be created between the two calls, so only the second one fails.
  const std::string path = folder.path + "/absent/ready";
  ReadyFile file(path);
  CHECK(file.prepare().ok());
  CHECK(file.write(urls()).text().starts_with(path + ": "));

  ReadyFile none("");
  CHECK(none.prepare().ok());
  CHECK(none.write(urls()).ok());
}

}  // namespace
}  // namespace ready_file_test
