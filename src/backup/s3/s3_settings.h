// Where a bucket is and how to talk to it, from the backup URL and AWS's configuration (aws_config.h). Errors never show a
// secret, nor a URL that might hold one.
//
//   s3://bucket/prefix?endpoint=https://host:port&region=eu-west-1&path-style=true&sse=aws:kms
#pragma once

#include <string>

#include "backup/s3/aws_config.h"
#include "backup/s3/s3_signature.h"
#include "base/clock.h"
#include "base/status.h"

namespace backup {

struct S3Settings {
  std::string bucket;
  std::string prefix;  // of all keys: empty, or ends with a slash
  bool is_tls = true;
  std::string host;        // with its port, if one was given
  std::string path = "/";  // what precedes a key in a request, encoded: "/" or "/bucket/"
  std::string region;
  std::string given_region;    // the same as it was configured, which may ask for FIPS endpoints
  std::string ca_file;         // empty: the system's certificate authorities
  Pairs encryption_headers;    // server-side encryption, sent when an object is created
  bool instance_role = false;  // the URL allows credentials from EC2 instance metadata
  base::Duration stall_timeout = std::chrono::seconds(30);
};

// The URL overrides the environment, which overrides the config file. Without an endpoint the service is Amazon's. Other
// endpoints get the bucket in the path, unless path-style=false or the profile's addressing_style says otherwise.
base::Result<S3Settings> read_s3_settings(const std::string& url, const Variable& variable);

}  // namespace backup
