#include "proxy/grpc/leasing.h"

#include <algorithm>

#include "base/log.h"
#include "client/key_requests.h"
#include "net/spawn.h"
#include "proxy/grpc/range_cache.h"

namespace proxy::grpc {

namespace pb = etcdserverpb;
using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr std::string_view kTxnMethod = "/etcdserverpb.KV/Txn";
constexpr std::string_view kWatchMethod = "/etcdserverpb.Watch/Watch";
const std::string kRevoke = "REVOKE";  // this value asks an owner to release its key
constexpr base::Duration kLeasingTimeout = std::chrono::seconds(5);
constexpr base::Duration kLeasingRetryPause = std::chrono::seconds(1);
constexpr base::Duration kBrokenWatchPause = std::chrono::milliseconds(100);
constexpr base::Duration kTakenFor = std::chrono::seconds(2);  // how long a contended key is not acquired again
constexpr base::Duration kTtl = std::chrono::seconds(Leasing::kTtlSeconds);
constexpr base::Duration kOwnerTimeout = kTtl + std::chrono::seconds(5);  // a dead owner's key expires with its lease

void compare(std::string key, std::string range_end, pb::Compare::CompareTarget target, pb::Compare::CompareResult result,
             int64_t number, pb::TxnRequest& txn) {
  pb::Compare& out = *txn.add_compare();
  out.set_key(std::move(key));
  out.set_range_end(std::move(range_end));
  out.set_target(target);
  out.set_result(result);
  if (target == pb::Compare::LEASE) {
    out.set_lease(number);
  } else {
    out.set_create_revision(number);
  }
}

bool is_open_end(const std::string& range_end) { return range_end.size() == 1 && range_end[0] == '\0'; }

// Builds the response to a single-key range request from the cached pair.
std::string answer_of(const pb::RangeResponse& found, const pb::RangeRequest& request) {
  pb::RangeResponse out;
  *out.mutable_header() = found.header();
  out.set_count(found.kvs_size());
  if (found.kvs_size() == 0 || request.count_only()) return out.SerializeAsString();
  const mvccpb::KeyValue& pair = found.kvs(0);
  const auto within = [](int64_t number, int64_t least, int64_t most) {
    return number >= least && (most == 0 || number <= most);
  };
  if (within(pair.mod_revision(), request.min_mod_revision(), request.max_mod_revision()) &&
      within(pair.create_revision(), request.min_create_revision(), request.max_create_revision())) {
    *out.add_kvs() = pair;
    if (request.keys_only()) out.mutable_kvs(0)->clear_value();
  }
  return out.SerializeAsString();
}

Leasing::Answer passed() { return {Status(), std::string(), true}; }
Leasing::Answer refused(Status status) { return {std::move(status), std::string(), false}; }

}  // namespace

Leasing::Leasing(asio::io_context& loop, const base::Clock& clock, Members& members, const KeySpace& keys, std::string prefix)
    : loop_(loop), clock_(clock), members_(members), keys_(keys), prefix_(std::move(prefix)) {}

// --- the lease and its keys -------------------------------------------------------------------------------------------------

asio::awaitable<void> Leasing::run() {
  while (!members_.stopped()) {
    pb::LeaseGrantRequest request;
    request.set_ttl(kTtlSeconds);
    pb::LeaseGrantResponse granted;
    const base::Instant asked = clock_.now();
    Status status = co_await members_.ask("/etcdserverpb.Lease/LeaseGrant", request, granted, kLeasingTimeout);
    if (status.ok()) {
      if (members_.stopped()) co_return;  // No key has this lease yet.
      lease_ = granted.id();
      lease_ends_ = asked + kTtl;
      net::spawn(loop_.get_executor(), "leasing session", renew(lease_));
      status = co_await follow_revokes(lease_, granted.header().revision());
      base::log::info("leasing session ended", {{"error", status}});
      reset();
      pb::LeaseRevokeRequest revoke;
      revoke.set_id(granted.id());
      pb::LeaseRevokeResponse revoked;
      (void)co_await members_.ask("/etcdserverpb.Lease/LeaseRevoke", revoke, revoked, kLeasingTimeout);
    }
    (void)co_await members_.pause(kLeasingRetryPause);
  }
}

void Leasing::reset() {
  lease_ = 0;
  lease_ends_ = {};
  owned_.clear();
  released_at_.clear();
  newest_revision_ = 0;
  if (stream_ != nullptr) stream_->cancel();
  for (const auto& wake : std::exchange(waiting_, {})) wake->notify();
}

asio::awaitable<void> Leasing::renew(int64_t lease) {
  base::Duration pause = kTtl / 3;
  while (co_await members_.pause(pause) && lease_ == lease) {
    const base::Instant asked = clock_.now();
    rpc::CallOptions options;
    options.deadline = asked + kLeasingTimeout;
    const Result<int64_t> ttl = co_await members_.renew(lease, std::move(options));
    if (lease_ != lease) co_return;
    if (ttl.ok() && *ttl > 0) lease_ends_ = asked + kTtl;
    if ((ttl.ok() && *ttl <= 0) || clock_.now() >= lease_ends_) co_return reset();
    pause = ttl.ok() ? kTtl / 3 : kLeasingRetryPause;
  }
}

// Runs until the session ends, by reset() or because revocations may have been missed.
asio::awaitable<Status> Leasing::follow_revokes(int64_t lease, int64_t revision) {
  for (bool is_resumed = false;; is_resumed = true) {
    rpc::CallOptions options;
    options.wait_for_ready = true;
    Result<std::unique_ptr<rpc::ClientStream>> opened = co_await members_.channel().stream(kWatchMethod, std::move(options));
    if (lease_ != lease) co_return Status(Code::kCancelled, "the session was reset");
    Status status = opened.status();
    if (opened.ok()) {
      const std::shared_ptr<rpc::ClientStream> stream = stream_ = std::move(*opened);
      pb::WatchRequest request;
      pb::WatchCreateRequest& create = *request.mutable_create_request();
      client::set_prefix(keys_.outer(prefix_), create);
      create.set_start_revision(revision + 1);
      create.add_filters(pb::WatchCreateRequest::NODELETE);
      const int64_t known_revision = is_resumed ? std::max(revision, newest_revision_) : 0;
      std::string bytes = request.SerializeAsString();
      status = co_await stream->write(std::move(bytes));
      while (status.ok() && lease_ == lease) {
        const Result<std::optional<std::string>> message = co_await stream->read();
        pb::WatchResponse response;
        status = message.status();
        if (!message.ok() || !message->has_value() || !response.ParseFromString(**message)) break;
        if (response.canceled()) {
          stream->cancel();
          co_return Status(Code::kUnavailable, "the watch of leasing keys was cancelled: " + response.cancel_reason());
        }
        if (response.created() && response.header().revision() < known_revision) {
          stream->cancel();
          co_return Status(Code::kUnavailable, "the member lags, or the cluster was restored");
        }
        for (const mvccpb::Event& event : response.events()) {
          revision = std::max(revision, event.kv().mod_revision());
          if (event.kv().value() != kRevoke || event.kv().lease() != lease) continue;
          std::string key = keys_.inner(event.kv().key()).substr(prefix_.size());
          net::spawn(loop_.get_executor(), "leasing key", release_key(std::move(key), event.kv().mod_revision()));
        }
      }
      stream->cancel();
    }
    if (lease_ != lease || members_.stopped()) co_return Status(Code::kCancelled, "the session was reset");
    if (is_final(status)) co_return status;
    (void)co_await members_.pause(kLeasingRetryPause);
  }
}

void Leasing::forget(const std::string& key) {
  owned_.erase(key);
  for (const auto& wake : std::exchange(waiting_, {})) wake->notify();
}

// Releases a key if its leasing key was created before `revision`.
asio::awaitable<void> Leasing::release_key(std::string key, int64_t revision) {
  const int64_t lease = lease_;
  if (released_at_.size() >= kKeysMax) released_at_.clear();
  released_at_[key] = clock_.now();
  if (const auto found = acquiring_.find(key); found != acquiring_.end()) found->second = std::max(found->second, revision);
  forget(key);
  pb::TxnRequest request;
  compare(keys_.outer(prefix_ + key), {}, pb::Compare::CREATE, pb::Compare::LESS, revision, request);
  request.add_success()->mutable_request_delete_range()->set_key(keys_.outer(prefix_ + key));
  for (;;) {
    pb::TxnResponse response;
    const Status given = co_await members_.ask(std::string(kTxnMethod), request, response, kLeasingTimeout);
    if (given.ok() || lease_ != lease) co_return;
    (void)co_await members_.pause(kLeasingRetryPause);
    if (members_.stopped()) co_return;
  }
}

bool Leasing::may_acquire(const std::string& key) {
  if (acquiring_.contains(key)) return false;
  const auto released = released_at_.find(key);
  if (released == released_at_.end()) return true;
  if (clock_.now() - released->second < kTakenFor) return false;
  released_at_.erase(released);
  return true;
}

// Evicts the least recently read key.
void Leasing::make_room() {
  if (owned_.size() < kKeysMax) return;
  const auto oldest =
      std::ranges::min_element(owned_, [](const auto& a, const auto& b) { return a.second->read_at < b.second->read_at; });
  net::spawn(loop_.get_executor(), "leasing key", release_key(oldest->first, oldest->second->since + 1));
}

// --- requests ---------------------------------------------------------------------------------------------------------------

// Returns when this proxy has no write of the key in flight.
asio::awaitable<void> Leasing::idle(std::string key) {
  for (;;) {
    const auto owned = owned_.find(key);
    if (owned == owned_.end() || !owned->second->busy) co_return;
    const auto wake = std::make_shared<net::Wake>(loop_);
    waiting_.push_back(wake);
    co_await wake->wait();
  }
}

asio::awaitable<Result<pb::TxnResponse>> Leasing::commit(pb::TxnRequest request, const rpc::CallOptions& client) {
  std::string bytes = request.SerializeAsString();
  if (!keys_.to_members(kTxnMethod, bytes)) co_return Status(Code::kInternal, "cannot parse the request");
  rpc::CallOptions options = client;
  Result<std::string> answer = co_await members_.channel().unary(kTxnMethod, std::move(bytes), std::move(options));
  if (!answer.ok()) co_return answer.status();
  pb::TxnResponse response;
  if (!keys_.to_client(kTxnMethod, *answer) || !response.ParseFromString(*answer)) {
    co_return Status(Code::kInternal, "cannot parse the member's response");
  }
  newest_revision_ = std::max(newest_revision_, response.header().revision());
  co_return response;
}

asio::awaitable<Leasing::Answer> Leasing::range(std::string request, const rpc::CallOptions& client) {
  pb::RangeRequest range;
  if (!range.ParseFromString(request) || range.key().empty() || !range.range_end().empty() || range.revision() != 0 ||
      range.serializable() || range.sort_order() != 0 || range.sort_target() != 0) {
    co_return passed();
  }
  co_await idle(range.key());
  if (!ready()) co_return passed();
  if (const auto owned = owned_.find(range.key()); owned != owned_.end()) {
    owned->second->read_at = clock_.now();
    co_return Answer{Status(), answer_of(owned->second->response, range), false};
  }
  if (!may_acquire(range.key())) co_return passed();

  // A key with a lease cannot be owned, because it may expire without a write.
  const std::string leasing_key = prefix_ + range.key();
  const int64_t lease = lease_;
  pb::TxnRequest txn;
  compare(leasing_key, {}, pb::Compare::CREATE, pb::Compare::EQUAL, 0, txn);
  compare(range.key(), {}, pb::Compare::LEASE, pb::Compare::EQUAL, 0, txn);
  txn.add_success()->mutable_request_range()->set_key(range.key());
  pb::PutRequest& put = *txn.add_success()->mutable_request_put();
  put.set_key(leasing_key);
  put.set_lease(lease);
  txn.add_failure()->mutable_request_range()->set_key(range.key());
  txn.add_failure()->mutable_request_range()->set_key(leasing_key);
  acquiring_[range.key()] = 0;
  const Result<pb::TxnResponse> response = co_await commit(std::move(txn), client);
  const int64_t released_before = acquiring_.extract(range.key()).mapped();
  if (!response.ok() && response.status().code() == Code::kNotFound) co_return passed();  // our lease has expired
  if (!response.ok()) co_return refused(response.status());
  pb::RangeResponse found = response->responses(0).response_range();
  *found.mutable_header() = response->header();
  std::string answer = answer_of(found, range);
  if (!response->succeeded()) {
    // A leasing key of ours without a pair is left from a request whose outcome is unknown, and a write may still arrive under
    // it.
    for (const mvccpb::KeyValue& owner : response->responses(1).response_range().kvs()) {
      if (owner.lease() != lease) continue;
      net::spawn(loop_.get_executor(), "leasing key", release_key(range.key(), owner.create_revision() + 1));
    }
  } else if (response->header().revision() >= released_before && lease == lease_) {
    make_room();
    const auto owned = std::make_shared<Owned>();
    owned->since = response->header().revision();
    owned->response = std::move(found);
    owned->read_at = clock_.now();
    owned_[range.key()] = owned;
  }
  co_return Answer{Status(), std::move(answer), false};
}

asio::awaitable<Result<pb::TxnResponse>> Leasing::write(std::string key, pb::RequestOp operation,
                                                        const rpc::CallOptions& client) {
  for (;;) {
    co_await idle(key);
    const auto found = owned_.find(key);
    const std::shared_ptr<Owned> owned = found == owned_.end() ? nullptr : found->second;
    if (owned != nullptr) owned->busy = true;
    pb::TxnRequest txn;
    compare(prefix_ + key, {}, pb::Compare::CREATE, pb::Compare::LESS, (owned == nullptr ? 0 : owned->since) + 1, txn);
    *txn.add_success() = operation;
    pb::PutRequest& revoke = *txn.add_failure()->mutable_request_put();
    revoke.set_key(prefix_ + key);
    revoke.set_value(kRevoke);
    revoke.set_ignore_lease(true);
    Result<pb::TxnResponse> response = co_await commit(std::move(txn), client);
    if (owned != nullptr) {
      owned->busy = false;
      const bool still = owned_.contains(key) && owned_[key] == owned;
      const bool known = response.ok() && response->succeeded() && update(*owned, operation, *response);
      if (still && !known) forget(key);
      for (const auto& wake : std::exchange(waiting_, {})) wake->notify();
    }
    if (!response.ok() || response->succeeded()) co_return response;
    const Status taken = co_await wait_for_owner(prefix_ + key, response->header().revision(), client);
    if (!taken.ok()) co_return taken;
  }
}

// Applies a committed write to an owned key. False if its new state cannot be derived.
bool Leasing::update(Owned& owned, const pb::RequestOp& operation, const pb::TxnResponse& response) {
  pb::RangeResponse& known = owned.response;
  *known.mutable_header() = response.header();
  if (operation.has_request_delete_range()) {
    known.clear_kvs();
    return true;
  }
  const pb::PutRequest& put = operation.request_put();
  if (put.lease() != 0) return false;
  if (known.kvs_size() == 0) {
    mvccpb::KeyValue& made = *known.add_kvs();
    made.set_key(put.key());
    made.set_create_revision(response.header().revision());
  }
  mvccpb::KeyValue& pair = *known.mutable_kvs(0);
  pair.set_version(pair.version() + 1);
  pair.set_mod_revision(response.header().revision());
  if (!put.ignore_value()) pair.set_value(put.value());
  return true;
}

asio::awaitable<Leasing::Answer> Leasing::put(std::string request, const rpc::CallOptions& client) {
  pb::RequestOp operation;
  pb::PutRequest& put = *operation.mutable_request_put();
  if (!put.ParseFromString(request) || put.key().empty()) co_return passed();
  const std::string key = put.key();
  Result<pb::TxnResponse> response = co_await write(key, std::move(operation), client);
  if (!response.ok()) co_return refused(response.status());
  pb::PutResponse answer = response->responses(0).response_put();
  *answer.mutable_header() = response->header();
  co_return Answer{Status(), answer.SerializeAsString(), false};
}

asio::awaitable<Leasing::Answer> Leasing::delete_range(std::string request, const rpc::CallOptions& client) {
  pb::RequestOp operation;
  pb::DeleteRangeRequest& deletion = *operation.mutable_request_delete_range();
  if (!deletion.ParseFromString(request) || deletion.key().empty()) co_return passed();
  const KeyRange range{deletion.key(), deletion.range_end()};
  Result<pb::TxnResponse> response = pb::TxnResponse();
  if (range.range_end.empty()) {
    response = co_await write(range.key, std::move(operation), client);
  } else {
    pb::TxnRequest txn;
    *txn.add_success() = std::move(operation);
    std::vector<KeyRange> ranges(1, range);
    response = co_await write_all(std::move(ranges), std::move(txn), client);
  }
  if (!response.ok()) co_return refused(response.status());
  pb::DeleteRangeResponse answer = response->responses(0).response_delete_range();
  *answer.mutable_header() = response->header();
  co_return Answer{Status(), answer.SerializeAsString(), false};
}

void Leasing::gather_writes(const pb::TxnRequest& txn, std::vector<KeyRange>& ranges) {
  for (const auto* branch : {&txn.success(), &txn.failure()}) {
    for (const pb::RequestOp& operation : *branch) {
      if (operation.has_request_put()) ranges.push_back({operation.request_put().key(), {}});
      if (operation.has_request_delete_range()) {
        ranges.push_back({operation.request_delete_range().key(), operation.request_delete_range().range_end()});
      }
      if (operation.has_request_txn()) gather_writes(operation.request_txn(), ranges);
    }
  }
}

// A read-only transaction goes to the members, which have every write.
asio::awaitable<Leasing::Answer> Leasing::txn(std::string request, const rpc::CallOptions& client) {
  pb::TxnRequest txn;
  std::vector<KeyRange> ranges;
  if (txn.ParseFromString(request)) gather_writes(txn, ranges);
  const bool odd = std::ranges::any_of(ranges, [](const KeyRange& range) { return range.key.empty(); });
  if (ranges.empty() || odd) co_return passed();  // odd: the member reports the error
  const Result<pb::TxnResponse> response = co_await write_all(std::move(ranges), std::move(txn), client);
  if (!response.ok()) co_return refused(response.status());
  co_return Answer{Status(), response->SerializeAsString(), false};
}

// Releases our own keys too, so that only the members evaluate the transaction.
asio::awaitable<Result<pb::TxnResponse>> Leasing::write_all(std::vector<KeyRange> ranges, pb::TxnRequest transaction,
                                                            const rpc::CallOptions& client) {
  pb::TxnRequest guarded;
  *guarded.add_success()->mutable_request_txn() = std::move(transaction);
  for (const KeyRange& range : ranges) {
    const std::string begin = prefix_ + range.key;
    const std::string end = range.range_end.empty()        ? std::string()
                            : is_open_end(range.range_end) ? client::prefix_range_end(prefix_)
                                                           : prefix_ + range.range_end;
    compare(begin, end, pb::Compare::CREATE, pb::Compare::EQUAL, 0, guarded);
    pb::RangeRequest& owners = *guarded.add_failure()->mutable_request_range();
    owners.set_key(begin);
    owners.set_range_end(end);
  }
  for (;;) {
    for (auto at = owned_.begin(); at != owned_.end();) {
      const bool ours = std::ranges::any_of(
          ranges, [&at](const KeyRange& range) { return ranges_meet(range.key, range.range_end, at->first, {}); });
      at = ours ? owned_.erase(at) : std::next(at);
    }
    Result<pb::TxnResponse> response = co_await commit(guarded, client);
    if (!response.ok()) co_return response;
    if (response->succeeded()) {
      pb::TxnResponse inner = response->responses(0).response_txn();
      *inner.mutable_header() = response->header();
      co_return inner;
    }
    for (const pb::ResponseOp& owners : response->responses()) {
      for (const mvccpb::KeyValue& owner : owners.response_range().kvs()) {
        if (owner.lease() == lease_) {
          co_await release_key(owner.key().substr(prefix_.size()), response->header().revision() + 1);
          continue;
        }
        pb::TxnRequest revoke;
        compare(owner.key(), {}, pb::Compare::CREATE, pb::Compare::EQUAL, owner.create_revision(), revoke);
        pb::PutRequest& put = *revoke.add_success()->mutable_request_put();
        put.set_key(owner.key());
        put.set_value(kRevoke);
        put.set_ignore_lease(true);
        const Result<pb::TxnResponse> asked = co_await commit(std::move(revoke), client);
        if (!asked.ok()) co_return asked.status();
        if (!asked->succeeded()) continue;
        const Status taken = co_await wait_for_owner(owner.key(), asked->header().revision(), client);
        if (!taken.ok()) co_return taken;
      }
    }
  }
}

// Returns when the leasing key is or may be gone. The caller checks again, which is safe because it has written nothing yet.
asio::awaitable<Status> Leasing::wait_for_owner(std::string leasing_key, int64_t revision, const rpc::CallOptions& client) {
  const Status status = co_await watch_release(std::move(leasing_key), revision, client);
  if (status.ok() || is_final(status)) co_return status;
  const bool running = co_await members_.pause(kBrokenWatchPause);
  co_return running&& client.is_wanted() ? Status() : status;
}

asio::awaitable<Status> Leasing::watch_release(std::string leasing_key, int64_t revision, const rpc::CallOptions& client) {
  rpc::CallOptions options = client;
  const base::Instant patience = clock_.now() + kOwnerTimeout;
  options.deadline = std::min(client.deadline.value_or(patience), patience);
  Result<std::unique_ptr<rpc::ClientStream>> stream = co_await members_.channel().stream(kWatchMethod, std::move(options));
  if (!stream.ok()) co_return stream.status();
  pb::WatchRequest request;
  pb::WatchCreateRequest& create = *request.mutable_create_request();
  create.set_key(keys_.outer(leasing_key));
  create.set_start_revision(revision + 1);
  create.add_filters(pb::WatchCreateRequest::NOPUT);
  std::string bytes = request.SerializeAsString();
  const Status written = co_await (*stream)->write(std::move(bytes));
  if (!written.ok()) co_return written;
  for (;;) {
    const Result<std::optional<std::string>> message = co_await (*stream)->read();
    if (!message.ok()) co_return message.status();
    pb::WatchResponse response;
    if (!message->has_value() || !response.ParseFromString(**message)) co_return Status();
    if (response.canceled() || !response.events().empty()) co_return Status();
  }
}

}  // namespace proxy::grpc
