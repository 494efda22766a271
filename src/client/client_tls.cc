#include "client/client_tls.h"

#include "base/text/scheme.h"
#include "net/tls/tls_policy.h"
#include "net/url.h"

namespace client {

using base::Result;

Result<std::shared_ptr<net::TlsPolicy>> open_tls(const TlsFiles& files, const std::string& first_endpoint, bool http2) {
  const bool named =
      !files.certificate.empty() || !files.key.empty() || !files.trusted_ca.empty() || !files.server_name.empty();
  const net::SchemeAndRest first = net::split_scheme(first_endpoint);
  const bool wanted = named || !files.insecure_transport || files.insecure_skip_verify || first.is_tls();
  if (!wanted) return std::shared_ptr<net::TlsPolicy>();
  net::TlsOptions options;
  options.cert_file = files.certificate;
  options.key_file = files.key;
  options.trusted_ca_file = files.trusted_ca;
  options.skip_verify = files.insecure_skip_verify;
  options.no_common_name = files.no_common_name;
  options.only_dials = true;
  options.dials_http2 = http2;
  Result<std::shared_ptr<net::TlsPolicy>> policy = net::TlsPolicy::open(options);
  if (policy.ok() && first.scheme == "http") policy->reset();  // the files had to be right nevertheless
  return policy;
}

std::vector<std::string> with_scheme(const std::vector<std::string>& endpoints, bool tls) {
  std::vector<std::string> out;
  for (const std::string& endpoint : endpoints) {
    const net::SchemeAndRest split = net::split_scheme(endpoint);
    if (split.is_unix()) {
      out.push_back((tls ? "unixs" : "unix") + endpoint.substr(split.scheme.size()));
    } else if (base::has_scheme(split.rest)) {  // an unknown scheme
      out.emplace_back(split.rest);
    } else {
      out.push_back((tls ? "https://" : split.scheme.empty() ? "" : "http://") + std::string(split.rest));
    }
  }
  return out;
}

}  // namespace client
