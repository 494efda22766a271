#include "member/admission/demand.h"

#include <algorithm>
#include <array>
#include <functional>
#include <utility>

#include "member/admission/client.h"
#include "rpc/server.h"
#include "wire/reader.h"

namespace member {
namespace {

constexpr size_t kPrefixBytesMax = 256;  // a longer key is not searched further for its prefix
constexpr int kGroupDepthMax = 1;        // unknown fields that nest deeper end the scan

// Field numbers of proto/rpc.proto.
constexpr uint32_t kKeyTag = wire::bytes_tag(1), kRangeEndTag = wire::bytes_tag(2);
constexpr uint32_t kCompareKeyTag = wire::bytes_tag(3), kCompareRangeEndTag = wire::bytes_tag(64);
constexpr uint32_t kCompareTag = wire::bytes_tag(1), kSuccessTag = wire::bytes_tag(2), kFailureTag = wire::bytes_tag(3);
constexpr uint32_t kOpRangeTag = wire::bytes_tag(1), kOpPutTag = wire::bytes_tag(2), kOpDeleteTag = wire::bytes_tag(3);
constexpr uint32_t kOpTxnTag = wire::bytes_tag(4);

// Calls `visit(tag, bytes)` for each length-delimited field.
template <class Visit>
void for_each_bytes_field(std::string_view message, Visit visit) {
  wire::Reader reader(message, kGroupDepthMax, wire::Reader::kGoPrefixBytesMax);
  for (uint32_t tag = 0; reader.next(&tag);) {
    if (tag == wire::bytes_tag(tag >> 3)) {
      visit(tag, reader.take_bytes());
    } else {
      reader.skip(tag);
    }
  }
}

// Notes the key, unless an earlier one is known. Returns whether the message names a range.
bool read_keys(std::string_view message, uint32_t key_tag, uint32_t range_end_tag, Demand& demand) {
  bool is_range = false;
  for_each_bytes_field(message, [&](uint32_t tag, std::string_view bytes) {
    if (tag == key_tag && demand.key.empty()) demand.key = bytes;
    if (tag == range_end_tag && !bytes.empty()) is_range = true;
  });
  return is_range;
}

// As in etcd, a nested transaction makes its parent a write.
Lane read_txn(std::string_view txn, Demand& demand) {
  bool writes = false, scans = false;
  const auto read_op = [&](uint32_t tag, std::string_view op) {
    if (tag == kOpRangeTag) scans |= read_keys(op, kKeyTag, kRangeEndTag, demand);
    if (tag == kOpPutTag && demand.key.empty()) (void)read_keys(op, kKeyTag, kRangeEndTag, demand);
    if (tag == kOpDeleteTag) demand.has_ranges |= read_keys(op, kKeyTag, kRangeEndTag, demand);
    demand.has_ranges |= tag == kOpTxnTag;
    writes |= tag == kOpPutTag || tag == kOpDeleteTag || tag == kOpTxnTag;
  };
  for_each_bytes_field(txn, [&](uint32_t tag, std::string_view bytes) {
    if (tag == kCompareTag) demand.has_ranges |= read_keys(bytes, kCompareKeyTag, kCompareRangeEndTag, demand);
    if (tag == kSuccessTag || tag == kFailureTag) for_each_bytes_field(bytes, read_op);
  });
  return writes ? Lane::kWrite : scans || demand.has_ranges ? Lane::kScan : Lane::kGet;
}

bool asks_for_keys(std::string_view time_to_live) {
  constexpr uint32_t kKeysTag = wire::varint_tag(2);
  bool asks = false;
  wire::Reader reader(time_to_live, kGroupDepthMax, wire::Reader::kGoPrefixBytesMax);
  for (uint32_t tag = 0; reader.next(&tag);) tag == kKeysTag ? void(asks = reader.take_bool()) : reader.skip(tag);
  return asks;
}

Lane read_request_lane(RequestForm form, std::string_view request, Demand& demand) {
  switch (form) {
    case RequestForm::kRange:
      return read_keys(request, kKeyTag, kRangeEndTag, demand) ? Lane::kScan : Lane::kGet;
    case RequestForm::kKeyedWrite:
      (void)read_keys(request, kKeyTag, kRangeEndTag, demand);
      return Lane::kWrite;
    case RequestForm::kDelete:
      demand.has_ranges = read_keys(request, kKeyTag, kRangeEndTag, demand);
      return Lane::kWrite;
    case RequestForm::kTxn:
      return read_txn(request, demand);
    case RequestForm::kWrite:
      return Lane::kWrite;
    case RequestForm::kRevoke:
      return Lane::kRevoke;
    case RequestForm::kGet:
      if (!asks_for_keys(request)) return Lane::kGet;
      break;
    case RequestForm::kScan:
      break;
  }
  demand.is_built_whole = true;
  return Lane::kScan;
}

uint64_t hash_text(std::string_view text) { return std::hash<std::string_view>()(text); }

// The key up to the slash that ends its first and its second folder; shorter where it has fewer folders.
std::pair<std::string_view, std::string_view> prefixes_of(std::string_view key) {
  key = key.substr(0, kPrefixBytesMax);
  const size_t first = key.find('/', 1);
  if (first == std::string_view::npos) return {};
  const size_t second = key.find('/', first + 1);
  return {key.substr(0, first + 1), key.substr(0, (second == std::string_view::npos ? first : second) + 1)};
}

uint64_t connection_of(const Demand& demand) { return ClientKey::connection_id(demand.peer, demand.connection); }

}  // namespace

std::string_view lane_name(Lane lane) {
  constexpr std::array<std::string_view, kLanes> kNames = {"revoke", "get", "write", "scan"};
  return kNames.at(static_cast<size_t>(lane));
}

std::optional<RequestForm> request_form(std::string_view path) {
  using Row = std::pair<std::string_view, RequestForm>;
  static constexpr auto kForms = std::to_array<Row>({
      {"/etcdserverpb.KV/Range", RequestForm::kRange},
      {"/etcdserverpb.KV/Put", RequestForm::kKeyedWrite},
      {"/etcdserverpb.KV/DeleteRange", RequestForm::kDelete},
      {"/etcdserverpb.KV/Txn", RequestForm::kTxn},
      {"/etcdserverpb.Lease/LeaseGrant", RequestForm::kWrite},
      {"/etcdserverpb.Lease/LeaseRevoke", RequestForm::kRevoke},
      {"/etcdserverpb.Lease/LeaseTimeToLive", RequestForm::kGet},
      {"/etcdserverpb.Lease/LeaseLeases", RequestForm::kScan},
      {"/v3lockpb.Lock/Unlock", RequestForm::kWrite},
      {"/v3electionpb.Election/Proclaim", RequestForm::kWrite},
      {"/v3electionpb.Election/Resign", RequestForm::kWrite},
      {"/v3electionpb.Election/Leader", RequestForm::kScan},
      {"/browsepb.Browse/List", RequestForm::kScan},
      {"/browsepb.Browse/History", RequestForm::kScan},
      {"/browsepb.Browse/Stamps", RequestForm::kScan},
      {"/browsepb.Browse/FindTime", RequestForm::kScan},
      {"/browsepb.Browse/Usage", RequestForm::kScan},
  });
  const auto row = std::ranges::find(kForms, path, &Row::first);
  return row == kForms.end() ? std::nullopt : std::optional(row->second);
}

Demand demand_of(RequestForm form, const rpc::CallContext& context, std::string_view request) {
  Demand demand;
  demand.bytes = request.size();
  demand.peer = context.peer;
  demand.connection = context.connection;
  demand.lane = read_request_lane(form, request, demand);
  return demand;
}

FairQueue::Path path_of(const Demand& demand, std::string_view name) {
  const auto [first, second] = prefixes_of(demand.key);
  const ClientKey client = ClientKey::of(name, demand.peer, demand.connection);
  return {client.source, client.connection, hash_text(first), hash_text(second), connection_of(demand)};
}

uint64_t flow_of(const Demand& demand) { return hash_text(prefixes_of(demand.key).second) + connection_of(demand); }

}  // namespace member
