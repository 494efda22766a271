#include "wire/etcd_errors.h"

#include <cstdlib>
#include <string>

namespace wire {

bool EtcdError::matches(std::string_view error) const {
  if (match == Match::kAnywhere) return error.find(text) != std::string_view::npos;
  return match == Match::kEnd ? error.ends_with(text) : error == text;
}

std::string_view without_server_prefix(std::string_view error) {
  return error.starts_with(kServerPrefix) ? error.substr(kServerPrefix.size()) : error;
}

std::string_view without_server_prefix_if_mvcc(std::string_view error) {
  const std::string_view rest = without_server_prefix(error);
  return rest.starts_with("mvcc: ") ? rest : error;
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

StatusProblem parse_status_problem(std::string_view error) {
  using Kind = StatusProblem::Kind;
  // The text after the first `begin`, up to `end`. Empty if there is no `begin`.
  const auto between = [error](std::string_view begin, char end) {
    const size_t at = error.find(begin);
    const std::string_view rest = at == std::string_view::npos ? std::string_view() : error.substr(at + begin.size());
    return std::string(rest.substr(0, rest.find(end)));
  };
  if (etcd_errors::kNoLeader.matches(error)) return {Kind::kNoLeader, ""};
  if (error.starts_with(kDivergedPrefix)) return {Kind::kDiverged, between("(", ')')};
  if (error.starts_with(kDisputedPrefix)) return {Kind::kDisputed, between("(", ')')};
  if (error.starts_with(kIncompatibleMemberPrefix)) {
    return {Kind::kIncompatibleMember, std::string(error.substr(kIncompatibleMemberPrefix.size()))};
  }
  if (error.find("alarm:") == std::string_view::npos) return {};
  return {Kind::kAlarm, between("alarm:", ' '), std::strtoull(between("memberID:", ' ').c_str(), nullptr, 10)};
}

}  // namespace wire
