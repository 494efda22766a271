#include "modes/benchmark/kubernetes/shape.h"

#include <array>
#include <cmath>
#include <cstring>

#include "base/verify.h"
#include "wire/codec.h"

namespace cli::benchmark::kubernetes {
namespace {

using StampWords = std::array<uint64_t, 2>;

}  // namespace

std::vector<Resource> resources(const Options& options) {
  const auto nodes = static_cast<uint64_t>(options.nodes);
  const auto per_node_every = [nodes](double seconds) { return static_cast<double>(nodes) / seconds; };
  const uint64_t pods = nodes * static_cast<uint64_t>(options.pods_per_node);
  return {{Kind::kLease, "leases", options.prefix + "/leases/", 870, nodes, per_node_every(10)},
          {Kind::kNode, "nodes", options.prefix + "/minions/", size_t{55} * 1024, nodes, per_node_every(250)},
          {Kind::kPod, "pods", options.prefix + "/pods/", size_t{10} * 1024, pods, per_node_every(100)},
          {Kind::kEvent, "events", options.prefix + "/events/", 1024, 0, per_node_every(100)}};
}

std::string Resource::namespace_prefix(uint64_t object) const {
  if (kind == Kind::kNode) return prefix;
  if (kind == Kind::kLease) return prefix + "kube-node-lease/";
  return prefix + "namespace-" + std::to_string(kind == Kind::kPod ? object / kPodsPerNamespace : 0) + "/";
}

std::string Resource::key(uint64_t object) const {
  const char* const stem = kind == Kind::kPod ? "pod-" : kind == Kind::kEvent ? "event-" : "node-";
  return namespace_prefix(object) + stem + std::to_string(object);
}

base::Duration Resource::due(uint64_t write) const {
  return base::Duration(std::llround(static_cast<double>(write) * 1e9 / writes_per_second));
}

uint64_t Resource::writes_within(base::Duration duration) const {
  auto writes = static_cast<uint64_t>(std::chrono::duration<double>(duration).count() * writes_per_second);
  while (due(writes) < duration) ++writes;
  return writes;
}

void write_stamp(const Stamp& stamp, std::string& value) {
  const StampWords words = {stamp.run, static_cast<uint64_t>(stamp.due.time_since_epoch().count())};
  VERIFY(value.size() >= sizeof words);
  std::memcpy(value.data(), words.data(), sizeof words);
}

std::optional<Stamp> read_stamp(std::string_view value) {
  StampWords words{};
  if (value.size() < sizeof words) return std::nullopt;
  std::memcpy(words.data(), value.data(), sizeof words);
  return Stamp{words[0], base::Instant(base::Duration(static_cast<int64_t>(words[1])))};
}

std::string guarded_write(std::string_view key, int64_t mod_revision, std::optional<std::string_view> value, int64_t lease) {
  wire::TxnRequest txn;
  wire::Compare& guard = txn.compare.emplace_back();
  guard.key = key;
  guard.target = wire::CompareTarget::kMod;
  guard.given = wire::Compare::Given::kModRevision;
  guard.number = mod_revision;
  if (value) {
    auto& put = txn.success.emplace_back().emplace<wire::PutRequest>();
    put.key = key;
    put.value = *value;
    put.lease = lease;
  } else {
    txn.success.emplace_back().emplace<wire::DeleteRangeRequest>().key = key;
  }
  txn.failure.emplace_back().emplace<wire::RangeRequest>().key = key;
  return wire::encode(txn);
}

}  // namespace cli::benchmark::kubernetes
