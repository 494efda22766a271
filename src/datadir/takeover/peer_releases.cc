#include "datadir/takeover/peer_releases.h"

#include <algorithm>
#include <map>

#include "base/bytes.h"
#include "base/log.h"
#include "client/client.h"
#include "cluster/leftover_settings.h"
#include "datadir/member_database.h"
#include "discovery/client_identities.h"
#include "etcdserver.pb.h"
#include "rpc.pb.h"
#include "storage/bolt/database_engine.h"
#include "storage/keyspace.h"
#include "wire/codec.h"

namespace datadir {
namespace {

using base::Code;
using base::NodeId;
using base::Result;
using base::Status;

constexpr base::Duration kReleaseTimeout = std::chrono::seconds(3);

using Releases = std::map<NodeId, std::string>;

Releases fetch_releases(const discovery::PeerGetter& ask, const std::vector<cluster::Member>& members, NodeId self) {
  Releases releases;
  if (ask == nullptr) return releases;
  for (const cluster::Member& member : members) {
    if (member.id == self) continue;
    const Result<discovery::PeerVersions> versions = discovery::fetch_versions(ask, member, kReleaseTimeout);
    if (versions.ok()) releases[member.id] = versions->server;
  }
  return releases;
}

Status check_releases(const Releases& releases, cluster::ClusterUse use) {
  for (const auto& [id, release] : releases) {
    if (const std::optional<cluster::ReleaseProblem> problem = cluster::check_release(release, use)) {
      return Status(Code::kFailedPrecondition,
                    "this member's data could diverge: member " + base::hex(id.value()) + " runs " + problem->text());
    }
  }
  return {};
}

// Includes an AuthEnable request that the database has not applied yet.
Result<cluster::ClusterUse> read_use(const storage::Backend& rows, base::Index applied, const storage::WalContents& log) {
  Result<cluster::ClusterUse> use = read_cluster_use(rows);
  const auto enables_auth = [applied](const storage::WalEntry& entry) {
    wire::InternalRequest request;
    return entry.index > applied && entry.type == storage::kEntryNormal && entry.data != nullptr &&
           wire::parse(*entry.data, request) && request.op == wire::Op::kAuthEnable;
  };
  if (use.ok() && std::ranges::any_of(log.entries, enables_auth)) use->auth = true;
  return use;
}

// nullopt: no conclusive response.
std::optional<bool> ask_auth_status(const std::string& url, client::TlsFiles tls) {
  const base::RealClock clock;
  asio::io_context loop{1};
  client::ClientConfig config;
  config.endpoints = {url};
  config.tls = std::move(tls);
  config.quiet = true;
  const Result<std::unique_ptr<client::Client>> client = client::Client::open(loop, clock, std::move(config));
  if (!client.ok()) return std::nullopt;
  etcdserverpb::AuthStatusResponse response;
  const Status called = (*client)->call("/etcdserverpb.Auth/AuthStatus", etcdserverpb::AuthStatusRequest(),
                                        client::Retry::kRead, clock.now() + kReleaseTimeout, response);
  if (called.ok()) return response.enabled();
  // Before 3.7 only root may ask while authentication is enabled. Without a login the code is InvalidArgument.
  if (called.code() == Code::kInvalidArgument || called.code() == Code::kPermissionDenied) return true;
  return std::nullopt;
}

std::optional<bool> is_auth_enabled(const cluster::Config& config, const std::vector<cluster::Member>& members) {
  for (const cluster::Member& member : members) {
    for (const std::string& url : member.client_urls) {
      for (client::TlsFiles& tls : discovery::client_identities(config, url)) {
        if (const std::optional<bool> enabled = ask_auth_status(url, std::move(tls))) return enabled;
      }
    }
  }
  return std::nullopt;
}

}  // namespace

Result<cluster::ClusterUse> read_cluster_use(const storage::Backend& rows) {
  cluster::ClusterUse use;
  const auto on_alarm = [&use](std::string_view, std::string_view) { use.alarm = true; };
  if (Status read = storage::for_each_row(rows, storage::Bucket::kAlarm, on_alarm); !read.ok()) return read;
  const Result<std::optional<std::string>> enabled = storage::read_row(rows, storage::Bucket::kAuth, "authEnabled");
  if (!enabled.ok()) return enabled.status();
  use.auth = enabled->value_or("") == "\x01";
  return use;
}

Status check_releases_for_takeover(io::Disk& disk, const cluster::Config& config, const discovery::PeerGetter& ask,
                                   const FoundStore& store, std::vector<cluster::Member> members,
                                   const storage::WalContents& log) {
  if (!store.follows_go()) return {};
  // The takeover reports an unreadable log or database.
  etcdserverpb::Metadata metadata;
  const auto database = storage::bolt::DatabaseEngine::open_unchecked(disk, MemberDatabase(disk, config.member_dir()).path());
  if (!database.ok() || !metadata.ParseFromString(log.metadata)) return {};
  storage::Backend rows(**database);
  cluster::Membership membership(rows, base::kNoNode, 0, 0);
  Result<cluster::ClusterUse> use = read_use(rows, store.head.index, log);
  if (!use.ok() || !membership.recover().ok()) return {};
  for (const cluster::LeftoverSetting& setting : cluster::leftover_settings(config, membership.cluster_version())) {
    base::log::warn("a setting that Go etcd ignored now takes effect; remove it unless you want that",
                    {{"setting", setting.name}, {"effect", setting.effect}});
  }
  if (config.force_new_cluster) return {};
  use->v2 = config.enable_v2;
  if (members.empty()) {
    for (const auto& [id, member] : membership.members()) members.push_back(member);
  }
  return check_releases(fetch_releases(ask, members, NodeId(metadata.nodeid())), *use);
}

Status check_releases_for_join(const cluster::Config& config, const discovery::PeerGetter& ask,
                               const discovery::Bootstrap& identity) {
  const Releases releases = fetch_releases(ask, identity.existing, identity.self);
  Status with_auth = check_releases(releases, {.auth = true, .v2 = config.enable_v2});
  if (with_auth.ok()) return {};
  const std::optional<bool> auth = is_auth_enabled(config, identity.existing);
  if (auth.value_or(false)) return with_auth;
  if (!auth) base::log::warn("cannot tell whether authentication is enabled; if it is, upgrade first", {{"error", with_auth}});
  return check_releases(releases, {.v2 = config.enable_v2});
}

}  // namespace datadir
