// The environment variables and the two INI files that configure AWS's tools. Blocking; any thread.
// Source: "AWS SDKs and Tools Reference Guide": file format, service-specific endpoints.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "base/status.h"

namespace backup {

// Looks up an environment variable; empty if it is not set.
using Variable = std::function<std::string(const char* name)>;
std::string variable_of_process(const char* name);

// The settings of one section. Keys are in lower case; `b` indented under `a =` has the key "a.b".
using IniSection = std::map<std::string, std::string>;
// Empty if the key is absent.
std::string setting(const IniSection& section, const std::string& key);

// The profile that AWS_PROFILE or AWS_DEFAULT_PROFILE selects. A file or section that does not exist reads as empty.
struct AwsProfile {
  std::string name;
  std::string credentials_path;
  base::Status selection;  // an error if a variable names a profile that neither file has, or the two variables differ
  IniSection config;       // from AWS_CONFIG_FILE or ~/.aws/config
  IniSection credentials;  // from AWS_SHARED_CREDENTIALS_FILE or ~/.aws/credentials
  IniSection services;     // the [services NAME] section that `config` refers to
};
// Fails if a file that a variable names is unreadable, or if the profile refers to a services section that does not exist:
// ignoring either could send the backup to another service.
base::Result<AwsProfile> read_aws_profile(const Variable& variable);

// A setting of the profile. The credentials file overrides the config file, and the variable `name`, unless null, both.
std::string profile_value(const Variable& variable, const AwsProfile& profile, const char* name, const std::string& key);

// The configured endpoint of `service` ("s3", "sts"), whose own variable is `service_variable`; empty for Amazon's.
std::string configured_endpoint(const Variable& variable, const AwsProfile& profile, const std::string& service,
                                const char* service_variable);
// "s3.eu-west-1.amazonaws.com", or its FIPS or dual-stack variant if that is configured. Fails if there is no such variant, or
// if the setting is neither true nor false.
base::Result<std::string> amazon_host(const Variable& variable, const AwsProfile& profile, const std::string& service,
                                      const std::string& region);
// The region without the "fips-" or "-fips" by which its name may ask for FIPS endpoints.
std::string plain_region(const std::string& region);

}  // namespace backup
