// The folder that `etcdutl init` writes:
//
//   ca/            ca.crt ca.key peer-ca.crt peer-ca.key token members     stays with the administrator
//   members/NAME/  etcd.yml service.env ca.crt server.crt server.key peer-ca.crt peer.crt peer.key
//   clients/NAME/  etcdctl.env ca.crt client.crt client.key browser.p12 browser.password
//
// Invariants:
// - Peers have their own CA, so neither port accepts the other's certificates. No member's certificate has a common name, which
//   would be a user.
// - A key is written once, into a new folder. Renewal signs the same keys again, so a member that reloads its files at any
// moment
//   finds a matching pair.
// - An operation computes all its files before it writes any, and removes the folders that it created if writing fails.
#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "cli/utl/init/members.h"
#include "io/disk.h"

namespace cli::utl {

inline constexpr int kCertificateDaysMax = 3650;

struct IssueOptions {
  std::string folder;  // absolute
  int days = 365;
  std::vector<std::string> extra_hosts;  // canonical; added to new server certificates
};

// Creates both CAs, the members' folders and the client `root`.
base::Status create_cluster(io::Disk& disk, const IssueOptions& options, const InitMembers& members);

// Creates the members' folders, and updates the list of members in all others. A listed member whose folder has been removed is
// replaced.
base::Status add_members(io::Disk& disk, const IssueOptions& options, const InitMembers& added);

// `is_user`: the certificate has `name` as its common name; otherwise it has none.
base::Status add_client(io::Disk& disk, const IssueOptions& options, const std::string& name, bool is_user);

// Renews the certificates of the members and clients with these names, or of all if there are none. Returns their folders,
// relative to `options.folder`.
base::Result<std::vector<std::string>> renew_certificates(io::Disk& disk, const IssueOptions& options,
                                                          const std::vector<std::string>& names);

}  // namespace cli::utl
