#include "sim/checks/state_check.h"

#include <map>
#include <memory>
#include <utility>

#include "auth/store.h"
#include "lease/lessor.h"
#include "member/access/access.h"
#include "member/leases.h"
#include "member/node.h"
#include "mvcc/index/index_compare.h"

namespace sim {
namespace {

std::map<int64_t, int64_t> ttl_by_lease(const lease::Lessor& lessor) {
  std::map<int64_t, int64_t> ttls;
  for (const lease::Info& info : lessor.unsorted({})) ttls[info.id.value()] = info.granted_ttl_s;
  return ttls;
}

std::string compare_keys(member::Node& node) {
  const lease::Lessor& lessor = node.components().leases.lessor();
  std::multimap<std::string, int64_t, std::less<>> attached;
  for (const lease::Info& info : lessor.unsorted({})) {
    lessor.for_each_key(info.id, [&](std::string_view key) {
      attached.emplace(key, info.id.value());
      return true;
    });
  }
  // Each live key takes one entry out, so what remains is attached in error.
  const base::Status same =
      mvcc::compare_with_rows_for_test(node.components().store, [&attached](std::string_view key) -> int64_t {
        const auto found = attached.find(key);
        return found == attached.end() ? 0 : attached.extract(found).mapped();
      });
  if (!same.ok()) return std::string(same.text());
  return attached.empty() ? "" : "key " + attached.begin()->first + " is attached to a lease, but not in the rows";
}

std::string compare_leases(member::Node& node) {
  const lease::Lessor& lessor = node.components().leases.lessor();
  base::Result<std::unique_ptr<lease::LessorImage>> image =
      lease::LessorImage::read(*node.components().backend.view(), lessor.ttl_seconds_min());
  if (!image.ok()) return image.status().to_string();
  lease::Lessor rebuilt(node.components().backend, {});
  (void)rebuilt.restart(std::move(*image));
  return ttl_by_lease(rebuilt) == ttl_by_lease(lessor) && rebuilt.id_checksum() == lessor.id_checksum() ? "" : "the leases";
}

std::string compare_membership(member::Node& node) {
  const cluster::Membership& live = node.components().membership;
  cluster::Membership rebuilt(node.components().backend, live.self(), live.cluster_id(),
                              static_cast<size_t>(node.components().config.max_learners));
  if (const base::Status read = rebuilt.recover(); !read.ok()) return read.to_string();
  if (rebuilt.members() != live.members() || rebuilt.removed() != live.removed()) return "the members";
  const bool same_versions =
      rebuilt.cluster_version() == live.cluster_version() && rebuilt.downgrade_target() == live.downgrade_target();
  return same_versions ? "" : "the cluster version";
}

std::string compare_alarms(member::Node& node) {
  member::Alarms rebuilt(node.components().backend);
  if (const base::Status read = rebuilt.recover(); !read.ok()) return read.to_string();
  return rebuilt.all() == node.components().alarms.all() ? "" : "the alarms";
}

// Every change of a user or a role increments the auth revision.
std::string compare_auth(member::Node& node) {
  base::Result<std::unique_ptr<auth::Image>> image = auth::Image::read(*node.components().backend.view());
  if (!image.ok()) return image.status().to_string();
  auth::Store rebuilt(node.components().backend, nullptr);
  (void)rebuilt.restart(std::move(*image));
  const auth::Store& live = node.components().access.store();
  return rebuilt.enabled() == live.enabled() && rebuilt.revision() == live.revision() ? "" : "the auth state";
}

}  // namespace

std::string compare_state_with_rows(member::Node& node) {
  for (const auto compare : {compare_keys, compare_leases, compare_membership, compare_alarms, compare_auth}) {
    if (const std::string difference = compare(node); !difference.empty()) return "memory and rows differ: " + difference;
  }
  return {};
}

}  // namespace sim
