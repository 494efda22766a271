// Where a bucket is, and who asks: from the URL, variables and files.
#include "backup/s3/s3_settings.h"

#include <doctest/doctest.h>
#include <stdlib.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <map>

namespace backup {
namespace {

using Variables = std::map<std::string, std::string>;

Variable from(Variables variables) {
  return [variables = std::move(variables)](const char* name) {
    const auto found = variables.find(name);
    return found == variables.end() ? std::string() : found->second;
  };
}

// A file that is gone at the end of the test.
struct File {
  std::string path = std::filesystem::temp_directory_path().string() + "/s3-settings-XXXXXX";
  explicit File(const std::string& text) {
    const int fd = ::mkstemp(path.data());
    REQUIRE(fd >= 0);
    ::close(fd);
    std::ofstream(path) << text;
  }
  ~File() { std::filesystem::remove(path); }
  File(const File&) = delete;
  File& operator=(const File&) = delete;
};

}  // namespace

TEST_CASE("s3: where the bucket is") {
  struct Row {
    const char* url;
    Variables variables;
    const char* host;
    const char* path;
    const char* prefix;
    const char* region;
    bool is_tls;
  };
  const File config(
      "[default]\nregion = eu-9\n[profile home]\nendpoint_url = http://nas:9000/\ns3 =\n  addressing_style = virtual\n");
  const Variables home{{"AWS_CONFIG_FILE", config.path}, {"AWS_PROFILE", "home"}};
  for (const Row& row : {
           Row{"s3://b", {}, "b.s3.us-east-1.amazonaws.com", "/", "", "us-east-1", true},
           Row{"s3://b/x//y/", {{"AWS_REGION", "eu-1"}}, "b.s3.eu-1.amazonaws.com", "/", "x/y/", "eu-1", true},
           Row{"s3://b.c/x", {}, "s3.us-east-1.amazonaws.com", "/b.c/", "x/", "us-east-1", true},
           Row{"s3://b/x", {{"AWS_ENDPOINT_URL", "http://h:9"}}, "h:9", "/b/", "x/", "us-east-1", false},
           Row{"s3://b?endpoint=https%3A%2F%2Fh&region=r&path-style=false",
               {{"AWS_ENDPOINT_URL", "http://h:9"}},
               "b.h",
               "/",
               "",
               "r",
               true},
           Row{"s3://b", {{"AWS_CONFIG_FILE", config.path}}, "b.s3.eu-9.amazonaws.com", "/", "", "eu-9", true},
           Row{"s3://b", home, "b.nas:9000", "/", "", "us-east-1", false},
       }) {
    CAPTURE(row.url);
    const base::Result<S3Settings> settings = read_s3_settings(row.url, from(row.variables));
    REQUIRE(settings.ok());
    CHECK(settings->host == row.host);
    CHECK(settings->path == row.path);
    CHECK(settings->prefix == row.prefix);
    CHECK(settings->region == row.region);
    CHECK(settings->is_tls == row.is_tls);
  }
}

TEST_CASE("s3: what is no URL of a bucket is refused, and never shows a secret") {
  for (const char* url : {"s3://", "s3:///x", "s3://key:hushhush@b/x", "s3://b/x?secret=hushhush", "s3://b?path-style=maybe",
                          "s3://b?endpoint=http://me:hushhush@h", "s3://b?endpoint=h:9", "s3://b?endpoint=http://"}) {
    CAPTURE(url);
    const base::Result<S3Settings> settings = read_s3_settings(url, from({}));
    CHECK(settings.status().code() == base::Code::kInvalidArgument);
    CHECK(settings.status().text().find("hush") == std::string::npos);
  }
}

TEST_CASE("s3: credentials of variables, of the file of a profile, and none") {
  const File file(
      "# ours\n[default]\naws_access_key_id = A\naws_secret_access_key = B=/+\n\n[night]\naws_access_key_id=C\n"
      "aws_secret_access_key=D\naws_session_token=E\n");
  const Credentials by_variable = *find_credentials(from({{"AWS_ACCESS_KEY_ID", "X"}, {"AWS_SECRET_ACCESS_KEY", "Y"}}));
  CHECK(by_variable.secret == "Y");
  Variables variables{{"AWS_SHARED_CREDENTIALS_FILE", file.path}};
  CHECK(find_credentials(from(variables))->secret == "B=/+");
  variables["AWS_PROFILE"] = "night";
  CHECK(find_credentials(from(variables))->token == "E");
  variables["AWS_PROFILE"] = "day";
  const base::Result<Credentials> none = find_credentials(from(variables));
  CHECK(none.status().code() == base::Code::kUnauthenticated);
  CHECK(none.status().text().find("[day]") != std::string::npos);
}

}  // namespace backup
