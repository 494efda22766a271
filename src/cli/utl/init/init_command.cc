// `etcdutl init` and its subcommands: their arguments, and what they print. cluster_folder.h does the work.
#include <filesystem>
#include <ostream>

#include "cli/utl/commands.h"
#include "cli/utl/flag_review.h"
#include "cli/utl/init/cluster_folder.h"
#include "cli/utl/init/settings.h"
#include "io/real_disk.h"

namespace cli::utl {
namespace {

constexpr const char* kInitDetails =
    "Writes everything that a new cluster with TLS needs: a folder for each member, with its certificates and configuration,\n"
    "and a folder for the user root, with a certificate, a browser bundle and settings for etcdctl. Needs no network.\n\n"
    "HOST is a name or an IP address at which both clients and other members reach the member. Ports may follow it, as in\n"
    "HOST:CLIENT[:PEER[:METRICS]]. The client port defaults to 2379, and each other port to the one before it plus one.\n";

struct InitFlags {
  std::string dir = "etcd-cluster";
  int64_t days = IssueOptions().days;
  std::vector<std::string> extra_hosts;
  bool no_common_name = false;

  // For the output, as a shell word.
  std::string shown(const std::string& path) const { return shell_word(io::join(dir, path)); }
};

Exit init_failed(int code, const base::Status& status) { return fail(code, std::string(status.text())); }

Exit read_init_flags(const InitFlags& flags, IssueOptions& options) {
  if (flags.days < 1 || flags.days > kCertificateDaysMax) {
    return fail(kExitBadArguments, "--days must be between 1 and " + std::to_string(kCertificateDaysMax));
  }
  options.days = static_cast<int>(flags.days);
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

Exit write_members(const Invocation& invocation, const InitFlags& flags, decltype(add_members) write) {
  IssueOptions options;
  if (Exit exit = read_init_flags(flags, options); exit.code != kExitOk) return exit;
  const base::Result<InitMembers> members = parse_members(invocation.arguments);
  const base::Status valid = members.ok() ? check_distinct(*members) : members.status();
  if (!valid.ok()) return init_failed(kExitBadArguments, valid);
  if (members->empty()) return fail(kExitBadArguments, "give each member as NAME=HOST, such as m1=10.0.0.1");
  io::RealDisk disk;
  if (const base::Status written = write(disk, options, *members); !written.ok()) return init_failed(kExitError, written);
  std::ostream& out = invocation.terminal.out;
  for (const InitMember& member : *members) {
    out << flags.shown("members/" + member.name) << ": clients " << member.client_url() << ", peers " << member.peer_url()
        << ", metrics " << member.listen_metrics_url() << "\n";
  }
  out << "\nCopy each member's folder to " << kInstalledFolder << " on its machine and run `systemctl restart etcd` there,\n"
      << "or run `etcd --config-file FOLDER/etcd.yml`.\n";
  return {};
}

Exit run_init(const Invocation& invocation, const InitFlags& flags) {
  if (Exit exit = write_members(invocation, flags, create_cluster); exit.code != kExitOk) return exit;
  invocation.terminal.out << "When all members run, enable authentication:\n\n  . " << flags.shown("clients/root/etcdctl.env")
                          << "\n  etcdctl user add root --no-password && etcdctl auth enable\n\nKeep " << flags.shown("")
                          << " private and off the members. The certificates expire in " << flags.days
                          << " days; see `etcdutl init renew`.\n";
  return {};
}

Exit run_init_member(const Invocation& invocation, const InitFlags& flags) {
  if (Exit exit = write_members(invocation, flags, add_members); exit.code != kExitOk) return exit;
  invocation.terminal.out
      << "A new member joins by itself. The other members' etcd.yml now list it: copy them again, for their "
         "next start.\n";
  return {};
}

Exit run_init_client(const Invocation& invocation, const InitFlags& flags) {
  IssueOptions options;
  if (Exit exit = read_init_flags(flags, options); exit.code != kExitOk) return exit;
  if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "init client needs one name");
  const std::string& name = invocation.arguments[0];
  if (const base::Status valid = check_client_name(name); !valid.ok()) return init_failed(kExitBadArguments, valid);
  io::RealDisk disk;
  const base::Status written = add_client(disk, options, name, !flags.no_common_name);
  if (!written.ok()) return init_failed(kExitError, written);
  invocation.terminal.out << flags.shown("clients/" + name) << ": "
                          << (flags.no_common_name ? "a certificate that names no user"
                                                   : "a certificate for the user " + shell_word(name) +
                                                         ", whom `etcdctl user add --no-password` creates")
                          << "\n";
  return {};
}

Exit run_init_renew(const Invocation& invocation, const InitFlags& flags) {
  IssueOptions options;
  if (Exit exit = read_init_flags(flags, options); exit.code != kExitOk) return exit;
  io::RealDisk disk;
  const base::Result<std::vector<std::string>> renewed = renew_certificates(disk, options, invocation.arguments);
  if (!renewed.ok()) return init_failed(kExitError, renewed.status());
  for (const std::string& folder : *renewed) {
    invocation.terminal.out << flags.shown(folder) << ": valid for " << flags.days << " days\n";
  }
  invocation.terminal.out << "\nCopy the .crt files to where they are used. Members need no restart.\n";
  return {};
}

InitFlags& add_init_flags(Command& command, Exit (*work)(const Invocation&, const InitFlags&)) {
  InitFlags& values = command.run_with(work);
  command.flags().add("dir", &values.dir, "folder with the cluster's CAs, members and clients");
  command.flags().add("days", &values.days, "how long the certificates are valid");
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
      make_members_command("init <name=host>...", "Writes certificates and configuration for a new cluster", run_init);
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
  return command;
}

}  // namespace cli::utl
