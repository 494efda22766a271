#include "proxy/grpc/key_space.h"

#include <algorithm>

#include "client/key_requests.h"
#include "rpc.pb.h"
#include "v3election.pb.h"
#include "v3lock.pb.h"

namespace proxy::grpc {

namespace pb = etcdserverpb;

std::string KeySpace::outer_end(std::string_view end) const {
  if (end.empty()) return {};
  if (end.size() == 1 && end[0] == '\0') return client::prefix_range_end(prefix_);
  return outer(end);
}

std::string KeySpace::inner(std::string_view key) const {
  return std::string(key.starts_with(prefix_) ? key.substr(prefix_.size()) : key);
}

namespace {

// --- towards the members ----------------------------------------------------------------------------------------------------

// For messages with `key` and `range_end`. An empty key stays empty, so that the member rejects it.
template <class Message>
void widen_range(const KeySpace& space, Message& message) {
  if (message.key().empty()) return;
  message.set_key(space.outer(message.key()));
  message.set_range_end(space.outer_end(message.range_end()));
}

void widen(const KeySpace& space, pb::RangeRequest& request) { widen_range(space, request); }
void widen(const KeySpace& space, pb::DeleteRangeRequest& request) { widen_range(space, request); }
void widen(const KeySpace& space, pb::PutRequest& request) {
  if (!request.key().empty()) request.set_key(space.outer(request.key()));
}
void widen(const KeySpace& space, pb::TxnRequest& request);
void widen(const KeySpace& space, pb::RequestOp& operation) {
  if (operation.has_request_range()) widen(space, *operation.mutable_request_range());
  if (operation.has_request_put()) widen(space, *operation.mutable_request_put());
  if (operation.has_request_delete_range()) widen(space, *operation.mutable_request_delete_range());
  if (operation.has_request_txn()) widen(space, *operation.mutable_request_txn());
}
void widen(const KeySpace& space, pb::TxnRequest& request) {
  for (pb::Compare& compare : *request.mutable_compare()) widen_range(space, compare);
  for (pb::RequestOp& operation : *request.mutable_success()) widen(space, operation);
  for (pb::RequestOp& operation : *request.mutable_failure()) widen(space, operation);
}
void widen(const KeySpace& space, pb::WatchRequest& request) {
  if (!request.has_create_request()) return;
  pb::WatchCreateRequest& create = *request.mutable_create_request();
  if (create.key().empty()) create.set_key(std::string(1, '\0'));  // For a watch, an empty key is the smallest key.
  widen_range(space, create);
}
void widen(const KeySpace& space, v3lockpb::LockRequest& request) { request.set_name(space.outer(request.name())); }
void widen(const KeySpace& space, v3lockpb::UnlockRequest& request) { request.set_key(space.outer(request.key())); }
void widen(const KeySpace& space, v3electionpb::CampaignRequest& request) { request.set_name(space.outer(request.name())); }
void widen(const KeySpace& space, v3electionpb::LeaderRequest& request) { request.set_name(space.outer(request.name())); }
void widen(const KeySpace& space, v3electionpb::LeaderKey& leader) {
  leader.set_name(space.outer(leader.name()));
  leader.set_key(space.outer(leader.key()));
}
void widen(const KeySpace& space, v3electionpb::ProclaimRequest& request) {
  if (request.has_leader()) widen(space, *request.mutable_leader());
}
void widen(const KeySpace& space, v3electionpb::ResignRequest& request) {
  if (request.has_leader()) widen(space, *request.mutable_leader());
}

// --- towards the client -----------------------------------------------------------------------------------------------------

void narrow(const KeySpace& space, mvccpb::KeyValue& pair) { pair.set_key(space.inner(pair.key())); }
void narrow(const KeySpace& space, pb::RangeResponse& response) {
  for (mvccpb::KeyValue& pair : *response.mutable_kvs()) narrow(space, pair);
}
void narrow(const KeySpace& space, pb::PutResponse& response) {
  if (response.has_prev_kv()) narrow(space, *response.mutable_prev_kv());
}
void narrow(const KeySpace& space, pb::DeleteRangeResponse& response) {
  for (mvccpb::KeyValue& pair : *response.mutable_prev_kvs()) narrow(space, pair);
}
void narrow(const KeySpace& space, pb::TxnResponse& response) {
  for (pb::ResponseOp& operation : *response.mutable_responses()) {
    if (operation.has_response_range()) narrow(space, *operation.mutable_response_range());
    if (operation.has_response_put()) narrow(space, *operation.mutable_response_put());
    if (operation.has_response_delete_range()) narrow(space, *operation.mutable_response_delete_range());
    if (operation.has_response_txn()) narrow(space, *operation.mutable_response_txn());
  }
}
void narrow(const KeySpace& space, pb::WatchResponse& response) {
  for (mvccpb::Event& event : *response.mutable_events()) {
    if (event.has_kv()) narrow(space, *event.mutable_kv());
    if (event.has_prev_kv()) narrow(space, *event.mutable_prev_kv());
  }
}
// A lease may also hold keys outside the namespace.
void narrow(const KeySpace& space, pb::LeaseTimeToLiveResponse& response) {
  std::vector<std::string> ours;
  for (const std::string& key : response.keys()) {
    if (key.starts_with(space.prefix())) ours.push_back(space.inner(key));
  }
  response.mutable_keys()->Assign(ours.begin(), ours.end());
}
void narrow(const KeySpace& space, v3lockpb::LockResponse& response) { response.set_key(space.inner(response.key())); }
void narrow(const KeySpace& space, v3electionpb::CampaignResponse& response) {
  if (!response.has_leader()) return;
  v3electionpb::LeaderKey& leader = *response.mutable_leader();
  leader.set_name(space.inner(leader.name()));
  leader.set_key(space.inner(leader.key()));
}
void narrow(const KeySpace& space, v3electionpb::LeaderResponse& response) {
  if (response.has_kv()) narrow(space, *response.mutable_kv());
}

// --- by method --------------------------------------------------------------------------------------------------------------

template <class Message>
bool widen_message(const KeySpace& space, std::string& bytes) {
  Message message;
  if (!message.ParseFromString(bytes)) return false;
  widen(space, message);
  return message.SerializeToString(&bytes);
}
template <class Message>
bool narrow_message(const KeySpace& space, std::string& bytes) {
  Message message;
  if (!message.ParseFromString(bytes)) return false;
  narrow(space, message);
  return message.SerializeToString(&bytes);
}
bool leave_message(const KeySpace&, std::string&) { return true; }

using Translate = bool (*)(const KeySpace&, std::string&);
struct Row {
  std::string_view method;
  Translate request, response;
};
constexpr Row kRows[] = {
    {"/etcdserverpb.KV/Range", widen_message<pb::RangeRequest>, narrow_message<pb::RangeResponse>},
    {"/etcdserverpb.KV/Put", widen_message<pb::PutRequest>, narrow_message<pb::PutResponse>},
    {"/etcdserverpb.KV/DeleteRange", widen_message<pb::DeleteRangeRequest>, narrow_message<pb::DeleteRangeResponse>},
    {"/etcdserverpb.KV/Txn", widen_message<pb::TxnRequest>, narrow_message<pb::TxnResponse>},
    {"/etcdserverpb.Watch/Watch", widen_message<pb::WatchRequest>, narrow_message<pb::WatchResponse>},
    {"/etcdserverpb.Lease/LeaseTimeToLive", leave_message, narrow_message<pb::LeaseTimeToLiveResponse>},
    {"/v3lockpb.Lock/Lock", widen_message<v3lockpb::LockRequest>, narrow_message<v3lockpb::LockResponse>},
    {"/v3lockpb.Lock/Unlock", widen_message<v3lockpb::UnlockRequest>, leave_message},
    {"/v3electionpb.Election/Campaign", widen_message<v3electionpb::CampaignRequest>,
     narrow_message<v3electionpb::CampaignResponse>},
    {"/v3electionpb.Election/Proclaim", widen_message<v3electionpb::ProclaimRequest>, leave_message},
    {"/v3electionpb.Election/Leader", widen_message<v3electionpb::LeaderRequest>, narrow_message<v3electionpb::LeaderResponse>},
    {"/v3electionpb.Election/Observe", widen_message<v3electionpb::LeaderRequest>,
     narrow_message<v3electionpb::LeaderResponse>},
    {"/v3electionpb.Election/Resign", widen_message<v3electionpb::ResignRequest>, leave_message},
};

const Row* row_of(std::string_view method) {
  const auto* const found = std::ranges::find(kRows, method, &Row::method);
  return found == std::end(kRows) ? nullptr : found;
}

}  // namespace

bool KeySpace::translates(std::string_view method) const { return !prefix_.empty() && row_of(method) != nullptr; }

bool KeySpace::to_members(std::string_view method, std::string& message) const {
  return !translates(method) || row_of(method)->request(*this, message);
}

bool KeySpace::to_client(std::string_view method, std::string& message) const {
  return !translates(method) || row_of(method)->response(*this, message);
}

}  // namespace proxy::grpc
