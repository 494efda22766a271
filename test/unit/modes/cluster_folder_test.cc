#include "modes/utl/init/cluster_folder.h"

#include <absl/strings/match.h>
#include <doctest/doctest.h>

#include <algorithm>

#include "base/text/split.h"
#include "io/mem_disk.h"
#include "io/tree.h"
#include "net/tls/issuer.h"
#include "unit/stopped_data.h"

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
  // The files of `before` that are gone or have other bytes, except those that record each change.
  Names changed_since(const Files& before) {
    Files now = files();
    Names changed;
    for (const auto& [path, bytes] : before) {
      if (now[path] != bytes && path != "/c/ca/issued" && path != "/c/ca/applied.yml") changed.push_back(path);
    }
    return changed;
  }

  io::MemDisk disk;
  const utl::IssueOptions options{"/c"};
};

TEST_CASE("cluster folder: the layout, in which only certificates and their lists are readable by others") {
  InitFolder folder;
  using Row = std::pair<const char*, Names>;
  for (const Row& row :
       {Row{"/c/ca",
            {"applied.yml", "ca.crl", "ca.crt", "ca.key", "issued", "peer-ca.crl", "peer-ca.crt", "peer-ca.key", "token"}},
        Row{"/c/members/a",
            {"ca.crl", "ca.crt", "etcd.yml", "peer-ca.crl", "peer-ca.crt", "peer.crt", "peer.key", "server.crt", "server.key",
             "service.env"}},
        Row{"/c/clients/root", {"browser.p12", "browser.password", "ca.crt", "client.crt", "client.key", "etcdctl.env"}}}) {
    CAPTURE(row.first);
    CHECK(folder.disk.list(row.first).value() == row.second);
    for (const std::string& name : row.second) {
      CAPTURE(name);
      CHECK(folder.disk.stat(io::join(row.first, name))->mode ==
            (name.ends_with(".crt") || name.ends_with(".crl") ? 0644u : 0600u));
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
  const Names lists{"/c/clients/root/etcdctl.env", "/c/cluster.yml", "/c/members/a/etcd.yml"};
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
  CHECK(utl::renew_certificates(folder.disk, folder.options, {"root"})->renewed == Names{"clients/root"});
  CHECK(folder.changed_since(before) == of_client);

  REQUIRE(folder.disk.unlink("/c/clients/root/client.key").ok());
  const Files without_key = folder.files();
  CHECK((utl::renew_certificates(folder.disk, folder.options, {})->renewed == Names{"members/a", "clients/root"}));
  CHECK((folder.changed_since(without_key) == Names{of_client[1], "/c/members/a/peer.crt", "/c/members/a/server.crt"}));
}

TEST_CASE("cluster folder: a removal keeps the data in a member's folder") {
  InitFolder folder;
  REQUIRE(utl::add_members(folder.disk, folder.options, parsed("b=10.0.0.2,c=10.0.0.3")).ok());
  REQUIRE(folder.disk.make_dir("/c/members/b/b.etcd").ok());
  REQUIRE(utl::remove_from_cluster(folder.disk, folder.options, {"b", "members/c"}).ok());
  CHECK((folder.disk.list("/c/members").value() == Names{"a", "b"}));
  CHECK(folder.disk.list("/c/members/b").value() == Names{"b.etcd"});
  CHECK(utl::remove_from_cluster(folder.disk, folder.options, {"a"}).status().code() == Code::kFailedPrecondition);
}

TEST_CASE("cluster folder: each step of a rotation can be repeated after a failed write") {
  for (const uint64_t changes : {0u, 3u, 7u, 12u, 20u, 35u}) {
    CAPTURE(changes);
    InitFolder folder;
    const std::string old_ca = folder.files().at("/c/ca/ca.crt");
    for (const utl::Rotation step : {utl::Rotation::kTrust, utl::Rotation::kIssue, utl::Rotation::kNone}) {
      folder.disk.fail_change_after(changes);
      REQUIRE_FALSE(utl::rotate_authorities(folder.disk, folder.options, step).ok());
      REQUIRE(utl::rotate_authorities(folder.disk, folder.options, step).ok());
    }
    const Files files = folder.files();
    CHECK(files.at("/c/members/a/ca.crt") == files.at("/c/ca/ca.crt"));
    CHECK(files.at("/c/ca/ca.crt") != old_ca);
    CHECK(utl::renew_certificates(folder.disk, folder.options, {}).ok());
  }
}

TEST_CASE("cluster folder: a description that a member would refuse, or that hides a line, is an error") {
  InitFolder folder;
  const std::string text = folder.files().at("/c/cluster.yml");
  const std::string head = text.substr(0, text.rfind("\nsettings:")) + "\nsettings:\n";
  using Row = std::pair<const char*, const char*>;
  for (const Row& row :
       {Row{"  auto-compaction-retention: 7d\n", "7d"}, Row{"  heartbeat-interval: 500\n", "heartbeat-interval"},
        Row{"  backup-url: /backups\n", "file:///path"}, Row{"  backup-url: 's3://'\n", "bucket"},
        Row{"  max-wals: 3\nsettings:\n", "the key settings is already in line"},
        Row{"  max-wals: 3\n  Max-Wals: 4\n", "set twice"}, Row{"---\nsettings:\n", "would be ignored"}}) {
    REQUIRE(io::write_file_durably(folder.disk, "/c/cluster.yml", head + row.first).ok());
    const std::string error(utl::apply_description(folder.disk, folder.options).status().text());
    CHECK_MESSAGE(error.find(row.second) != std::string::npos, std::string(row.first), error);
  }
}

TEST_CASE("cluster folder: later commands use the days and hosts that were chosen") {
  io::MemDisk disk;
  REQUIRE(utl::create_cluster(disk, {"/c", 700}, parsed("a=10.0.0.1")).ok());
  REQUIRE(utl::add_client(disk, {"/c", 7}, "guest", true).ok());
  REQUIRE(utl::add_members(disk, {"/c", std::nullopt, {"b.example"}}, parsed("b=10.0.0.2")).ok());
  const std::map<std::string, int> days{{"clients/guest", 7}, {"clients/root", 700}, {"members/a", 700}, {"members/b", 700}};
  CHECK((utl::renew_certificates(disk, {"/c"}, {})->days == days));
  const auto description = utl::parse_description(datadir::stopped_data::files_of(disk, "/c").at("/c/cluster.yml"));
  CHECK(description->member_hosts.at("b") == Names{"b.example"});
}

TEST_CASE("cluster folder: a missing line that locks out removed members is no edit") {
  InitFolder folder;
  const std::string path = "/c/members/a/etcd.yml", line = "rejoin-after-removal: false\n", text = folder.files().at(path);
  REQUIRE(io::write_file_durably(folder.disk, path, std::string(text).erase(text.find(line), line.size())).ok());
  CHECK(utl::apply_description(folder.disk, folder.options)->warnings.empty());
  CHECK(folder.files().at(path) == text);
}

// Writes those of `files` that the oldest format had, with a setting that was edited by hand.
void write_old_folder(io::Disk& disk, const Files& files) {
  for (const auto& [path, bytes] : files) {
    std::string text = bytes;
    if (path.ends_with("/etcd.yml")) {
      text = "max-wals: 3\n";
      for (const std::string& line : base::split(bytes, '\n')) {
        if (!absl::StrContains(line, "crl-file") && !line.starts_with("rejoin-after-removal")) text += line + "\n";
      }
    } else if (path.ends_with(".crl") || path.ends_with(".yml") || path.ends_with("/issued")) {
      continue;
    }
    REQUIRE(io::make_dirs(disk, io::parent(path)).ok());
    REQUIRE(io::write_file_durably(disk, path, text).ok());
  }
  REQUIRE(io::write_file_durably(disk, "/c/ca/members", "a=10.0.0.1\n").ok());
}

TEST_CASE("cluster folder: the upgrade of an old folder can be repeated after a power cut at each write") {
  const Files before = InitFolder().files();
  bool was_cut = true;
  for (uint64_t changes = 0; was_cut; ++changes) {
    for (const bool keeps_unsynced : {false, true}) {
      CAPTURE(changes);
      CAPTURE(keeps_unsynced);
      io::MemDisk disk;
      write_old_folder(disk, before);
      disk.lose_power_after(changes);
      was_cut = !utl::apply_description(disk, {"/c"}).ok();
      REQUIRE((was_cut || changes > 0));
      disk.power_cut([keeps_unsynced] { return keeps_unsynced; });
      REQUIRE(utl::apply_description(disk, {"/c"}).ok());
      const Files after = datadir::stopped_data::files_of(disk, "/c");
      CHECK_FALSE(after.contains("/c/ca/members"));
      CHECK(after.at("/c/cluster.yml") == before.at("/c/cluster.yml") + "  max-wals: 3\n");
      CHECK(absl::StrContains(after.at("/c/members/a/etcd.yml"), "peer-ca.crl"));
      CHECK(after.at("/c/members/a/peer-ca.crl") == after.at("/c/ca/peer-ca.crl"));
      CHECK(std::ranges::count(after.at("/c/ca/issued"), '\n') == 3);
      for (const auto& [path, bytes] : before) {
        if (path.ends_with(".key") || path.ends_with(".crt")) CHECK_MESSAGE(after.at(path) == bytes, path);
      }
    }
  }
}

TEST_CASE("cluster folder: a refused operation writes nothing") {
  InitFolder folder;
  io::MemDisk& disk = folder.disk;
  const uint64_t changes = disk.changes();
  CHECK(utl::create_cluster(disk, folder.options, parsed("b=10.0.0.2")).status().code() == Code::kAlreadyExists);
  CHECK(utl::add_members(disk, folder.options, parsed("b=10.0.0.2,a=10.0.0.3")).status().code() == Code::kAlreadyExists);
  CHECK(utl::add_members(disk, folder.options, parsed("b=10.0.0.1")).status().code() == Code::kInvalidArgument);  // a's ports
  CHECK(utl::add_client(disk, folder.options, "root", true).status().code() == Code::kAlreadyExists);
  CHECK(utl::add_client(disk, {"/other"}, "app", true).status().code() == Code::kNotFound);
  CHECK(utl::renew_certificates(disk, folder.options, {"a", "unknown"}).status().code() == Code::kNotFound);
  CHECK(disk.changes() == changes);
}

TEST_CASE("cluster folder: an operation whose write fails can be repeated") {
  InitFolder folder;
  const Files before = folder.files();
  for (const uint64_t changes : {0u, 1u, 10u, 20u}) {
    CAPTURE(changes);
    folder.disk.fail_change_after(changes);
    CHECK(utl::add_client(folder.disk, folder.options, "app", true).status().code() == Code::kInternal);
    CHECK((folder.files() == before));
  }
  CHECK(utl::add_client(folder.disk, folder.options, "app", true).ok());
}

}  // namespace
}  // namespace cluster_folder_test
