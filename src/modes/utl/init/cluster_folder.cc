#include "modes/utl/init/cluster_folder.h"

#include <algorithm>
#include <array>
#include <filesystem>

#include "backup/object_store.h"
#include "base/text/trimmed.h"
#include "modes/server/flags.h"
#include "modes/utl/flag_review.h"
#include "modes/utl/init/ledger.h"
#include "modes/utl/init/settings.h"
#include "modes/utl/init/staged_folder.h"
#include "net/tls/issuer.h"

namespace cli::utl {
namespace {

using base::Code;
using base::Status;
using CertificateKind = net::CertificateRequest::Kind;
using HostList = std::vector<std::string>;

constexpr int kAuthorityDays = 30 * 365;
constexpr const char* kDescriptionFile = "cluster.yml";
constexpr const char* kAppliedFile = "ca/applied.yml";
constexpr const char* kLedgerFile = "ca/issued";
constexpr std::array kLoopbackHosts{"localhost", "127.0.0.1", "::1"};  // for SSH tunnels
constexpr std::array kGeneratedFiles{"etcd.yml",    "service.env", "ca.crt",      "ca.crl",      "server.crt",
                                     "server.key",  "peer-ca.crt", "peer-ca.crl", "peer.crt",    "peer.key",
                                     "etcdctl.env", "client.crt",  "client.key",  "browser.p12", "browser.password"};

bool is_member_folder(const std::string& folder) { return folder.starts_with("members/"); }

// The paths of a folder's certificates and keys, without their endings.
std::vector<std::string> stems_in(const std::string& folder) {
  if (is_member_folder(folder)) return {folder + "/server", folder + "/peer"};
  return {folder + "/client"};
}

void add_missing(const HostList& more, HostList& hosts) {
  for (const std::string& host : more) {
    if (std::ranges::count(hosts, host) == 0) hosts.push_back(host);
  }
}

// The line number would be that of the generated file.
std::string note_text(const Note& note) {
  std::string text = note.msg + ": " + std::string(note.fields.front().value_json());
  for (const base::log::Field& field : note.fields) {
    if (field.key() == "did-you-mean") text += "; did you mean " + std::string(field.value_json()) + "?";
  }
  return text;
}

// The oldest folders have only ca/members. This writes the description of one; the next operation generates all else that it
// lacks. cluster.yml is written last, so an interrupted upgrade is repeated.
Status upgrade_folder(StagedFolder files) {
  const std::string list = "ca/members";
  if (!files.exists(list)) return {};
  files.remove(list);
  if (files.exists(kDescriptionFile)) return files.commit();
  const auto inspect = [&files](const std::string& path) -> std::optional<net::CertificateFacts> {
    if (!files.exists(path)) return std::nullopt;
    return files.take(net::inspect_certificate(files.read(path), files.read("ca/ca.crt")), path);
  };
  ClusterDescription old = ClusterDescription::initial();
  old.members = files.take(parse_members({files.read(list)}), list);
  for (const std::string& name : files.folders_in("clients")) {
    if (const auto client = inspect("clients/" + name + "/client.crt")) old.clients[name] = !client->common_name.empty();
  }
  // The extra hosts are those in all server certificates.
  bool is_first = true;
  for (const InitMember& member : old.members) {
    const auto server = inspect("members/" + member.name + "/server.crt");
    if (!server) continue;
    const HostList& hosts = server->hosts;
    if (std::exchange(is_first, false)) old.extra_hosts = hosts;
    std::erase_if(old.extra_hosts, [&](const std::string& host) {
      return host == member.host || std::ranges::count(kLoopbackHosts, host) > 0 || std::ranges::count(hosts, host) == 0;
    });
  }
  for (const char* path : {kAppliedFile, kDescriptionFile}) files.write(path, description_text(old));
  return files.commit();
}

// One operation: open() or create(), changes to the description, and commit().
class FolderUpdate {
 public:
  FolderUpdate(io::Disk& disk, const IssueOptions& options) : disk_(disk), files_(disk, options.folder), options_(options) {}

  void create() {
    if (files_.exists("ca") || files_.exists(kDescriptionFile) || !files_.folders_in("members").empty()) {
      files_.fail(Code::kAlreadyExists, options_.folder + " already holds a cluster; add to it with `etcdutl init member`, " +
                                            "or choose another folder with --dir");
    }
    token_ = files_.take(net::random_secret(), "ca/token");
    files_.write("ca/token", token_ + "\n");
    create_authorities("ca/");
    description_ = ClusterDescription::initial();
    description_.extra_hosts = options_.extra_hosts;
    description_.days = options_.days.value_or(kCertificateDays);
  }

  void open() {
    if (!files_.exists("ca")) {
      return files_.fail(Code::kNotFound, options_.folder + " is not a folder from `etcdutl init`; name that with --dir, or " +
                                              "give the members of a new cluster as NAME=HOST, such as m1=10.0.0.1");
    }
    if (const Status upgraded = upgrade_folder(StagedFolder(disk_, options_.folder)); !upgraded.ok()) {
      return files_.fail(upgraded.code(), std::string(upgraded.text()));
    }
    token_ = base::trimmed(files_.read("ca/token"));
    description_ = read_description(kDescriptionFile);
    text_read_ = description_text(description_);
    if (files_.exists(kLedgerFile)) ledger_ = files_.take(CertificateLedger::parse(files_.read(kLedgerFile)), kLedgerFile);
    // A new folder is written before the ledger, so an interrupted command may have left certificates that it lacks.
    for (const std::string& folder : folders_on_disk()) {
      for (const std::string& stem : stems_in(folder)) {
        if (files_.exists(stem + ".crt")) ledger_.add(CertificateLedger::State::kFound, inspect(stem).serial, stem);
      }
    }
    const ClusterDescription applied = files_.exists(kAppliedFile) ? read_description(kAppliedFile) : description_;
    changes_.warnings = adopt_edits(read_member_files(), applied, token_, description_);
    stage_ledger();
  }

  void add_members(const InitMembers& added) {
    for (const InitMember& member : added) {
      const std::string folder = "members/" + member.name;
      const auto is_namesake = [&member](const InitMember& old) { return old.name == member.name; };
      if (std::erase_if(description_.members, is_namesake) > 0) {
        revoke(folder);
        std::erase_if(description_.member_settings[member.name], [](const auto& one) { return one.first.ends_with("-urls"); });
      }
      description_.members.push_back(member);
      for (const std::string& host : options_.extra_hosts) {
        if (std::ranges::count(description_.extra_hosts, host) == 0)
          add_missing({host}, description_.member_hosts[member.name]);
      }
      begin_folder(folder);
    }
    for (const Status& valid : {check_distinct(description_.members), check_reachable(description_.members)}) {
      if (!valid.ok()) files_.fail(valid.code(), std::string(valid.text()));
    }
  }

  void add_client(const std::string& name, bool is_user) {
    description_.clients[name] = is_user;
    begin_folder("clients/" + name);
  }

  void create_missing_folders() {
    if (Status valid = check_reachable(description_.members); !valid.ok()) files_.fail_at(kDescriptionFile, valid);
    for (const std::string& folder : described_folders()) {
      if (!has_keys(folder)) new_keys_.insert(folder);
    }
  }

  void renew(const std::vector<std::string>& names) {
    const std::vector<std::string> chosen = names.empty() ? described_folders() : folders_named(names);
    for (const std::string& folder : chosen) {
      // A member whose folder was moved away is reported, and not left to expire.
      if (names.empty() && !is_member_folder(folder) && !has_keys(folder)) continue;
      for (const std::string& stem : stems_in(folder)) {
        const std::string path = stem + ".crt", old = files_.read(path);
        store_certificate(stem, files_.take(net::renew_certificate(old, signer_of(stem), days_of(folder)), path));
      }
      changes_.renewed.push_back(folder);
      changes_.days[folder] = days_of(folder);
    }
  }

  void replace_keys(const std::vector<std::string>& names) {
    const std::vector<std::string> described = described_folders();
    for (const std::string& folder : folders_named(names)) {
      if (std::ranges::count(described, folder) == 0) {
        files_.fail(Code::kNotFound, folder + " is not in cluster.yml; use `etcdutl init remove`");
      }
      revoke(folder);
      new_keys_.insert(folder);
    }
  }

  void remove(const std::vector<std::string>& names) {
    for (const std::string& folder : folders_named(names)) {
      const std::string name = io::base_name(folder);
      revoke(folder);
      if (is_member_folder(folder)) {
        std::erase_if(description_.members, [&name](const InitMember& member) { return member.name == name; });
        description_.member_settings.erase(name);
        description_.member_hosts.erase(name);
      } else {
        description_.clients.erase(name);
      }
      for (const char* file : kGeneratedFiles) files_.remove(io::join(folder, file));
      files_.remove(folder);
      description_.folder_days.erase(folder);
      removed_.insert(folder);
    }
    if (description_.members.empty()) files_.fail(Code::kFailedPrecondition, "the last member cannot be removed");
  }

  void rotate(Rotation step) {
    const Rotation last = std::exchange(description_.rotation, step);
    const Rotation next = last == Rotation::kNone    ? Rotation::kTrust
                          : last == Rotation::kTrust ? Rotation::kIssue
                                                     : Rotation::kNone;
    if (step == last && step != Rotation::kNone) return;
    if (step != next) {
      const char* const name = next == Rotation::kTrust ? "trust" : next == Rotation::kIssue ? "issue" : "finish";
      return files_.fail(Code::kFailedPrecondition, std::string("the next step is `etcdutl init rotate-ca ") + name + "`");
    }
    if (step == Rotation::kTrust) return create_authorities("ca/next-");
    must_sign_lists_ = true;
    for (const InitMember& member : description_.members) {
      if (has_keys("members/" + member.name)) continue;
      files_.fail(Code::kFailedPrecondition, "members/" + member.name + " is missing, so that member would be locked out; " +
                                                 "put it back, or run `etcdutl init` or `etcdutl init remove`");
    }
    if (step == Rotation::kIssue) return;
    for (const std::string name : {"ca.crt", "ca.key", "peer-ca.crt", "peer-ca.key"}) {
      files_.write("ca/" + name, files_.read("ca/next-" + name));
      files_.remove("ca/next-" + name);
    }
  }

  FolderResult commit() {
    if (files_.ok()) generate();
    if (const Status written = files_.commit(); !written.ok()) return written;
    return std::move(changes_);
  }

 private:
  // --- the description ---

  ClusterDescription read_description(const char* path) { return files_.take(parse_description(files_.read(path)), path); }

  std::map<std::string, Settings> read_member_files() {
    std::map<std::string, Settings> settings;
    for (const InitMember& member : description_.members) {
      const std::string path = "members/" + member.name + "/etcd.yml";
      if (files_.exists(path)) settings[member.name] = files_.take(parse_settings(files_.read(path)), path);
    }
    return settings;
  }

  // --- folders ---

  bool has_keys(const std::string& folder) {
    const auto has_file = [this](const std::string& stem) {
      return files_.exists(stem + ".crt") || files_.exists(stem + ".key");
    };
    return std::ranges::any_of(stems_in(folder), has_file);
  }

  void begin_folder(const std::string& folder) {
    if (has_keys(folder)) {
      files_.fail(Code::kAlreadyExists, files_.full(folder) + " already exists, and its keys are never overwritten");
    }
    new_keys_.insert(folder);
    added_.insert(folder);
    if (options_.days) description_.folder_days[folder] = *options_.days;
    if (options_.days == description_.days) description_.folder_days.erase(folder);
  }

  int days_of(const std::string& folder) const {
    const auto own = description_.folder_days.find(folder);
    const int recorded = own != description_.folder_days.end() ? own->second : description_.days;
    return added_.empty() ? options_.days.value_or(recorded) : recorded;
  }

  std::vector<std::string> described_folders() const {
    std::vector<std::string> folders;
    folders.reserve(description_.members.size() + description_.clients.size());
    for (const InitMember& member : description_.members) folders.push_back("members/" + member.name);
    for (const auto& [name, is_user] : description_.clients) folders.push_back("clients/" + name);
    return folders;
  }

  std::vector<std::string> folders_on_disk() {
    std::vector<std::string> folders;
    for (const char* parent : {"members", "clients"}) {
      for (const std::string& name : files_.folders_in(parent)) folders.push_back(io::join(parent, name));
    }
    std::erase_if(folders, [this](const std::string& folder) { return !has_keys(folder); });
    return folders;
  }

  std::vector<std::string> folders_named(const std::vector<std::string>& names) {
    std::vector<std::string> known = described_folders(), chosen;
    add_missing(folders_on_disk(), known);
    for (const std::string& name : names) {
      std::vector<std::string> matches = known;
      std::erase_if(matches, [&name](const std::string& folder) { return folder != name && io::base_name(folder) != name; });
      if (matches.empty()) files_.fail(Code::kNotFound, "no member or client is named " + name);
      if (matches.size() > 1)
        files_.fail(Code::kInvalidArgument, "write members/" + name + " or clients/" + name + ": both exist");
      add_missing(matches, chosen);
    }
    return chosen;
  }

  // --- certificates ---

  // Writes PREFIXca.* and PREFIXpeer-ca.*.
  void create_authorities(const std::string& prefix) {
    // Browsers tell the CAs of several clusters apart by name.
    const std::string suffix = " " + files_.take(net::random_secret(), "ca").substr(0, 8);
    for (const auto& [stem, name] : {std::pair("ca", "etcd CA"), std::pair("peer-ca", "etcd peer CA")}) {
      const net::CertificateRequest request{CertificateKind::kAuthority, name + suffix, "", {}, kAuthorityDays};
      const net::KeyPair pair = files_.take(net::create_certificate(request, nullptr), "ca");
      files_.write(prefix + stem + ".crt", pair.certificate);
      files_.write(prefix + stem + ".key", pair.key);
    }
  }

  // `name` is "ca" or "peer-ca".
  net::KeyPair signer(const std::string& name) {
    const std::string stem = (description_.rotation == Rotation::kIssue ? "ca/next-" : "ca/") + name;
    return {files_.read(stem + ".crt"), files_.read(stem + ".key")};
  }
  net::KeyPair signer_of(const std::string& stem) { return signer(stem.ends_with("/peer") ? "peer-ca" : "ca"); }

  std::string trusted(const std::string& name) {
    const bool is_rotating = description_.rotation != Rotation::kNone;
    return files_.read("ca/" + name + ".crt") + (is_rotating ? files_.read("ca/next-" + name + ".crt") : "");
  }

  net::CertificateFacts inspect(const std::string& stem) {
    const std::string path = stem + ".crt", certificate = files_.read(path);
    return files_.take(net::inspect_certificate(certificate, signer_of(stem).certificate), path);
  }

  void stage_ledger() { files_.write(kLedgerFile, ledger_.text()); }

  void revoke(const std::string& folder) {
    must_sign_lists_ = true;
    if (!ledger_.revoke(folder)) {
      changes_.warnings.push_back("an earlier release did not record the certificates of " + folder + "; any that it renewed " +
                                  "or that were moved away stay valid until they expire, or until `etcdutl init rotate-ca`");
    }
    stage_ledger();
  }

  void store_certificate(const std::string& stem, const std::string& certificate) {
    const std::string folder = io::parent(stem);
    const std::string serial = files_.take(net::inspect_certificate(certificate, certificate), stem + ".crt").serial;
    ledger_.add(CertificateLedger::State::kIssued, serial, stem);
    stage_ledger();  // It is written before the certificates that it lists.
    write_in(folder, io::base_name(stem) + ".crt", certificate);
    // The administrator need not keep a client's key.
    if (is_member_folder(folder) || !files_.exists(stem + ".key") || !files_.exists(folder + "/browser.password")) return;
    const std::string password(base::trimmed(files_.read(folder + "/browser.password")));
    const net::KeyPair pair{certificate, files_.read(stem + ".key")};
    write_in(folder, "browser.p12",
             files_.take(net::make_pkcs12(pair, signer("ca").certificate, "etcd " + io::base_name(folder), password), folder));
  }

  // Issues a certificate unless the present one fits. It keeps the hosts that it has.
  void provide_certificate(const std::string& stem, net::CertificateRequest request) {
    const net::KeyPair authority = signer_of(stem);
    const net::CertificateFacts present = files_.exists(stem + ".crt") ? inspect(stem) : net::CertificateFacts();
    add_missing(present.hosts, request.hosts);
    if (!files_.ok()) return;
    if (new_keys_.contains(io::parent(stem))) {
      const net::KeyPair pair = files_.take(net::create_certificate(request, &authority), "ca");
      files_.write(stem + ".key", pair.key);
      return store_certificate(stem, pair.certificate);
    }
    const bool fits = request.hosts.size() == present.hosts.size() && request.common_name == present.common_name &&
                      (present.is_from_authority || description_.rotation != Rotation::kIssue);
    if (fits) return;
    store_certificate(stem, files_.take(net::reissue_certificate(files_.read(stem + ".crt"), request, authority), "ca"));
  }

  // --- generating ---

  void write_in(const std::string& folder, const std::string& name, std::string bytes) {
    if (files_.write(io::join(folder, name), std::move(bytes)) && !added_.contains(folder)) changes_.changed.insert(folder);
  }

  void generate() {
    for (const std::string name : {"ca", "peer-ca"}) {
      const std::string path = "ca/" + name + ".crl";
      if (!must_sign_lists_ && files_.exists(path)) continue;
      files_.write(path, files_.take(net::create_revocation_list(ledger_.revoked(name == "peer-ca"), signer(name)), "ca"));
    }
    for (const InitMember& member : description_.members) {
      if (is_present("members/" + member.name)) generate_member(member);
    }
    for (const auto& [name, is_user] : description_.clients) {
      if (is_present("clients/" + name)) generate_client(name, is_user);
    }
    const std::vector<std::string> described = described_folders();
    for (const std::string& folder : folders_on_disk()) {
      if (std::ranges::count(described, folder) > 0 || removed_.contains(folder)) continue;
      changes_.warnings.push_back(folder + " is not in cluster.yml, but its certificates are valid; run `etcdutl init remove`");
    }
    const std::string text = description_text(description_);
    if (text != text_read_) files_.write(kDescriptionFile, text);
    files_.write(kAppliedFile, text);
  }

  bool is_present(const std::string& folder) {
    if (new_keys_.contains(folder) || has_keys(folder)) return true;
    changes_.warnings.push_back(folder + " is missing and was not updated; `etcdutl init` writes it again, with new keys");
    return false;
  }

  void generate_member(const InitMember& member) {
    const std::string folder = "members/" + member.name;
    for (const std::string name : {"ca", "peer-ca"}) {
      write_in(folder, name + ".crt", trusted(name));
      write_in(folder, name + ".crl", files_.read("ca/" + name + ".crl"));
    }
    net::CertificateRequest request{CertificateKind::kMember, "", member.name, {member.host}, days_of(folder)};
    provide_certificate(folder + "/peer", request);
    add_missing(description_.extra_hosts, request.hosts);
    if (description_.member_hosts.contains(member.name)) add_missing(description_.member_hosts[member.name], request.hosts);
    add_missing({kLoopbackHosts.begin(), kLoopbackHosts.end()}, request.hosts);
    provide_certificate(folder + "/server", request);

    Settings settings = settings_of(member, description_, token_);
    const std::string path = folder + "/etcd.yml", text = member_configuration(settings);
    const std::string key_file = check_configuration(path, text).backup_key_file;
    if (!key_file.empty()) provide_backup_key(folder, key_file);
    if (files_.exists(path)) {
      // The list of members matters only at a start.
      Settings before = files_.take(parse_settings(files_.read(path)), path);
      before["initial-cluster"] = settings["initial-cluster"];
      if (before != settings) changes_.reconfigured.insert(member.name);
    }
    write_in(folder, "etcd.yml", text);
    write_in(folder, "service.env", service_environment());
  }

  // A mistake in the description must show here, and not when a member restarts.
  cluster::Config check_configuration(const std::string& path, const std::string& text) {
    cluster::Config config = cluster::Config::defaults();
    bool is_plain = false;
    std::vector<Note> notes;
    Status valid = read_config_text(text, config, is_plain, notes, files_.full(path));
    if (valid.ok()) {
      const FlagReview review =
          review_flags({"--config-file=" + files_.full(path)}, [&text](const std::string&) { return text; });
      if (!review.refused.empty()) valid = Status(Code::kInvalidArgument, review.refused.front());
    }
    if (valid.ok() && !config.backup_url.empty()) valid = backup::check_store_url(config.backup_url);
    // A member only warns of these, as Go etcd does, and then runs without the setting.
    if (valid.ok() && !notes.empty()) valid = Status(Code::kInvalidArgument, note_text(notes.front()));
    if (!valid.ok()) files_.fail(valid.code(), "cluster.yml gives an invalid " + path + ": " + std::string(valid.text()));
    return config;
  }

  // Gives a member the backup key that the others have in their folders. A key file is never overwritten.
  void provide_backup_key(const std::string& folder, const std::string& key_file) {
    const std::string name = io::base_name(key_file);
    std::error_code error;
    if (std::filesystem::weakly_canonical(files_.full(folder), error) ==
        std::filesystem::path(key_file).lexically_normal().parent_path()) {
      if (files_.exists(io::join(folder, name))) return;
      std::set<std::string> keys;
      for (const InitMember& member : description_.members) {
        const std::string path = io::join("members/" + member.name, name);
        if (files_.exists(path)) keys.insert(files_.read(path));
      }
      if (keys.size() == 1) return write_in(folder, name, *keys.begin());
      changes_.warnings.push_back(folder + " lacks the backup key " + name + ", without which that member does not start; " +
                                  (keys.empty() ? "put it there" : "the other members' files differ, so copy the current one"));
    } else if (added_.contains(folder)) {
      changes_.warnings.push_back(folder + " does not include the backup key; copy " + key_file + " to that machine too");
    }
  }

  void generate_client(const std::string& name, bool is_user) {
    const std::string folder = "clients/" + name, environment = folder + "/etcdctl.env";
    write_in(folder, "ca.crt", trusted("ca"));
    if (new_keys_.contains(folder)) write_in(folder, "browser.password", files_.take(net::random_secret(), folder) + "\n");
    provide_certificate(folder + "/client",
                        {CertificateKind::kClient, is_user ? name : "", is_user ? "" : name, {}, days_of(folder)});
    write_in(folder, "etcdctl.env",
             files_.exists(environment) ? with_endpoints(files_.read(environment), description_.members)
                                        : client_environment(description_.members, files_.full(folder)));
  }

  io::Disk& disk_;
  StagedFolder files_;
  const IssueOptions& options_;
  std::string token_;
  ClusterDescription description_;
  std::string text_read_;  // of the description as it was; the file keeps its comments unless that changes
  CertificateLedger ledger_;
  bool must_sign_lists_ = false;
  std::set<std::string> new_keys_, added_, removed_;  // folders
  FolderChanges changes_;
};

}  // namespace

FolderResult create_cluster(io::Disk& disk, const IssueOptions& options, const InitMembers& members) {
  FolderUpdate update(disk, options);
  update.create();
  update.add_members(members);
  update.add_client("root", /*is_user=*/true);
  return update.commit();
}

FolderResult apply_description(io::Disk& disk, const IssueOptions& options) {
  FolderUpdate update(disk, options);
  update.open();
  update.create_missing_folders();
  return update.commit();
}

FolderResult add_members(io::Disk& disk, const IssueOptions& options, const InitMembers& added) {
  FolderUpdate update(disk, options);
  update.open();
  update.add_members(added);
  return update.commit();
}

FolderResult add_client(io::Disk& disk, const IssueOptions& options, const std::string& name, bool is_user) {
  FolderUpdate update(disk, options);
  update.open();
  update.add_client(name, is_user);
  return update.commit();
}

FolderResult renew_certificates(io::Disk& disk, const IssueOptions& options, const std::vector<std::string>& names) {
  FolderUpdate update(disk, options);
  update.open();
  update.renew(names);
  return update.commit();
}

FolderResult revoke_keys(io::Disk& disk, const IssueOptions& options, const std::vector<std::string>& names) {
  FolderUpdate update(disk, options);
  update.open();
  update.replace_keys(names);
  return update.commit();
}

FolderResult remove_from_cluster(io::Disk& disk, const IssueOptions& options, const std::vector<std::string>& names) {
  FolderUpdate update(disk, options);
  update.open();
  update.remove(names);
  return update.commit();
}

FolderResult rotate_authorities(io::Disk& disk, const IssueOptions& options, Rotation step) {
  FolderUpdate update(disk, options);
  update.open();
  update.rotate(step);
  return update.commit();
}

}  // namespace cli::utl
