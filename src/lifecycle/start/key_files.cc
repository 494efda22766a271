#include "lifecycle/start/key_files.h"

#include "backup/keys.h"
#include "cluster/transport_security.h"
#include "member/access/tokens.h"

namespace lifecycle {

base::Status check_key_files(cluster::Config config) {
  const bool makes_peer_files =
      config.peer_tls.auto_tls && config.peer_tls.cert_file.empty() && config.peer_tls.key_file.empty();
  config.peer_tls.auto_tls = config.client_tls.auto_tls = false;
  const auto peers = cluster::open_tls(config, cluster::TlsSide::kMembers);
  base::Status status = peers.status();
  if (status.ok() && !makes_peer_files) status = cluster::dial_options(config, *peers).status();
  if (status.ok()) status = cluster::open_tls(config, cluster::TlsSide::kClients).status();
  if (status.ok() && !config.backup_key_file.empty()) status = backup::Keys::read(config.backup_key_file).status();
  if (!status.ok()) return status;
  status = member::Tokens::check_keys(config.auth_token);
  return status.ok() ? status : status.with_context("--auth-token");
}

}  // namespace lifecycle
