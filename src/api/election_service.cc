// v3electionpb.Election: Campaign, Proclaim, Leader, Observe, Resign. Source: feature map 3.13; etcd v3election/election.go,
// client/v3/concurrency/election.go.
#include "api/consensus_wait.h"
#include "api/long_read.h"
#include "api/proto_call.h"
#include "api/range_source.h"
#include "api/wait_queue.h"
#include "base/no_wait.h"
#include "member/errors.h"
#include "member/read_pool.h"
#include "mvcc/deferred_reply.h"
#include "mvcc/index/creation_order.h"
#include "net/wake.h"
#include "v3election.pb.h"
#include "wire/watch.h"

namespace api {
namespace {

using base::Code;
using base::Result;
using base::Status;
using wire::Op;

// Clients match on these texts; all have the code Unknown.
Status not_leader_error() { return Status(Code::kUnknown, "election: not leader"); }
Status no_leader_error() { return Status(Code::kUnknown, "election: no leader"); }
Status missing_leader_error() { return Status(Code::kUnknown, "\"leader\" field must be provided"); }

// A transaction on the leader's key that succeeds only if it is still the key that was elected.
etcdserverpb::TxnRequest fenced_txn(const std::string& key, int64_t created) {
  etcdserverpb::TxnRequest request;
  compare_created(key, etcdserverpb::Compare::EQUAL, created, request);
  return request;
}

etcdserverpb::TxnRequest proclaim_txn(const std::string& key, int64_t created, const std::string& value) {
  etcdserverpb::TxnRequest request = fenced_txn(key, created);
  etcdserverpb::PutRequest& put = *request.add_success()->mutable_request_put();
  put.set_key(key);
  put.set_value(value);
  put.set_ignore_lease(true);
  return request;
}

bool succeeded(const member::Outcome& outcome) {
  etcdserverpb::TxnResponse response;
  return response.ParseFromString(outcome.fields) && response.succeeded();
}

// --- Campaign ---

asio::awaitable<Status> run_campaign(const ElectionParts& parts, member::Caller& caller, WaitQueueEntry& queue_entry,
                                     const v3electionpb::CampaignRequest& request, std::shared_ptr<rpc::ServerStream> stream) {
  const asio::any_io_executor executor = co_await asio::this_coro::executor;
  Status status = co_await queue_entry.enter(request.lease(), request.value());
  if (status.ok() && queue_entry.value() != request.value()) {
    const std::string body =
        proclaim_txn(queue_entry.key(), queue_entry.create_revision(), request.value()).SerializeAsString();
    Proposal entry(parts.consensus, caller, Op::kTxn, body, stream, executor);
    const member::Outcome outcome = co_await entry.outcome();
    if (!outcome.status.ok()) co_return outcome.status;
    if (!succeeded(outcome)) co_return not_leader_error();
  }
  if (status.ok()) status = co_await queue_entry.wait_until_first();
  co_return status;
}

asio::awaitable<Status> campaign(const ElectionParts& parts, member::Caller caller, std::shared_ptr<rpc::ServerStream> stream) {
  v3electionpb::CampaignRequest request;
  Status status = co_await read_single_request(stream, &request);
  if (!status.ok()) co_return status;
  WaitQueueEntry queue_entry(parts, caller, stream, request.name(), "election", co_await asio::this_coro::executor);
  status = co_await run_campaign(parts, caller, queue_entry, request, stream);
  if (status.ok()) {
    v3electionpb::CampaignResponse response;
    fill_header(parts.consensus, queue_entry.revision(), response.mutable_header());
    v3electionpb::LeaderKey& leader = *response.mutable_leader();
    leader.set_name(request.name());
    leader.set_key(queue_entry.key());
    leader.set_rev(queue_entry.create_revision());
    leader.set_lease(queue_entry.lease());
    std::string bytes = response.SerializeAsString();
    status = co_await stream->write(std::move(bytes));
  }
  if (!status.ok()) queue_entry.leave();
  co_return status;
}

// --- Proclaim, Resign ---

class LeaderTxnWaiter final : public CallWaiter {
 public:
  LeaderTxnWaiter(const ElectionParts& parts, bool must_lead, rpc::UnaryCall call)
      : CallWaiter(std::move(call)), parts_(parts), must_lead_(must_lead) {}
  void done(member::Outcome outcome) override {
    if (!outcome.status.ok()) return call_.finish(std::move(outcome.status));
    if (must_lead_ && !succeeded(outcome)) return call_.finish(not_leader_error());
    call_.finish(header_only_response(parts_.consensus, outcome.revision));
  }

 private:
  const ElectionParts& parts_;
  const bool must_lead_;
};

// A key that was never elected, or belongs to another election, cannot be changed here.
bool was_elected(const v3electionpb::LeaderKey& leader) {
  const std::string prefix = queue_prefix(leader.name());
  return leader.rev() > 0 && leader.key().size() > prefix.size() && leader.key().starts_with(prefix);
}

void proclaim(const ElectionParts& parts, member::Caller caller, rpc::UnaryCall call) {
  v3electionpb::ProclaimRequest request;
  if (!read_request(call, &request)) return;
  if (!request.has_leader()) return call.finish(missing_leader_error());
  const v3electionpb::LeaderKey& leader = request.leader();
  if (!was_elected(leader)) return call.finish(not_leader_error());
  const std::string body = proclaim_txn(leader.key(), leader.rev(), request.value()).SerializeAsString();
  propose_for(parts.consensus, caller, Op::kTxn, body, std::make_unique<LeaderTxnWaiter>(parts, true, std::move(call)));
}

void resign(const ElectionParts& parts, member::Caller caller, rpc::UnaryCall call) {
  v3electionpb::ResignRequest request;
  if (!read_request(call, &request)) return;
  if (!request.has_leader()) return call.finish(missing_leader_error());
  const v3electionpb::LeaderKey& leader = request.leader();
  if (!was_elected(leader)) return call.finish(not_leader_error());
  etcdserverpb::TxnRequest txn = fenced_txn(leader.key(), leader.rev());
  txn.add_success()->mutable_request_delete_range()->set_key(leader.key());
  propose_for(parts.consensus, caller, Op::kTxn, txn.SerializeAsString(),
              std::make_unique<LeaderTxnWaiter>(parts, false, std::move(call)));
}

// --- Leader, Observe ---

Status check_election_readable(const ElectionParts& parts, member::Caller& caller, const std::string& name) {
  return parts.access.check_keys(caller, auth::Right::kRead, {queue_prefix(name), queue_range_end(name)});
}

// Null: there is no leader.
const mvcc::KeyRecord* find_leader(const ElectionParts& parts, const std::string& name) {
  return mvcc::first_created(parts.store.index(), queue_prefix(name));
}

// A LeaderResponse, which has its pair in the same field as a RangeResponse.
std::string leader_response(const ElectionParts& parts, int64_t revision, std::string_view pair) {
  std::string out = header_only_response(parts.consensus, revision);
  wire::append_kv_prefix(pair.size(), out);
  out += pair;
  return out;
}

// The same without the header, read from the store as the client takes it.
std::shared_ptr<mvcc::DeferredReply> deferred_leader(const mvcc::Store& store, const mvcc::KeyRecord& first) {
  wire::RangeRequest request;
  request.key = first.key();
  auto reader = std::make_unique<mvcc::RangeReader>(store, request, store.current_revision());
  reader->set_layout(mvcc::RangeReader::Layout::kRangePairs);
  reader->retain();
  return std::make_shared<mvcc::DeferredReply>(std::string(), std::move(reader));
}

class LeaderReader final : public member::Reader {
 public:
  LeaderReader(const ElectionParts& parts, member::Caller caller, std::string name, rpc::UnaryCall call)
      : parts_(parts), caller_(std::move(caller)), name_(std::move(name)), call_(std::move(call)) {}
  void read(const Status& status) override {
    if (!status.ok()) return call_.finish(status);
    if (Status allowed = check_election_readable(parts_, caller_, name_); !allowed.ok())
      return call_.finish(std::move(allowed));
    const mvcc::KeyRecord* first = find_leader(parts_, name_);
    if (first == nullptr) return call_.finish(no_leader_error());
    if (first->newest.size <= mvcc::kShortAnswerBytesMax || answer_mode(call_.context()) != mvcc::Answer::kDeferred) {
      if (const Result<mvcc::PairBytes> pair = parts_.store.try_load(*first, first->newest); pair.ok()) {
        return call_.finish(leader_response(parts_, parts_.store.current_revision(), **pair));
      }
    }
    answer_deferred_read(parts_.kv, client_of(caller_), std::move(call_), parts_.store.current_revision(),
                         deferred_leader(parts_.store, *first), nullptr);
  }

 private:
  const ElectionParts& parts_;
  member::Caller caller_;
  const std::string name_;
  rpc::UnaryCall call_;
};

void leader(const ElectionParts& parts, member::Caller caller, rpc::UnaryCall call) {
  v3electionpb::LeaderRequest request;
  if (!read_request(call, &request)) return;
  parts.consensus.linearizable_read(
      std::make_unique<LeaderReader>(parts, std::move(caller), std::move(*request.mutable_name()), std::move(call)));
}

// Streams the current leader and its value, and every later change, to one client.
class Observer {
 public:
  Observer(const ElectionParts& parts, member::Caller caller, std::shared_ptr<rpc::ServerStream> stream, std::string name,
           const asio::any_io_executor& executor)
      : parts_(parts),
        caller_(std::move(caller)),
        stream_(std::move(stream)),
        name_(std::move(name)),
        wake_(std::make_shared<net::Wake>(executor)),
        watch_(parts.watchers, [wake = wake_] { wake->notify(); }),
        on_change_(parts.access.on_change([wake = wake_] {
          wake->notify();
          return size_t{1};
        })) {
    stream_->on_closed([wake = wake_] { wake->notify(); });
  }

  asio::awaitable<Status> run() {
    Status status = co_await read_barrier(parts_.consensus);
    while (status.ok()) {
      status = check_election_readable(parts_, caller_, name_);
      if (!status.ok()) break;
      const mvcc::KeyRecord* first = find_leader(parts_, name_);
      const bool found = first != nullptr;
      Result<std::string> response = found ? try_leader_response(*first) : std::string();
      if (!response.ok()) co_return response.status();
      if (found && response->empty()) {
        status = co_await wait_for_change();
        continue;
      }
      const std::string begin = found ? std::string(first->key()) : queue_prefix(name_),
                        end = found ? std::string() : queue_range_end(name_);
      mvcc::WatchRequest request;
      request.range = {begin, end};
      const Result<int64_t> id = watch_.add(request);
      if (!id.ok()) co_return id.status();
      if (found) {
        status = co_await stream_->write(std::move(*response));
        if (status.ok()) status = co_await stream_proclamations();
      } else {
        status = co_await wait_for_change();
      }
      watch_.remove(*id);
    }
    co_return status;
  }

 private:
  // Empty: the value needs the disk. The observer is woken when it has been fetched.
  Result<std::string> try_leader_response(const mvcc::KeyRecord& first) {
    if (cold_ != nullptr && !cold_->is_fetched) return std::string();
    const mvcc::Store& store = parts_.store;
    const std::shared_ptr<mvcc::ColdRows> fetched = std::exchange(cold_, nullptr);
    const bool was_fetched = fetched != nullptr && fetched->rows.front().version.revision() == first.newest.revision();
    Result<mvcc::PairBytes> pair = was_fetched ? fetched->find(first.newest) : store.try_load(first, first.newest);
    if (pair.ok() && *pair == nullptr) pair = store.load(first, first.newest);  // It reports the damage.
    if (pair.ok()) return leader_response(parts_, store.current_revision(), **pair);
    if (pair.status() != base::NoWait::error()) return pair.status();
    cold_ = std::make_shared<mvcc::ColdRows>();
    cold_->rows.push_back({first.newest});
    cold_->view = store.backend().view();
    parts_.kv.read_pool.fetch(client_of(caller_), cold_, [wake = wake_] { wake->notify(); });
    return std::string();
  }

  // Takes the next event of the leader's key, as a response. Empty: the key was deleted.
  std::string take_proclamation(const member::KeyWatch::Events& events, std::string_view* rest) const {
    const std::string_view field = wire::first_watch_event(*rest);
    rest->remove_prefix(field.size());
    etcdserverpb::WatchResponse one;
    if (!one.ParseFromArray(field.data(), static_cast<int>(field.size()))) return {};
    if (one.events(0).type() == mvccpb::Event::DELETE) return {};
    return leader_response(parts_, events.revision, one.events(0).kv().SerializeAsString());
  }

  // An error means that the stream has ended.
  asio::awaitable<Status> wait_for_change() {
    if (!stream_->closed()) co_await wake_->wait();
    if (!stream_->closed()) co_return Status();
    co_return co_await close_status(*stream_);
  }

  // Sends each value that the leader proclaims, until its key is deleted.
  asio::awaitable<Status> stream_proclamations() {
    for (;;) {
      std::optional<member::KeyWatch::Events> events = watch_.take();
      if (!events) {
        Status woken = co_await wait_for_change();
        if (woken.ok()) woken = check_election_readable(parts_, caller_, name_);
        if (!woken.ok()) co_return woken;
        continue;
      }
      if (events->body == nullptr) co_return Status();
      for (std::string_view rest = *events->body; !rest.empty();) {
        std::string response = take_proclamation(*events, &rest);
        if (response.empty()) co_return Status();
        if (Status allowed = check_election_readable(parts_, caller_, name_); !allowed.ok()) co_return allowed;
        if (rest.empty()) events->body.reset();  // The wait for the client may be long.
        Status sent = co_await stream_->write(std::move(response));
        if (!sent.ok()) co_return sent;
      }
    }
  }

  const ElectionParts& parts_;
  member::Caller caller_;
  const std::shared_ptr<rpc::ServerStream> stream_;
  const std::string name_;
  const std::shared_ptr<net::Wake> wake_;
  member::KeyWatch watch_;
  const member::Access::Subscription on_change_;
  std::shared_ptr<mvcc::ColdRows> cold_;  // the leader's pair, if it needs the disk
};

asio::awaitable<Status> observe(const ElectionParts& parts, member::Caller caller, std::shared_ptr<rpc::ServerStream> stream) {
  v3electionpb::LeaderRequest request;
  Status status = co_await read_single_request(stream, &request);
  if (!status.ok()) co_return status;
  Observer observer(parts, caller, stream, request.name(), co_await asio::this_coro::executor);
  status = co_await observer.run();
  co_return status;
}

}  // namespace

void add_election_service(Service<ElectionParts> service) {
  service.stream("/v3electionpb.Election/Campaign", Needs::kPermission, campaign);
  service.unary("/v3electionpb.Election/Proclaim", Needs::kPermission, proclaim);
  service.unary("/v3electionpb.Election/Leader", Needs::kPermission, leader);
  service.stream("/v3electionpb.Election/Observe", Needs::kPermission, observe);
  service.unary("/v3electionpb.Election/Resign", Needs::kPermission, resign);
}

}  // namespace api
