#include "modes/ctl/dial_advice.h"

#include <unistd.h>

#include <iostream>

namespace ctl {
namespace {

// The endpoints are printed after it. Empty: there is none.
std::string advice_for(base::Cause cause, bool has_certificate) {
  switch (cause) {
    case base::Cause::kConnectionRefused:
    case base::Cause::kNoSuchFile:  // a unix socket that no longer exists
      return "nothing listens at";
    case base::Cause::kNotHttp2:
      return "not an etcd client port, possibly a peer port:";
    case base::Cause::kNotTls:
      return "the server does not use TLS; use http:// and omit the certificates for";
    case base::Cause::kUnknownAuthority:
      return "--cacert must name the CA that signed the certificate of";
    case base::Cause::kCertificateRequired:
      return "a client certificate (--cert, --key) is required by";
    case base::Cause::kCertificateRejected:
      return "the client certificate (--cert, --key) was rejected by";
    case base::Cause::kCertificateExpired:
      return "the client certificate has expired; renew it (--cert, --key), or check the clock of";
    case base::Cause::kNoResponse:
      return "the server accepts connections but does not respond; it may lack a quorum, or be stuck:";
    case base::Cause::kClosedWithoutResponse:
      if (has_certificate) return "the client certificate may be revoked or not allowed; the connection was closed by";
      return "the server closed the connection, and may require TLS (https://, --cacert):";
    default:
      return "";
  }
}

}  // namespace

void DialAdvice::record_attempt(const std::string& endpoint, const base::Status& outcome, bool has_certificate) {
  connected_ = connected_ || outcome.ok();
  const std::string advice = advice_for(outcome.cause(), has_certificate);
  if (advice.empty()) return;
  if (outcome.cause() == base::Cause::kUnknownAuthority || outcome.cause() == base::Cause::kCertificateRejected)
    may_be_peer_port_ = true;
  std::string& listed = endpoints_[advice];
  if ((", " + listed + ", ").find(", " + endpoint + ", ") != std::string::npos) return;
  listed += (listed.empty() ? "" : ", ") + endpoint;
  if (!connected_ && ::isatty(STDERR_FILENO) == 1) std::cerr << advice + " " + endpoint + "; still trying\n" << std::flush;
}

std::string DialAdvice::text() const {
  if (connected_) return {};
  std::string out;
  for (const auto& [advice, endpoints] : endpoints_) out += advice + " " + endpoints + "\n";
  if (may_be_peer_port_) out += "if the certificates are right, check that this is a client port and not a peer port\n";
  return out;
}

}  // namespace ctl
