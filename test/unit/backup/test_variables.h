// An environment for the S3 tests, which must not depend on that of the process.
#pragma once

#include <map>
#include <string>

#include "backup/s3/aws_config.h"

namespace backup {

using Variables = std::map<std::string, std::string>;

inline Variable from(Variables variables) {
  return [variables = std::move(variables)](const char* name) {
    const auto found = variables.find(name);
    return found == variables.end() ? std::string() : found->second;
  };
}

}  // namespace backup
