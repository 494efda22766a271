// What is to be known of a bucket before the first request: from its URL, and from the variables and files that AWS' tools
// read. Errors never show a secret, and none of a URL that might have one in it.
//
//   s3://bucket/prefix?endpoint=https://host:port&region=eu-west-1&path-style=true
#pragma once

#include <functional>
#include <string>

#include "backup/s3/s3_signature.h"
#include "base/status.h"

namespace backup {

// Empty for a variable that is not set.
using Variable = std::function<std::string(const char* name)>;
std::string variable_of_process(const char* name);

struct S3Settings {
  std::string bucket;
  std::string prefix;      // of all names: empty, or with a slash at its end
  bool is_tls = true;      // how to reach it
  std::string host;        // with its port, if one was given
  std::string path = "/";  // before a name, encoded: "/", or "/bucket/"
  std::string region;
  std::string ca_file;  // who signs the service's certificate; empty: the system knows
};

// The URL wins over variables (AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, AWS_REGION, AWS_DEFAULT_REGION), and these over the
// config file (AWS_CONFIG_FILE, ~/.aws/config: endpoint_url, region, addressing_style of AWS_PROFILE). Without an endpoint it
// is Amazon's. The bucket stands in the path at other endpoints, unless path-style=false or the file's addressing_style say
// else.
base::Result<S3Settings> read_s3_settings(const std::string& url, const Variable& variable);

// AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN; or else those of AWS_PROFILE in AWS_SHARED_CREDENTIALS_FILE
// (~/.aws/credentials) or the config file. Read for each request: they may be changed while a member runs.
base::Result<Credentials> find_credentials(const Variable& variable);

}  // namespace backup
