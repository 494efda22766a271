#include "cli/utl/init/cluster_folder.h"

#include <algorithm>

#include "base/key_file.h"
#include "base/text/trimmed.h"
#include "cli/utl/init/settings.h"
#include "io/tree.h"
#include "net/tls/issuer.h"

namespace cli::utl {
namespace {

using base::Code;
using base::Result;
using base::Status;
using CertificateKind = net::CertificateRequest::Kind;

constexpr int kAuthorityDays = 30 * 365;
constexpr uint32_t kPublicFileMode = 0644;

// One operation on the folder. Its steps only read, and collect what commit() writes. After the first error they do nothing and
// return empty values, and commit() returns that error. Paths are relative to the folder.
class FolderUpdate {
 public:
  FolderUpdate(io::Disk& disk, const IssueOptions& options) : disk_(disk), options_(options) {}

  const InitMembers& members() const { return members_; }
  bool exists(const std::string& path) { return take(io::exists(disk_, full(path)), path); }

  void create_authorities() {
    create_folder("ca");
    token_ = take(net::random_secret(), "ca/token");
    write("ca/token", token_ + "\n");
    // Browsers tell the CAs of several clusters apart by name.
    const std::string suffix = " " + take(net::random_secret(), "ca").substr(0, 8);
    client_ca_ = issue("ca/ca", {CertificateKind::kAuthority, "etcd CA" + suffix, "", {}, kAuthorityDays}, nullptr);
    peer_ca_ = issue("ca/peer-ca", {CertificateKind::kAuthority, "etcd peer CA" + suffix, "", {}, kAuthorityDays}, nullptr);
  }

  void read_authorities() {
    if (!exists("ca")) fail(Code::kNotFound, options_.folder + " is not a folder from `etcdutl init`; name that with --dir");
    client_ca_ = {read("ca/ca.crt"), read("ca/ca.key")};
    peer_ca_ = {read("ca/peer-ca.crt"), read("ca/peer-ca.key")};
    token_ = base::trimmed(read("ca/token"));
    members_ = take(parse_members({read("ca/members")}), "ca/members");
  }

  void add_members(const InitMembers& added) {
    std::erase_if(members_, [&](const InitMember& old) { return std::ranges::count(added, old.name, &InitMember::name) > 0; });
    members_.insert(members_.end(), added.begin(), added.end());
    if (status_.ok()) status_ = check_distinct(members_);
    for (const InitMember& member : added) add_member(member);
    std::string list;
    for (const InitMember& member : members_) list += member.text() + "\n";
    write("ca/members", list);
    for (const std::string& folder : folders_in("members")) update_list(folder + "/etcd.yml");
    for (const std::string& folder : folders_in("clients")) update_list(folder + "/etcdctl.env");
  }

  void add_client(const std::string& name, bool is_user) {
    const std::string folder = "clients/" + name;
    create_folder(folder);
    write(folder + "/ca.crt", client_ca_.certificate);
    const net::CertificateRequest request{
        CertificateKind::kClient, is_user ? name : "", is_user ? "" : name, {}, options_.days};
    const net::KeyPair pair = issue(folder + "/client", request, &client_ca_);
    const std::string password = take(net::random_secret(), folder);
    write(folder + "/browser.password", password + "\n");
    write_bundle(folder, pair, password);
    write(folder + "/etcdctl.env", client_environment(members_, full(folder)));
  }

  std::vector<std::string> folders_in(const std::string& parent) {
    std::vector<std::string> folders;
    if (!exists(parent)) return folders;
    for (const std::string& name : take(disk_.list(full(parent)), parent)) {
      const std::string path = io::join(parent, name);
      if (take(disk_.stat(full(path)), path).is_dir) folders.push_back(path);
    }
    return folders;
  }

  void renew_member(const std::string& folder) {
    renew(folder + "/server.crt", client_ca_);
    renew(folder + "/peer.crt", peer_ca_);
  }

  // The administrator need not keep a client's key.
  void renew_client(const std::string& folder) {
    const std::string certificate = renew(folder + "/client.crt", client_ca_);
    if (!exists(folder + "/client.key") || !exists(folder + "/browser.password")) return;
    const std::string password(base::trimmed(read(folder + "/browser.password")));
    write_bundle(folder, {certificate, read(folder + "/client.key")}, password);
  }

  void fail(Code code, std::string text) {
    if (status_.ok()) status_ = Status(code, std::move(text));
  }

  Status commit() {
    std::vector<std::string> created;
    for (const std::string& folder : new_folders_) {
      if (status_.ok()) status_ = io::make_dirs(disk_, io::parent(folder));
      if (status_.ok()) status_ = disk_.make_dir(folder);
      if (status_.ok()) created.push_back(folder);
      if (status_.ok()) status_ = disk_.sync_dir(io::parent(folder));
    }
    for (const auto& [path, bytes] : files_) {
      const uint32_t mode = path.ends_with(".crt") ? kPublicFileMode : io::kPrivateFileMode;
      if (status_.ok()) status_ = io::write_file_durably(disk_, path, bytes, mode);
    }
    if (status_.ok()) return status_;
    for (const std::string& folder : created) (void)io::remove_tree(disk_, folder);
    return status_;
  }

 private:
  std::string full(const std::string& path) const { return io::join(options_.folder, path); }

  template <class T>
  T take(Result<T> result, const std::string& path) {
    if (result.ok()) return std::move(*result);
    const std::string text(result.status().text());
    fail(result.status().code(), text.find(full(path)) == std::string::npos ? full(path) + ": " + text : text);
    return T();
  }

  std::string read(const std::string& path) {
    return base::decode_key_text(take(io::read_file(disk_, full(path), base::kKeyFileBytesMax), path));
  }
  void write(const std::string& path, std::string bytes) { files_.emplace_back(full(path), std::move(bytes)); }

  void create_folder(const std::string& path) {
    if (exists(path)) fail(Code::kAlreadyExists, full(path) + " already exists, and its keys are never overwritten");
    new_folders_.push_back(full(path));
  }

  // Writes STEM.crt and STEM.key.
  net::KeyPair issue(const std::string& stem, const net::CertificateRequest& request, const net::KeyPair* authority) {
    if (!status_.ok()) return {};
    net::KeyPair pair = take(net::create_certificate(request, authority), "ca");
    write(stem + ".crt", pair.certificate);
    write(stem + ".key", pair.key);
    return pair;
  }

  std::string renew(const std::string& path, const net::KeyPair& authority) {
    std::string certificate = take(net::renew_certificate(read(path), authority, options_.days), path);
    write(path, certificate);
    return certificate;
  }

  void write_bundle(const std::string& folder, const net::KeyPair& pair, const std::string& password) {
    const std::string label = "etcd " + io::base_name(folder);
    write(folder + "/browser.p12", take(net::make_pkcs12(pair, client_ca_.certificate, label, password), folder));
  }

  void add_member(const InitMember& member) {
    const std::string folder = "members/" + member.name;
    create_folder(folder);
    write(folder + "/ca.crt", client_ca_.certificate);
    write(folder + "/peer-ca.crt", peer_ca_.certificate);
    net::CertificateRequest request{CertificateKind::kMember, "", member.name, {member.host}, options_.days};
    issue(folder + "/peer", request, &peer_ca_);
    std::vector<std::string> further = options_.extra_hosts;
    further.insert(further.end(), {"localhost", "127.0.0.1", "::1"});  // for SSH tunnels
    for (const std::string& host : further) {
      if (std::ranges::count(request.hosts, host) == 0) request.hosts.push_back(host);
    }
    issue(folder + "/server", request, &client_ca_);
    write(folder + "/etcd.yml", member_configuration(member, members_, token_));
    write(folder + "/service.env", service_environment());
  }

  void update_list(const std::string& path) {
    if (exists(path)) write(path, with_members(read(path), members_));
  }

  io::Disk& disk_;
  const IssueOptions& options_;
  Status status_;
  net::KeyPair client_ca_, peer_ca_;
  std::string token_;
  InitMembers members_;
  std::vector<std::string> new_folders_;
  std::vector<std::pair<std::string, std::string>> files_;
};

}  // namespace

Status create_cluster(io::Disk& disk, const IssueOptions& options, const InitMembers& members) {
  FolderUpdate update(disk, options);
  if (update.exists("ca") || !update.folders_in("members").empty()) {
    update.fail(Code::kAlreadyExists, options.folder + " already holds a cluster; add to it with `etcdutl init member`, or " +
                                          "choose another folder with --dir");
  }
  update.create_authorities();
  update.add_members(members);
  update.add_client("root", /*is_user=*/true);
  return update.commit();
}

Status add_members(io::Disk& disk, const IssueOptions& options, const InitMembers& added) {
  FolderUpdate update(disk, options);
  update.read_authorities();
  update.add_members(added);
  return update.commit();
}

Status add_client(io::Disk& disk, const IssueOptions& options, const std::string& name, bool is_user) {
  FolderUpdate update(disk, options);
  update.read_authorities();
  update.add_client(name, is_user);
  return update.commit();
}

Result<std::vector<std::string>> renew_certificates(io::Disk& disk, const IssueOptions& options,
                                                    const std::vector<std::string>& names) {
  FolderUpdate update(disk, options);
  update.read_authorities();
  const auto is_chosen = [&](const std::string& name) { return names.empty() || std::ranges::count(names, name) > 0; };
  std::vector<std::string> renewed;
  // From the list, so that a member whose folder was moved away is reported and not left to expire.
  for (const InitMember& member : update.members()) {
    if (is_chosen(member.name)) update.renew_member(renewed.emplace_back("members/" + member.name));
  }
  for (const std::string& folder : update.folders_in("clients")) {
    if (is_chosen(io::base_name(folder))) update.renew_client(renewed.emplace_back(folder));
  }
  for (const std::string& name : names) {
    if (std::ranges::count(renewed, name, io::base_name) == 0)
      update.fail(Code::kNotFound, "no member or client is named " + name);
  }
  if (const Status committed = update.commit(); !committed.ok()) return committed;
  return renewed;
}

}  // namespace cli::utl
