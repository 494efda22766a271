// `etcdutl init` and its subcommands: their arguments, and what they print. cluster_folder.h does the work.
#include <absl/strings/str_join.h>

#include <filesystem>
#include <functional>
#include <sstream>

#include "base/text/shell_word.h"
#include "cli/invocation.h"
#include "io/real_disk.h"
#include "modes/utl/commands.h"
#include "modes/utl/flag_review.h"
#include "modes/utl/init/cluster_folder.h"
#include "modes/utl/init/settings.h"

namespace cli::utl {
namespace {

constexpr const char* kInitDetails =
    "Writes everything that a new cluster with TLS needs: a folder for each member, with its certificates and configuration,\n"
    "and a folder for the user root, with a certificate, a browser bundle and settings for etcdctl. Needs no network.\n\n"
    "HOST is a name or an IP address at which both clients and other members reach the member. Ports may follow it, as in\n"
    "HOST:CLIENT[:PEER[:METRICS]]. The client port defaults to 2379, and each other port to the one before it plus one.\n\n"
    "The members, clients and settings are kept in cluster.yml. After you edit that file, run the command without members to\n"
    "generate the folders again.\n";

constexpr const char* kRotateDetails =
    "Replaces both CAs in three steps, without a restart. After each step, copy the folders of all members and clients.\n\n"
    "  trust    creates the new CAs, which are then trusted beside the old ones\n"
    "  issue    signs all keys with the new CAs\n"
    "  finish   ends the trust in the old CAs, and deletes them\n";

constexpr int64_t kAppleCertificateDaysMax = 825;

struct InitFlags {
  std::string dir = "etcd-cluster";
  int64_t days = kCertificateDays;
  std::vector<std::string> extra_hosts;
  bool no_common_name = false;

  // For the output, as a shell word.
  std::string shown(const std::string& path) const { return base::shell_word(io::join(dir, path)); }
};

Exit init_failed(int code, const base::Status& status) { return fail(code, std::string(status.text())); }

Exit read_init_flags(const InitFlags& flags, IssueOptions& options) {
  if (flags.days < 1 || flags.days > kCertificateDaysMax) {
    return fail(kExitBadArguments, "--days must be between 1 and " + std::to_string(kCertificateDaysMax));
  }
  if (flags.dir.empty()) return fail(kExitBadArguments, "--dir must not be empty");
  std::error_code error;
  options.folder = std::filesystem::absolute(flags.dir, error);
  if (error) return fail(kExitError, flags.dir + ": " + error.message());
  for (const std::string& text : flags.extra_hosts) {
    const base::Result<std::string> host = canonical_host(text);
    if (!host.ok()) return fail(kExitBadArguments, "--extra-hosts: " + std::string(host.status().text()));
    options.extra_hosts.push_back(*host);
  }
  return {};
}

// Runs `operation` on the folder and prints its warnings. `print` then describes the result, before the folders to copy.
// `unchanged` names the members that need no restart, unless their settings have changed.
Exit update_folder(const Invocation& invocation, const InitFlags& flags,
                   const std::function<FolderResult(io::Disk&, const IssueOptions&)>& operation,
                   const std::function<void(std::ostream&, const FolderChanges&)>& print,
                   std::string_view unchanged = "Members") {
  IssueOptions options;
  if (Exit exit = read_init_flags(flags, options); exit.code != kExitOk) return exit;
  if (invocation.command.flags().changed("days")) options.days = static_cast<int>(flags.days);
  io::RealDisk disk;
  FolderResult changes = operation(disk, options);
  if (!changes.ok()) return init_failed(kExitError, changes.status());
  if (flags.days > kAppleCertificateDaysMax) {
    changes->warnings.push_back("macOS and iOS refuse server certificates that are valid for more than " +
                                std::to_string(kAppleCertificateDaysMax) + " days");
  }
  for (const std::string& warning : changes->warnings) invocation.terminal.err << "Warning: " << as_typed(warning) << "\n";
  std::ostream& out = invocation.terminal.out;
  std::ostringstream result;
  print(result, *changes);
  out << as_typed(result.str());
  if (changes->changed.empty()) return {};
  out << "\nCopy these folders again to where they are used:\n";
  for (const std::string& folder : changes->changed) out << "  " << flags.shown(folder) << "\n";
  if (changes->reconfigured.empty()) {
    out << unchanged << " need no restart.\n";
  } else {
    out << "Then restart these members one at a time, for their new settings: " << absl::StrJoin(changes->reconfigured, ", ")
        << "\n";
  }
  return {};
}

Exit write_members(const Invocation& invocation, const InitFlags& flags, decltype(add_members) write,
                   const std::string& advice) {
  const base::Result<InitMembers> members = parse_members(invocation.arguments);
  const base::Status valid = members.ok() ? check_distinct(*members) : members.status();
  if (!valid.ok()) return init_failed(kExitBadArguments, valid);
  if (members->empty()) return fail(kExitBadArguments, "give each member as NAME=HOST, such as m1=10.0.0.1");
  const auto operation = [&](io::Disk& disk, const IssueOptions& options) { return write(disk, options, *members); };
  const auto print = [&](std::ostream& out, const FolderChanges&) {
    for (const InitMember& member : *members) {
      out << flags.shown("members/" + member.name) << ": clients " << member.client_url() << ", peers " << member.peer_url()
          << ", metrics " << member.listen_metrics_url() << "\n";
    }
    out << "\nCopy each new member's folder to " << kInstalledFolder << " on its machine. Start the member there with\n"
        << "`systemctl restart etcd`, or with `etcd --config-file FOLDER/etcd.yml`.\n"
        << advice;
  };
  return update_folder(invocation, flags, operation, print, "The other members");
}

Exit run_init(const Invocation& invocation, const InitFlags& flags) {
  if (invocation.arguments.empty()) {
    if (!flags.extra_hosts.empty()) return fail(kExitBadArguments, "--extra-hosts needs members; or add them to cluster.yml");
    return update_folder(invocation, flags, apply_description, [&](std::ostream& out, const FolderChanges&) {
      out << "All folders match " << flags.shown("cluster.yml") << ".\n";
    });
  }
  return write_members(invocation, flags, create_cluster,
                       "When all members run, enable authentication:\n\n  . " + flags.shown("clients/root/etcdctl.env") +
                           "\n  etcdctl user add root --no-password && etcdctl auth enable\n\nKeep " + flags.shown("") +
                           " private and off the members. The certificates expire in " + std::to_string(flags.days) +
                           " days; see `etcdutl init renew`.\nFurther settings go into " + flags.shown("cluster.yml") + ".\n");
}

Exit run_init_member(const Invocation& invocation, const InitFlags& flags) {
  return write_members(invocation, flags, add_members, "A new member joins by itself.\n");
}

Exit run_init_client(const Invocation& invocation, const InitFlags& flags) {
  if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "init client needs one name");
  const std::string& name = invocation.arguments[0];
  if (const base::Status valid = check_client_name(name); !valid.ok()) return init_failed(kExitBadArguments, valid);
  const auto operation = [&](io::Disk& disk, const IssueOptions& options) {
    return add_client(disk, options, name, !flags.no_common_name);
  };
  return update_folder(invocation, flags, operation, [&](std::ostream& out, const FolderChanges&) {
    out << flags.shown("clients/" + name) << ": "
        << (flags.no_common_name
                ? "a certificate that names no user"
                : "a certificate for the user " + base::shell_word(name) + ", whom `etcdctl user add --no-password` creates")
        << "\n";
  });
}

Exit run_init_renew(const Invocation& invocation, const InitFlags& flags) {
  const auto operation = [&](io::Disk& disk, const IssueOptions& options) {
    return renew_certificates(disk, options, invocation.arguments);
  };
  return update_folder(invocation, flags, operation, [&](std::ostream& out, const FolderChanges& changes) {
    for (const std::string& folder : changes.renewed) {
      out << flags.shown(folder) << ": valid for " << changes.days.at(folder) << " days\n";
    }
  });
}

Exit revoke_names(const Invocation& invocation, const InitFlags& flags, decltype(revoke_keys) revoke, const char* advice) {
  if (invocation.arguments.empty()) return fail(kExitBadArguments, "give the name of a member or client");
  const auto operation = [&](io::Disk& disk, const IssueOptions& options) {
    return revoke(disk, options, invocation.arguments);
  };
  return update_folder(invocation, flags, operation, [&](std::ostream& out, const FolderChanges&) {
    out << "Revoked the certificates of " << absl::StrJoin(invocation.arguments, ", ")
        << ". They work at each member until it has its new folder.\n"
        << advice;
  });
}

Exit run_init_revoke(const Invocation& invocation, const InitFlags& flags) {
  return revoke_names(invocation, flags, revoke_keys, "Their folders have new keys; copy those first.\n");
}

Exit run_init_remove(const Invocation& invocation, const InitFlags& flags) {
  return revoke_names(invocation, flags, remove_from_cluster,
                      "After the copy, run `etcdctl member retire` for a member, or `etcdctl user delete` for a client.\n");
}

Exit run_init_rotate(const Invocation& invocation, const InitFlags& flags) {
  const std::string name = invocation.arguments.size() == 1 ? invocation.arguments[0] : "";
  if (name != "trust" && name != "issue" && name != "finish") {
    return fail(kExitBadArguments, "init rotate-ca needs one step: trust, then issue, then finish");
  }
  const Rotation step = name == "trust" ? Rotation::kTrust : name == "issue" ? Rotation::kIssue : Rotation::kNone;
  const auto operation = [step](io::Disk& disk, const IssueOptions& options) {
    return rotate_authorities(disk, options, step);
  };
  return update_folder(invocation, flags, operation, [step](std::ostream& out, const FolderChanges&) {
    if (step == Rotation::kNone) {
      out << "The old CAs are deleted. Each member trusts them until it has its new folder.\n";
    } else {
      out << "Once every member and client uses its new folder, run `etcdutl init rotate-ca "
          << (step == Rotation::kTrust ? "issue" : "finish") << "`.\n";
    }
  });
}

InitFlags& add_init_flags(Command& command, Exit (*work)(const Invocation&, const InitFlags&)) {
  InitFlags& values = command.run_with(work);
  command.flags().add("dir", &values.dir, "folder with the cluster's CAs, members and clients");
  command.flags().add("days", &values.days, "how long the certificates are valid, unless cluster.yml says it");
  return values;
}

std::unique_ptr<Command> make_members_command(const char* use, const char* brief,
                                              Exit (*work)(const Invocation&, const InitFlags&)) {
  auto command = std::make_unique<Command>(use, brief);
  InitFlags& values = add_init_flags(*command, work);
  command->flags().add("extra-hosts", &values.extra_hosts,
                       "further names or addresses that clients use, such as a load balancer's");
  return command;
}

}  // namespace

std::unique_ptr<Command> make_init_command() {
  auto command =
      make_members_command("init [name=host]...", "Writes certificates and configuration for a new cluster", run_init);
  command->details = kInitDetails;
  command->examples =
      "  etcdutl init m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3\n"
      "  etcdutl init m1=localhost:2379 m2=localhost:22379 m3=localhost:32379";
  command->add(make_members_command("member <name=host>...", "Writes the folder of a further member", run_init_member));
  Command& client = command->add(std::make_unique<Command>("client <user>", "Writes the folder of a further client"));
  InitFlags& values = add_init_flags(client, run_init_client);
  client.flags().add("no-common-name", &values.no_common_name, "name no user, for clients that log in and for the gRPC proxy");
  Command& renew = command->add(std::make_unique<Command>("renew [name]...", "Renews all certificates, or those of the names"));
  add_init_flags(renew, run_init_renew);
  Command& revoke = command->add(
      std::make_unique<Command>("revoke <name>...", "Revokes the keys of members or clients, and writes new ones"));
  add_init_flags(revoke, run_init_revoke);
  Command& remove =
      command->add(std::make_unique<Command>("remove <name>...", "Removes members or clients, and revokes their keys"));
  add_init_flags(remove, run_init_remove);
  Command& rotate =
      command->add(std::make_unique<Command>("rotate-ca <trust|issue|finish>", "Replaces the CAs, in three steps"));
  rotate.details = kRotateDetails;
  add_init_flags(rotate, run_init_rotate);
  return command;
}

}  // namespace cli::utl
