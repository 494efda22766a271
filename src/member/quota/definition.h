// The definition of a prefix quota, and the name of the role that stores it. Pure.
//
//   etcd-quota:/registry/events/,bytes=2000000000,keys=1000000,write-rate=5000000,mode=enforce,version=7
//
// The prefix is percent-encoded. Of several roles with one prefix, the one with the highest version is in force.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace member {

inline constexpr std::string_view kQuotaRolePrefix = "etcd-quota:";
inline constexpr size_t kQuotaPrefixBytesMax = 1024;
inline constexpr uint64_t kQuotaLimitMax = uint64_t{1} << 62;

// A limit of 0 is no limit.
struct QuotaDefinition {
  std::string prefix;
  uint64_t bytes = 0;
  uint64_t keys = 0;
  uint64_t write_rate = 0;  // bytes per second
  bool observe = false;     // writes that exceed a limit are counted, but not refused
  uint64_t version = 0;

  friend bool operator==(const QuotaDefinition&, const QuotaDefinition&) = default;
};

// kInvalidArgument: the prefix is empty or too long, a number is too large, or there is nothing to enforce.
base::Status check_definition(const QuotaDefinition& definition);

// The prefix as printable ASCII, as role names and metric labels have it.
std::string encoded_quota_prefix(std::string_view prefix);
std::string quota_role_name(const QuotaDefinition& definition);
// nullopt: `name` is not what quota_role_name() returns for a valid definition.
std::optional<QuotaDefinition> parse_quota_role_name(std::string_view name);

}  // namespace member
