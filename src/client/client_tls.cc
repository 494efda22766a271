#include "client/client_tls.h"

#include "net/tls/tls_policy.h"

namespace client {
namespace {

using base::Result;

enum class Scheme { kDropTls, kRequireTls, kOptional };

Scheme scheme_of(std::string_view endpoint) {
  if (endpoint.starts_with("https://") || endpoint.starts_with("unixs:")) return Scheme::kRequireTls;
  if (endpoint.starts_with("http://")) return Scheme::kDropTls;
  return Scheme::kOptional;
}

}  // namespace

Result<std::shared_ptr<net::TlsPolicy>> open_tls(const TlsFiles& files, const std::string& first_endpoint, bool http2) {
  const bool named =
      !files.certificate.empty() || !files.key.empty() || !files.trusted_ca.empty() || !files.server_name.empty();
  const Scheme scheme = scheme_of(first_endpoint);
  const bool wanted = named || !files.insecure_transport || files.insecure_skip_verify || scheme == Scheme::kRequireTls;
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
  if (policy.ok() && scheme == Scheme::kDropTls) policy->reset();  // the files had to be right nevertheless
  return policy;
}

std::vector<std::string> with_scheme(const std::vector<std::string>& endpoints, bool tls) {
  std::vector<std::string> out;
  for (const std::string& endpoint : endpoints) {
    std::string_view rest = endpoint;
    std::string_view scheme = tls ? "https://" : "";
    for (const std::string_view known : {"https://", "http://"}) {
      if (!rest.starts_with(known)) continue;
      rest.remove_prefix(known.size());
      scheme = tls ? "https://" : "http://";
      break;
    }
    for (const std::string_view known : {"unixs:", "unix:"}) {
      if (!rest.starts_with(known)) continue;
      rest.remove_prefix(known.size());
      scheme = tls ? "unixs:" : "unix:";
      break;
    }
    if (rest.find("://") != std::string_view::npos) scheme = "";
    out.push_back(std::string(scheme) + std::string(rest));
  }
  return out;
}

}  // namespace client
