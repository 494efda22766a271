#include "cli/utl/init/cluster_folder.h"

#include <doctest/doctest.h>

#include "io/mem_disk.h"
#include "io/tree.h"
#include "net/tls/issuer.h"
#include "unit/datadir/stopped_data.h"

namespace cluster_folder_test {
namespace {

namespace utl = cli::utl;
using base::Code;
using Files = std::map<std::string, std::string>;
using Names = std::vector<std::string>;

utl::InitMembers parsed(const std::string& text) { return utl::parse_members({text}).value(); }

// A folder with the member `a`.
struct InitFolder {
  InitFolder() { REQUIRE(utl::create_cluster(disk, options, parsed("a=10.0.0.1")).ok()); }

  Files files() { return datadir::stopped_data::files_of(disk, "/c"); }
  // The files of `before` that are gone or have other bytes.
  Names changed_since(const Files& before) {
    Files now = files();
    Names changed;
    for (const auto& [path, bytes] : before) {
      if (now[path] != bytes) changed.push_back(path);
    }
    return changed;
  }

  io::MemDisk disk;
  const utl::IssueOptions options{"/c"};
};

TEST_CASE("cluster folder: the layout, in which only certificates are readable by others") {
  InitFolder folder;
  using Row = std::pair<const char*, Names>;
  for (const Row& row :
       {Row{"/c/ca", {"ca.crt", "ca.key", "members", "peer-ca.crt", "peer-ca.key", "token"}},
        Row{"/c/members/a",
            {"ca.crt", "etcd.yml", "peer-ca.crt", "peer.crt", "peer.key", "server.crt", "server.key", "service.env"}},
        Row{"/c/clients/root", {"browser.p12", "browser.password", "ca.crt", "client.crt", "client.key", "etcdctl.env"}}}) {
    CAPTURE(row.first);
    CHECK(folder.disk.list(row.first).value() == row.second);
    for (const std::string& name : row.second) {
      CAPTURE(name);
      CHECK(folder.disk.stat(io::join(row.first, name))->mode == (name.ends_with(".crt") ? 0644u : 0600u));
    }
  }
}

TEST_CASE("cluster folder: peers have their own CA") {
  const Files files = InitFolder().files();
  // Only the CA that has signed a certificate can renew it.
  const auto is_signed_by = [&files](const std::string& certificate, const std::string& ca) {
    return net::renew_certificate(files.at(certificate), {files.at(ca + ".crt"), files.at(ca + ".key")}, 1).ok();
  };
  for (const std::string certificate : {"/c/members/a/peer.crt", "/c/members/a/server.crt", "/c/clients/root/client.crt"}) {
    CAPTURE(certificate);
    CHECK(is_signed_by(certificate, "/c/ca/peer-ca") == certificate.ends_with("/peer.crt"));
    CHECK(is_signed_by(certificate, "/c/ca/ca") != certificate.ends_with("/peer.crt"));
  }
}

TEST_CASE("cluster folder: a new member changes only the lists of members, and may replace one whose folder is gone") {
  InitFolder folder;
  const Files before = folder.files();
  REQUIRE(utl::add_members(folder.disk, folder.options, parsed("b=10.0.0.2")).ok());
  const Names lists{"/c/ca/members", "/c/clients/root/etcdctl.env", "/c/members/a/etcd.yml"};
  CHECK(folder.changed_since(before) == lists);

  REQUIRE(io::remove_tree(folder.disk, "/c/members/b").ok());
  CHECK(utl::renew_certificates(folder.disk, folder.options, {}).status().code() == Code::kNotFound);
  REQUIRE(utl::add_members(folder.disk, folder.options, parsed("b=10.0.0.3")).ok());
  const Files after = folder.files();
  for (const std::string& list : lists) {
    CAPTURE(list);
    CHECK(after.at(list).find("10.0.0.3") != std::string::npos);
    CHECK(after.at(list).find("10.0.0.2") == std::string::npos);
  }
}

TEST_CASE("cluster folder: renewal replaces the chosen certificates and no key") {
  InitFolder folder;
  const Files before = folder.files();
  const Names of_client{"/c/clients/root/browser.p12", "/c/clients/root/client.crt"};
  CHECK(utl::renew_certificates(folder.disk, folder.options, {"root"}).value() == Names{"clients/root"});
  CHECK(folder.changed_since(before) == of_client);

  REQUIRE(folder.disk.unlink("/c/clients/root/client.key").ok());
  const Files without_key = folder.files();
  CHECK((utl::renew_certificates(folder.disk, folder.options, {}).value() == Names{"members/a", "clients/root"}));
  CHECK((folder.changed_since(without_key) == Names{of_client[1], "/c/members/a/peer.crt", "/c/members/a/server.crt"}));
}

TEST_CASE("cluster folder: a refused operation writes nothing") {
  InitFolder folder;
  io::MemDisk& disk = folder.disk;
  const uint64_t changes = disk.changes();
  CHECK(utl::create_cluster(disk, folder.options, parsed("b=10.0.0.2")).code() == Code::kAlreadyExists);
  CHECK(utl::add_members(disk, folder.options, parsed("b=10.0.0.2,a=10.0.0.3")).code() == Code::kAlreadyExists);
  CHECK(utl::add_members(disk, folder.options, parsed("b=10.0.0.1")).code() == Code::kInvalidArgument);  // a's ports
  CHECK(utl::add_client(disk, folder.options, "root", true).code() == Code::kAlreadyExists);
  CHECK(utl::add_client(disk, {"/other"}, "app", true).code() == Code::kNotFound);
  CHECK(utl::renew_certificates(disk, folder.options, {"a", "unknown"}).status().code() == Code::kNotFound);
  CHECK(disk.changes() == changes);
}

TEST_CASE("cluster folder: an operation whose write fails can be repeated") {
  InitFolder folder;
  const Files before = folder.files();
  for (const uint64_t changes : {0u, 1u, 10u, 20u}) {
    CAPTURE(changes);
    folder.disk.fail_change_after(changes);
    CHECK(utl::add_client(folder.disk, folder.options, "app", true).code() == Code::kInternal);
    CHECK((folder.files() == before));
  }
  CHECK(utl::add_client(folder.disk, folder.options, "app", true).ok());
}

}  // namespace
}  // namespace cluster_folder_test
