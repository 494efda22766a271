#include "wire/etcd_errors.h"

#include <string>

namespace wire {

bool EtcdError::matches(std::string_view error) const {
  if (match == Match::kAnywhere) return error.find(text) != std::string_view::npos;
  return match == Match::kEnd ? error.ends_with(text) : error == text;
}

std::optional<base::Status> parse_rpc_error(std::string_view text) {
  constexpr std::string_view kSeparator = " desc = ";
  const size_t at = text.find(kSeparator);
  if (at == std::string_view::npos) return std::nullopt;
  base::Code code = base::Code::kUnknown;
  for (int number = 1; number <= static_cast<int>(base::Code::kUnauthenticated); ++number) {
    const auto candidate = static_cast<base::Code>(number);
    if (text.substr(0, at).ends_with(base::code_name(candidate))) code = candidate;
  }
  return base::Status(code, std::string(text.substr(at + kSeparator.size())));
}

bool is_alarm_text(std::string_view error) { return error.find("alarm:") != std::string_view::npos; }

bool is_corrupt_alarm_text(std::string_view error, uint64_t member_id) {
  return error.find("CORRUPT") != std::string_view::npos && error.find(std::to_string(member_id)) != std::string_view::npos;
}

}  // namespace wire
