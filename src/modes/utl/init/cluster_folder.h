// The folder that `etcdutl init` writes:
//
//   cluster.yml    the description (description.h), from which the members' and clients' folders are generated
//   ca/            ca.crt ca.key ca.crl, the same for peer-ca, and token; stays with the administrator
//                  issued (ledger.h); applied.yml, the description as of the last command; next-* during a rotation
//   members/NAME/  etcd.yml service.env ca.crt ca.crl server.crt server.key peer-ca.crt peer-ca.crl peer.crt peer.key
//   clients/NAME/  etcdctl.env ca.crt client.crt client.key browser.p12 browser.password
//
// Every operation reads the description, changes it, and brings all folders into line with it. A folder of an earlier release,
// which has ca/members instead, gets its description first, even if the operation is then refused.
//
// Invariants:
// - Peers have their own CA, so neither port accepts the other's certificates. No member's certificate has a common name, which
//   would be a user.
// - Only a revocation replaces a key. Everything else signs the same keys again, so a member that reloads its files at any
//   moment finds a matching pair.
// - No edit of a member's etcd.yml is lost: it moves into the description.
// - Only files that an operation wrote are ever deleted, because a member may keep its data in its folder.
// - An operation computes all its files before it writes any, and can be repeated if writing fails.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/status.h"
#include "io/disk.h"
#include "modes/utl/init/description.h"
#include "modes/utl/init/members.h"

namespace cli::utl {

struct IssueOptions {
  std::string folder;                    // absolute
  std::optional<int> days;               // recorded for what is created, and otherwise used once; nullopt: as recorded
  std::vector<std::string> extra_hosts;  // canonical; added to new server certificates
};

// What an operation has done. Folders are relative to IssueOptions::folder.
struct FolderChanges {
  std::set<std::string> changed;       // folders that existed, and must be copied again
  std::set<std::string> reconfigured;  // members that need a restart after that
  std::vector<std::string> renewed;
  std::map<std::string, int> days;  // of those
  std::vector<std::string> warnings;
};
using FolderResult = base::Result<FolderChanges>;

// Creates both CAs, the members' folders and the client `root`.
FolderResult create_cluster(io::Disk& disk, const IssueOptions& options, const InitMembers& members);

// Applies the description as it is. Unlike the other operations, it also writes folders that are missing, with new keys.
FolderResult apply_description(io::Disk& disk, const IssueOptions& options);

// A listed member whose folder has been removed is replaced, and its certificates are revoked.
FolderResult add_members(io::Disk& disk, const IssueOptions& options, const InitMembers& added);

// `is_user`: the certificate has `name` as its common name; otherwise it has none.
FolderResult add_client(io::Disk& disk, const IssueOptions& options, const std::string& name, bool is_user);

// These take the names of members and clients, or their folders, such as "clients/root".
// Without names, it renews all certificates.
FolderResult renew_certificates(io::Disk& disk, const IssueOptions& options, const std::vector<std::string>& names);
// Revokes all their certificates, and gives them new keys.
FolderResult revoke_keys(io::Disk& disk, const IssueOptions& options, const std::vector<std::string>& names);
// Revokes all their certificates, and deletes them from the description and the disk.
FolderResult remove_from_cluster(io::Disk& disk, const IssueOptions& options, const std::vector<std::string>& names);

// Takes the step of a CA rotation that leads to `step`, or repeats it. kFailedPrecondition: it is not the next one.
FolderResult rotate_authorities(io::Disk& disk, const IssueOptions& options, Rotation step);

}  // namespace cli::utl
