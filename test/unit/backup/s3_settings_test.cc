// The location, credentials and proxy of a bucket, from the URL, variables and files. No test here makes a connection.
#include "backup/s3/s3_settings.h"

#include <doctest/doctest.h>
#include <stdlib.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "backup/s3/s3_credentials.h"
#include "unit/backup/test_variables.h"

namespace backup {
namespace {

base::Result<CredentialSource> source_of(const Variables& variables, const std::string& url = "s3://b") {
  return find_credential_source(from(variables), *read_s3_settings(url, from(variables)));
}

// A temporary file.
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

TEST_CASE("s3: the URL, variables and config file locate the bucket") {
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

TEST_CASE("s3: an invalid URL is refused without showing a secret") {
  for (const char* url : {"s3://", "s3:///x", "s3://key:hushhush@b/x", "s3://b/x?secret=hushhush", "s3://b?path-style=maybe",
                          "s3://b?endpoint=http://me:hushhush@h", "s3://b?endpoint=h:9", "s3://b?endpoint=http://",
                          "s3://b?endpoint=http://h:0", "s3://b?sse=rot13", "s3://b?sse=AES256&sse-kms-key-id=k",
                          "s3://b?timeout=0s", "s3://b?timeout=5", "s3://b?instance-role=yes"}) {
    CAPTURE(url);
    const base::Result<S3Settings> settings = read_s3_settings(url, from({}));
    CHECK(settings.status().code() == base::Code::kInvalidArgument);
    CHECK(settings.status().text().find("hush") == std::string::npos);
  }
}

TEST_CASE("s3: static credentials come from variables or from a profile") {
  const File file(
      "# ours\n[default]\naws_access_key_id = A\naws_secret_access_key = B=/+\n\n[night]\naws_access_key_id=C\n"
      "aws_secret_access_key=D\naws_session_token=E\n");
  CHECK(source_of({{"AWS_ACCESS_KEY_ID", "X"}, {"AWS_SECRET_ACCESS_KEY", "Y"}})->keys.secret == "Y");
  Variables variables{{"AWS_SHARED_CREDENTIALS_FILE", file.path}};
  CHECK(source_of(variables)->keys.secret == "B=/+");
  variables["AWS_PROFILE"] = "night";
  CHECK(source_of(variables)->keys.token == "E");
  variables["AWS_PROFILE"] = "day";
  const base::Result<CredentialSource> none = source_of(variables);
  CHECK(none.status().code() == base::Code::kUnauthenticated);
  CHECK(none.status().text().find("[day]") != std::string::npos);
}

TEST_CASE("s3: the config file is read as AWS's tools read it") {
  const File config(
      "\xEF\xBB\xBF[ profile  \"a\" ] # ours\r\nServices = local\r\nendpoint_url = http://all\r\nca_bundle = /ca.pem\r\n"
      "[profile b]\n  dynamodb =\n    endpoint_url = http://tables\n  endpoint_url = http://all\n"
      "[profile c]\nservices = lokal\n"
      "[services local]\ns3 =\n  endpoint_url = http://objects\nsts =\n  endpoint_url = http://tokens\n");
  Variables variables{{"AWS_CONFIG_FILE", config.path}, {"AWS_PROFILE", "a"}};
  CHECK(read_s3_settings("s3://b", from(variables))->host == "objects");
  CHECK(read_s3_settings("s3://b", from(variables))->ca_file == "/ca.pem");
  variables.insert({{"AWS_WEB_IDENTITY_TOKEN_FILE", "/token"}, {"AWS_ROLE_ARN", "arn"}});
  CHECK(source_of(variables)->endpoint.address.host == "tokens");
  variables["AWS_PROFILE"] = "b";
  CHECK(read_s3_settings("s3://b", from(variables))->host == "all");
  variables["AWS_PROFILE"] = "c";
  CHECK(read_s3_settings("s3://b", from(variables)).status().text().find("[services lokal]") != std::string::npos);
}

TEST_CASE("s3: comments and quotes are not part of a value, except in a command") {
  const File credentials("[default]\naws_access_key_id = id  # ours\naws_secret_access_key = \"a#b;c\"\t; rotated\n");
  const File config(
      "[default]\nregion = 'eu-west-1'\ns3 =  # nested\n  endpoint_url = http://objects # local\n"
      "[profile tool]\ncredential_process = \"/my tool\" --tag \"a #1\"\n");
  Variables variables{{"AWS_SHARED_CREDENTIALS_FILE", credentials.path}, {"AWS_CONFIG_FILE", config.path}};
  CHECK(source_of(variables)->keys.key_id == "id");
  CHECK(source_of(variables)->keys.secret == "a#b;c");
  CHECK(read_s3_settings("s3://b", from(variables))->region == "eu-west-1");
  CHECK(read_s3_settings("s3://b", from(variables))->host == "objects");
  variables["AWS_PROFILE"] = "tool";
  CHECK(source_of(variables)->command == R"("/my tool" --tag "a #1")");
}

TEST_CASE("s3: a config file in UTF-16, as Windows PowerShell writes it, is read") {
  std::string utf16 = "\xFF\xFE";
  for (const char c : std::string("[default]\r\nendpoint_url = http://objects\r\n")) utf16 += {c, '\0'};
  const File config(utf16);
  CHECK(read_s3_settings("s3://b", from({{"AWS_CONFIG_FILE", config.path}}))->host == "objects");
  const File unmarked(utf16.substr(2));
  CHECK(read_s3_settings("s3://b", from({{"AWS_CONFIG_FILE", unmarked.path}})).status().text().ends_with(" is not UTF-8"));
}

TEST_CASE("s3: a config file with lone CRs or no-break spaces is read") {
  const File with_cr("[default]\rregion = eu-west-1\rendpoint_url = http://objects\r");
  const File with_nbsp("[default]\nendpoint_url\xc2\xa0=\xc2\xa0http://objects\xc2\xa0\n");
  for (const File* config : {&with_cr, &with_nbsp}) {
    const auto settings = read_s3_settings("s3://b", from({{"AWS_CONFIG_FILE", config->path}}));
    REQUIRE(settings.ok());
    CHECK(settings->host == "objects");
  }
}

TEST_CASE("s3: instance metadata is a source only when it is enabled") {
  Variables variables{{"AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://127.0.0.1:1"}};
  CHECK(!source_of(variables).ok());
  CHECK(source_of(variables, "s3://b?instance-role=true")->kind == CredentialSource::Kind::kInstanceRole);
  variables["AWS_EC2_METADATA_DISABLED"] = "TRUE";
  CHECK(!source_of(variables, "s3://b?instance-role=true").ok());
  variables["AWS_EC2_METADATA_DISABLED"] = "false";
  CHECK(source_of(variables)->endpoint.address.port == 1);
  const File config("[default]\nrole_arn = arn\nsource_profile = other\n");
  variables["AWS_CONFIG_FILE"] = config.path;
  CHECK(source_of(variables).status().text().find("role_arn") != std::string::npos);
}

// The expected hosts are those of botocore 1.43.
TEST_CASE("s3: FIPS and dual-stack settings select the endpoints of S3 and STS") {
  struct Row {
    const char *region, *fips, *dual_stack, *config, *s3, *sts;
  };
  for (const Row& row : {
           Row{"us-east-2", "true", "", "", "b.s3-fips.us-east-2.amazonaws.com", "sts-fips.us-east-2.amazonaws.com"},
           Row{"us-east-2", "", "TRUE", "", "b.s3.dualstack.us-east-2.amazonaws.com", "sts.us-east-2.api.aws"},
           Row{"us-east-2", "", "", "use_fips_endpoint = true\nuse_dualstack_endpoint: true",
               "b.s3-fips.dualstack.us-east-2.amazonaws.com", "sts-fips.us-east-2.api.aws"},
           Row{"us-east-2", "false", "false", "use_fips_endpoint = true\ns3 =\n  use_dualstack_endpoint = true",
               "b.s3.dualstack.us-east-2.amazonaws.com", "sts.us-east-2.amazonaws.com"},
           Row{"fips-us-east-2", "", "", "", "b.s3-fips.us-east-2.amazonaws.com", "sts-fips.us-east-2.amazonaws.com"},
           Row{"us-gov-west-1", "true", "", "", "b.s3-fips.us-gov-west-1.amazonaws.com", "sts.us-gov-west-1.amazonaws.com"},
           Row{"cn-north-1", "", "true", "", "b.s3.dualstack.cn-north-1.amazonaws.com.cn",
               "sts.cn-north-1.api.amazonwebservices.com.cn"},
           Row{"us-east-2", "true", "true", "endpoint_url = http://own", "own", "own"},
           Row{"us-east-2", "", "", "endpoint_url = http://own\nignore_configured_endpoint_urls = true",
               "b.s3.us-east-2.amazonaws.com", "sts.us-east-2.amazonaws.com"},
       }) {
    const File config(std::string("[default]\n") + row.config + "\n");
    const Variables variables{{"AWS_REGION", row.region},
                              {"AWS_USE_FIPS_ENDPOINT", row.fips},
                              {"AWS_USE_DUALSTACK_ENDPOINT", row.dual_stack},
                              {"AWS_CONFIG_FILE", config.path},
                              {"AWS_WEB_IDENTITY_TOKEN_FILE", "/token"},
                              {"AWS_ROLE_ARN", "arn"}};
    CHECK(read_s3_settings("s3://b", from(variables))->host == row.s3);
    CHECK(source_of(variables)->endpoint.address.host == row.sts);
  }
  CHECK(read_s3_settings("s3://b?region=fips-us-east-2", from({}))->region == "us-east-2");
  CHECK(read_s3_settings("s3://b?region=cn-north-1", from({{"AWS_USE_FIPS_ENDPOINT", "true"}})).status().text() ==
        "region cn-north-1 has no FIPS endpoints");
  CHECK(read_s3_settings("s3://b", from({{"AWS_USE_FIPS_ENDPOINT", "1"}})).status().text() ==
        "AWS_USE_FIPS_ENDPOINT must be true or false");
}

TEST_CASE("s3: a source that is unsupported or incomplete is refused, and no later one is used") {
  struct Row {
    std::string config, credentials;
    Variables variables;
    std::string error;
  };
  const std::string keys = "aws_access_key_id = A\naws_secret_access_key = B\n", role = "role_arn = arn\nsource_profile = p\n";
  const Variables exported{{"AWS_ACCESS_KEY_ID", "X"}, {"AWS_SECRET_ACCESS_KEY", "Y"}};
  for (const Row& row : std::vector<Row>{
           {role, keys, {}, "uses role_arn"},
           {role + keys, "", {}, "uses role_arn"},
           {"", role + keys, {}, "uses role_arn"},
           {"role_arn: arn:aws:iam::1:role/r\n", keys, {}, "uses role_arn"},
           {role + "credential_process = tool\n", "", {}, "uses role_arn"},
           {role, "", {{"AWS_WEB_IDENTITY_TOKEN_FILE", "/token"}, {"AWS_ROLE_ARN", "other"}}, "uses role_arn"},
           {"sso_session = s\nsso_account_id = 1\nsso_role_name = r\n", keys, {}, "uses sso_role_name"},
           {"login_session = s\n" + keys, "", {}, "uses login_session"},
           {"", keys, {{"AWS_PROFILE", "q"}}, "AWS_PROFILE names a profile that does not exist"},
           {"", keys, {{"AWS_PROFILE", "q"}, *exported.begin(), *exported.rbegin()}, "does not exist"},
           {"", keys, {{"AWS_PROFILE", ""}, {"AWS_DEFAULT_PROFILE", "q"}}, "AWS_DEFAULT_PROFILE names a profile"},
           {"", keys, {{"AWS_DEFAULT_PROFILE", "default"}}, "name different profiles"},
           {"", keys, {{"AWS_ACCESS_KEY_ID", "X"}}, "AWS_SECRET_ACCESS_KEY is not"},
           {keys, "aws_access_key_id = A\n", {}, "no aws_secret_access_key"},
           {"", "", {{"BOTO_CONFIG", "/boto"}}, "BOTO_CONFIG is not supported"},
       }) {
    const File config("[profile p]\n" + row.config), credentials("[default]\n" + keys + "[p]\n" + row.credentials);
    Variables variables = row.variables;
    variables.insert({{"AWS_PROFILE", "p"},
                      {"AWS_CONFIG_FILE", config.path},
                      {"AWS_SHARED_CREDENTIALS_FILE", credentials.path},
                      {"AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1:1/"}});
    const std::string error(source_of(variables).status().text());
    CHECK_MESSAGE(error.find(row.error) != std::string::npos, row.error, " / ", error);
  }
  // Exported keys come before the profile, as in botocore.
  const File config("[default]\n" + role);
  Variables variables = exported;
  variables["AWS_CONFIG_FILE"] = config.path;
  CHECK(source_of(variables)->keys.key_id == "X");
}

TEST_CASE("s3: container credentials need https or a local agent") {
  for (const char* url : {"http://127.0.0.1:9/c", "http://localhost/c", "http://[::1]/c", "https://agent.invalid/c"}) {
    CAPTURE(url);
    CHECK(source_of({{"AWS_CONTAINER_CREDENTIALS_FULL_URI", url}}).ok());
  }
  for (const char* url : {"http://agent.invalid/c", "http://127.invalid/c", "127.0.0.1/c"}) {
    CAPTURE(url);
    CHECK(!source_of({{"AWS_CONTAINER_CREDENTIALS_FULL_URI", url}}).ok());
  }
}

}  // namespace backup
