#include "ctl/dial_advice.h"

#include <unistd.h>

#include <algorithm>
#include <iostream>
#include <iterator>

namespace ctl {
namespace {

struct Cause {
  std::string_view pattern;  // text to look for in the error
  std::string_view advice;   // printed before the endpoints
};
constexpr Cause kCauses[] = {
    {"connection refused", "nothing listens at"},
    {"connect: no such file", "nothing listens at"},  // a unix socket that no longer exists
    {"looked like an HTTP/1.1 header", "not an etcd client port, possibly a peer port:"},
    {"does not look like a TLS handshake", "the server does not use TLS; use http:// and omit the certificates for"},
    {"certificate signed by unknown authority", "--cacert must name the CA that signed the certificate of"},
    {"remote error: tls: certificate required", "a client certificate (--cert, --key) is required by"},
    {"remote error: tls: bad certificate", "the client certificate (--cert, --key) was rejected by"},
    {"remote error: tls: unknown certificate authority", "the client certificate (--cert, --key) was rejected by"},
    {"error reading server preface: context deadline exceeded",
     "the server accepts connections but does not respond, and may be hung:"},
    {"error reading server preface: ", "the server closed the connection, and may require TLS (https://, --cacert):"},
};

}  // namespace

void DialAdvice::record_attempt(const std::string& endpoint, const base::Status& outcome) {
  connected_ = connected_ || outcome.ok();
  const auto cause = std::ranges::find_if(
      kCauses, [&](const Cause& entry) { return outcome.text().find(entry.pattern) != std::string_view::npos; });
  if (outcome.ok() || cause == std::end(kCauses)) return;
  const std::string advice(cause->advice);
  std::string& listed = endpoints_[advice];
  if ((", " + listed + ", ").find(", " + endpoint + ", ") != std::string::npos) return;
  listed += (listed.empty() ? "" : ", ") + endpoint;
  if (!connected_ && ::isatty(STDERR_FILENO) == 1) std::cerr << advice + " " + endpoint + "; still trying\n" << std::flush;
}

std::string DialAdvice::text() const {
  if (connected_) return {};
  std::string out;
  for (const auto& [advice, endpoints] : endpoints_) out += advice + " " + endpoints + "\n";
  return out;
}

}  // namespace ctl
