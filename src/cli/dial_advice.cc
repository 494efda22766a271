#include "cli/dial_advice.h"

#include <absl/strings/str_join.h>

#include <algorithm>
#include <iostream>
#include <map>

#include "cli/text.h"

namespace cli {
namespace {

// The endpoints are printed after it. Empty: there is none.
std::string advice_for(const std::string& endpoint, const base::Status& outcome, bool has_certificate) {
  if (outcome.ok()) return "connected to";
  switch (outcome.cause()) {
    case base::Cause::kConnectionRefused:
    case base::Cause::kNoSuchFile:  // a unix socket that no longer exists
      return "nothing listens at";
    case base::Cause::kNotHttp2:
      return "not an etcd client port, possibly a peer port:";
    case base::Cause::kNotTls:
      return "the server does not use TLS; use http:// and omit the certificates for";
    case base::Cause::kUnknownAuthority:
      return "--cacert must name the CA that signed the certificate of";
    case base::Cause::kOutdatedCertificate:
      return "the server's certificate or its CA has expired or is not valid yet; check the clock, or renew it at";
    case base::Cause::kCertificateRequired:
      return "a client certificate (--cert, --key) is required by";
    case base::Cause::kCertificateRejected:
      return "the client certificate (--cert, --key) was rejected by";
    case base::Cause::kCertificateExpired:
      return "the client certificate has expired; renew it (--cert, --key), or check the clock of";
    case base::Cause::kNoResponse:
      return "the server accepts connections but does not respond; it may lack a quorum, or be stuck:";
    case base::Cause::kClosedWithoutResponse:
      if (has_certificate && !endpoint.starts_with("http:")) {
        return "the client certificate may be revoked or not allowed, so get a new one; the connection was closed by";
      }
      return "the server closed the connection; it may be a gateway without members, or may require TLS (https://, --cacert):";
    default:
      return "";
  }
}

// For a failure without advice: its innermost text, without gRPC's wrapping.
std::string unexplained(const base::Status& why) {
  std::string text(why.text());
  if (const auto inner = unquote(text.substr(std::min(text.find('"'), text.size()))); inner.ok()) text = *inner;
  for (const std::string_view layer : {"transport: ", "Error while dialing: ", "authentication handshake failed: "}) {
    if (text.starts_with(layer)) text.erase(0, layer.size());
  }
  return text + ": cannot connect to";
}

// A server's error has no cause, but the client words it in one of these ways.
bool is_server_error(std::string_view error) {
  constexpr std::string_view kMarks[] = {"etcdserver: ", "rpc error: "};
  return std::ranges::any_of(kMarks, [error](std::string_view mark) { return error.find(mark) != std::string_view::npos; });
}

}  // namespace

void DialAdvice::record_attempt(const std::string& endpoint, const base::Status& outcome, bool has_certificate) {
  connected_ = connected_ || outcome.ok();
  if (outcome.ok()) reported_.erase(endpoint);
  const Attempt attempt{endpoint, outcome, advice_for(endpoint, outcome, has_certificate)};
  const auto known = std::ranges::find(attempts_, endpoint, &Attempt::endpoint);
  if (known == attempts_.end()) return attempts_.push_back(attempt);
  // A reset can overtake the server's TLS alert, and must not hide a cause that is already known.
  const bool is_vague = attempt.advice.empty() || outcome.cause() == base::Cause::kClosedWithoutResponse;
  if (!is_vague || known->outcome.ok() || known->advice.empty()) *known = attempt;
}

// `why` is ok if a request was sent and has no response.
void DialAdvice::report_wait(const std::string& label, const std::string& endpoint, const base::Status& why,
                             bool has_certificate) {
  if (!reported_.insert(endpoint).second) return;
  const std::string advice =
      why.ok() ? "the cluster may lack a quorum: no response from" : advice_for(endpoint, why, has_certificate);
  std::cerr << label + (advice.empty() ? unexplained(why) : advice) + " " + endpoint + "; still trying\n" << std::flush;
}

std::vector<std::string> DialAdvice::lines(bool with_unexplained) const {
  std::map<std::string, std::vector<std::string>> by_advice;
  bool may_be_peer_port = false;  // A peer port often has another CA.
  for (const auto& [endpoint, outcome, advice] : attempts_) {
    if (!advice.empty() || with_unexplained) by_advice[advice.empty() ? unexplained(outcome) : advice].push_back(endpoint);
    may_be_peer_port |=
        outcome.cause() == base::Cause::kUnknownAuthority || outcome.cause() == base::Cause::kCertificateRejected;
  }
  std::vector<std::string> out;
  for (const auto& [advice, endpoints] : by_advice) out.push_back(advice + " " + absl::StrJoin(endpoints, ", "));
  if (may_be_peer_port) out.emplace_back("if the certificates are right, check that this is a client port and not a peer port");
  return out;
}

std::string DialAdvice::text() const {
  if (connected_) return {};
  std::string out;
  for (const std::string& line : lines(/*with_unexplained=*/false)) out += line + "\n";
  return out;
}

std::string DialAdvice::one_line(const Exit& failure, const std::vector<std::string>& endpoints) const {
  const auto& [code, error, timed_out] = failure;
  if (attempts_.empty()) return timed_out ? "no response in time from " + absl::StrJoin(endpoints, ", ") : error;
  const std::string known = absl::StrJoin(lines(/*with_unexplained=*/true), "; ");
  if (!connected_) return known;
  const bool all_connected = std::ranges::all_of(attempts_, &base::Status::ok, &Attempt::outcome);
  if (error.empty() || (all_connected && !timed_out && !is_server_error(error))) return error;
  return error + (timed_out ? "; the cluster may lack a quorum (" : " (") + known + ")";
}

}  // namespace cli
