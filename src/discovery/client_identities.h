// Members have no credentials for each other's client ports. These are the certificates that such a port may accept.
#pragma once

#include <string>
#include <vector>

#include "client/client.h"
#include "cluster/config.h"

namespace discovery {

inline std::vector<client::TlsFiles> client_identities(const cluster::Config& config, const std::string& url) {
  if (!url.starts_with("https:") && !url.starts_with("unixs:")) return {client::TlsFiles()};
  std::vector<client::TlsFiles> identities;
  for (const cluster::TlsConfig* side : {&config.client_tls, &config.peer_tls}) {
    client::TlsFiles& files = identities.emplace_back();
    files.certificate = side->client_cert_file.empty() ? side->cert_file : side->client_cert_file;
    files.key = side->client_key_file.empty() ? side->key_file : side->client_key_file;
    files.trusted_ca = config.client_tls.trusted_ca_file.empty() ? side->trusted_ca_file : config.client_tls.trusted_ca_file;
    files.insecure_skip_verify = config.client_tls.auto_tls && !config.client_tls.has_key_pair();
  }
  return identities;
}

}  // namespace discovery
