#include "client/retry.h"

#include <array>
#include <optional>

#include "rpc/client/client_response.h"
#include "wire/etcd_errors.h"

namespace client {

Recovery recovery_after(Operation operation, const base::Status& failure, Alternatives alternatives) {
  using enum Recovery;
  using base::Code;
  struct Rule {
    bool applies;
    std::array<std::optional<Recovery>, 5> recovery;  // by Operation
  };
  constexpr std::nullopt_t kBelow = std::nullopt;  // The rules below decide.
  const Code code = failure.code();
  const bool is_cancelled = code == Code::kDeadlineExceeded || code == Code::kCancelled;
  const bool needs_token = alternatives.new_token && is_token_refusal(failure);
  const bool needs_voter = alternatives.other_endpoint && wire::etcd_errors::kNotForLearner.matches(failure);
  const bool has_no_leader = wire::etcd_errors::kNoLeader.matches(failure);
  // clang-format off
  const Rule rules[] = {
      //                               read             write            login    watch    watch awaiting leader
      {has_no_leader,                 {kRepeat,         kEnd,            kEnd,    kEnd,    kRepeat}},
      {rpc::is_stream_reset(failure), {kBelow,          kBelow,          kBelow,  kRepeat, kRepeat}},
      {is_cancelled,                  {kEnd,            kEnd,            kEnd,    kEnd,    kEnd}},
      {needs_token,                   {kLogInAndRepeat, kLogInAndRepeat, kEnd,    kBelow,  kBelow}},
      {needs_voter,                   {kRepeat,         kRepeat,         kRepeat, kBelow,  kBelow}},
      {code == Code::kUnavailable,    {kRepeat,         kEnd,            kEnd,    kRepeat, kRepeat}},
      {code == Code::kInternal,       {kEnd,            kEnd,            kEnd,    kRepeat, kRepeat}},
  };
  // clang-format on
  for (const Rule& rule : rules) {
    const std::optional<Recovery> recovery = rule.recovery[static_cast<size_t>(operation)];
    if (rule.applies && recovery) return *recovery;
  }
  return kEnd;
}

bool is_token_refusal(const base::Status& failure) {
  namespace errors = wire::etcd_errors;
  return errors::kInvalidToken.matches(failure) || errors::kAuthRevisionOld.matches(failure) ||
         errors::kUserEmpty.matches(failure);
}

bool exceeds_request_limits(const base::Status& failure) {
  namespace errors = wire::etcd_errors;
  return errors::kRequestTooLarge.matches(failure) || errors::kMessageTooLarge.matches(failure) ||
         errors::kTooManyOperations.matches(failure);
}

}  // namespace client
