#include "member/quota/definition.h"

#include <algorithm>
#include <vector>

#include "base/flags.h"
#include "base/text/percent.h"
#include "base/text/split.h"

namespace member {

base::Status check_definition(const QuotaDefinition& definition) {
  const auto invalid = [](const std::string& why) { return base::Status(base::Code::kInvalidArgument, "etcdserver: " + why); };
  if (definition.prefix.empty()) return invalid("the prefix of a quota is empty; --quota-backend-bytes limits the whole store");
  if (definition.prefix.size() > kQuotaPrefixBytesMax) {
    return invalid("the prefix of a quota is longer than " + std::to_string(kQuotaPrefixBytesMax) + " bytes");
  }
  const uint64_t largest = std::max({definition.bytes, definition.keys, definition.write_rate});
  if (std::max(largest, definition.version) > kQuotaLimitMax) return invalid("a number in the quota is too large");
  if (largest == 0 && !definition.observe) return invalid("a quota needs a limit, unless it only observes");
  return {};
}

std::string encoded_quota_prefix(std::string_view prefix) { return base::percent_encoded(prefix, "/:@"); }

std::string quota_role_name(const QuotaDefinition& definition) {
  return std::string(kQuotaRolePrefix) + encoded_quota_prefix(definition.prefix) +
         ",bytes=" + std::to_string(definition.bytes) + ",keys=" + std::to_string(definition.keys) +
         ",write-rate=" + std::to_string(definition.write_rate) + (definition.observe ? ",mode=observe" : ",mode=enforce") +
         ",version=" + std::to_string(definition.version);
}

std::optional<QuotaDefinition> parse_quota_role_name(std::string_view name) {
  constexpr size_t kFields = 6;
  if (!name.starts_with(kQuotaRolePrefix)) return std::nullopt;
  const std::vector<std::string> fields = base::split(name.substr(kQuotaRolePrefix.size()), ',');
  if (fields.size() != kFields) return std::nullopt;
  const auto number = [](std::string_view field) -> uint64_t {
    const base::Result<uint64_t> parsed = base::flags::parse_uint(field.substr(field.find('=') + 1));
    return parsed.ok() ? *parsed : 0;
  };
  QuotaDefinition definition;
  definition.prefix = base::percent_decoded(fields[0]);
  definition.bytes = number(fields[1]);
  definition.keys = number(fields[2]);
  definition.write_rate = number(fields[3]);
  definition.observe = fields[4] == "mode=observe";
  definition.version = number(fields[5]);
  // The round trip rejects wrong field names, malformed numbers and other spellings.
  if (!check_definition(definition).ok() || quota_role_name(definition) != name) return std::nullopt;
  return definition;
}

}  // namespace member
