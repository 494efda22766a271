#include "proxy/grpc/forwarder.h"

#include <algorithm>

#include "net/spawn.h"
#include "rpc.pb.h"
#include "rpc/local_call.h"

namespace proxy::grpc {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr std::string_view kRange = "/etcdserverpb.KV/Range";
constexpr std::string_view kPut = "/etcdserverpb.KV/Put";
constexpr std::string_view kDeleteRange = "/etcdserverpb.KV/DeleteRange";
constexpr std::string_view kTxn = "/etcdserverpb.KV/Txn";
constexpr std::string_view kAuthEnable = "/etcdserverpb.Auth/AuthEnable";
constexpr size_t kCollectorsMax = 4;

Status unreadable() { return Status(Code::kInternal, "grpc: error unmarshalling request: not a message of this method"); }

// A unique key for the combination of metadata and request.
std::string coalescing_key(const rpc::CallContext& context, const std::string& request) {
  std::string out;
  const auto add = [&](std::string_view text) { out.append(std::to_string(text.size())).append(":").append(text); };
  for (const auto& [name, value] : context.metadata->fields()) {
    if (name == "user-agent") continue;
    add(name);
    add(value);
  }
  add(request);
  return out;
}

bool is_read(std::string_view method, std::string_view request) {
  wire::TxnRequest txn;
  if (method != kTxn || !wire::parse(request, txn)) return method == kRange;
  const auto is_range = [](const wire::RequestOp& operation) { return std::holds_alternative<wire::RangeRequest>(operation); };
  return std::ranges::all_of(txn.success, is_range) && std::ranges::all_of(txn.failure, is_range);
}

}  // namespace

ReadMetrics::ReadMetrics(base::metrics::Registry& registry)
    : hits(registry, "etcd_grpc_proxy_cache_hits_total", "Reads answered from the cache."),
      misses(registry, "etcd_grpc_proxy_cache_misses_total", "Reads that the cache could not answer.") {}

void Forwarder::unary(rpc::UnaryCall call) {
  if (lease(call)) return;
  if (call.context().path == kAuthEnable) access_.close();
  std::string request(call.request());
  if (!keys_.to_members(call.context().path, request)) return call.finish(unreadable());
  start(std::make_shared<rpc::UnaryCall>(std::move(call)), std::move(request));
}

void Forwarder::start(std::shared_ptr<rpc::UnaryCall> call, std::string request) {
  const std::string_view method = call->context().path;
  rpc::CallOptions options = members_.waiting_options_for(call);
  options.is_abandoned = [call] { return *call && call->cancelled(); };
  if (method.starts_with("/quotapb.")) options.search = std::make_shared<rpc::MethodSearch>();  // Go members have no quotas.
  const auto done = [this, call, method](Result<std::string> answer) {
    forget_written(method, call->request());
    finish(*call, method, std::move(answer));
  };
  options.on_long_response = [this, call, method](std::unique_ptr<rpc::Source> source) {
    forget_written(method, call->request());
    source->set_safe_to_retry(is_read(method, call->request()));
    if (may_relay(method)) return call->finish(std::move(source));
    const auto collected = [this, call, method](Result<std::string> answer) { finish(*call, method, std::move(answer)); };
    collect(std::make_shared<Uncollected>(Uncollected{call, false, std::move(source), collected}));
  };
  members_.channel().unary(method, std::move(request), std::move(options), done);
}

void Forwarder::finish(rpc::UnaryCall& call, std::string_view method, Result<std::string> answer) {
  if (!answer.ok()) return call.finish(answer.status());
  if (method == kPut || method == kDeleteRange || method == kTxn) members_.last_write().note(*answer, members_.now());
  if (!keys_.to_client(method, *answer)) return call.finish(unreadable());
  call.finish(std::move(*answer));
}

// A member builds other responses whole. Left unread, they would delay those of the proxy's other clients.
bool Forwarder::may_relay(std::string_view method) const {
  return method.starts_with("/etcdserverpb.KV/") && !keys_.translates(method);
}

void Forwarder::collect(std::shared_ptr<Uncollected> response) {
  uncollected_.push_back(std::move(response));
  if (collectors_ == kCollectorsMax) return;
  ++collectors_;
  net::spawn(loop_.get_executor(), "response collector", run_collector());
}

asio::awaitable<void> Forwarder::run_collector() {
  while (!uncollected_.empty()) {
    const std::shared_ptr<Uncollected> next = std::move(uncollected_.front());
    uncollected_.pop_front();
    const rpc::MemoryAccount* account = next->call->context().connection;
    // A read that is repeated has its room already. If all room is held that way, a wait for more would never end.
    if (next->room == nullptr && !rpc::ResponseQueue::has_room(account) && !account->has_response_room() &&
        account->bytes(rpc::Use::kPromised) == 0) {
      wait_for_room(next);
      continue;
    }
    Result<std::string> answer = co_await rpc::read_whole(loop_, *next->source);
    next->done(std::move(answer));
  }
  --collectors_;
}

void Forwarder::wait_for_room(const std::shared_ptr<Uncollected>& response) {
  const auto is_wanted = [response] { return response->is_shared || !response->call->cancelled(); };
  rpc::ResponseQueue::wait(*response->call->context().connection, response->source->size(), is_wanted,
                           [this, response, is_wanted](rpc::ResponseQueue::Grant room) {
                             if (!is_wanted()) return response->done(Status(Code::kCancelled, "context canceled"));
                             response->room = std::move(room);
                             collect(response);
                           });
}

// Invalidates the cache before the client gets the result of a write, even a failed one, so that it reads its own writes.
void Forwarder::forget_written(std::string_view method, std::string_view request) {
  if (method == kAuthEnable) access_.close();
  if (cache_.size() == 0) return;
  if (wire::PutRequest put; method == kPut && wire::parse(request, put)) cache_.forget(put.key, {});
  if (wire::DeleteRangeRequest deletion; method == kDeleteRange && wire::parse(request, deletion)) {
    cache_.forget(deletion.key, deletion.range_end);
  }
  if (wire::TxnRequest txn; method == kTxn && wire::parse(request, txn)) cache_.forget_writes(txn);
}

// Returns false, and leaves the call untouched, if leasing does not apply to it.
bool Forwarder::lease(rpc::UnaryCall& call) {
  const std::string_view method = call.context().path;
  const bool writes = method == kPut || method == kDeleteRange || method == kTxn;
  const bool applies = writes || (method == kRange && access_.covers(call.context()));
  if (config_.leasing_prefix.empty() || !applies) return false;
  net::spawn(loop_.get_executor(), "leasing", answer_by_leasing(std::make_shared<rpc::UnaryCall>(std::move(call))));
  return true;
}

asio::awaitable<void> Forwarder::answer_by_leasing(std::shared_ptr<rpc::UnaryCall> call) {
  const rpc::CallContext& context = call->context();
  std::string request(call->request());
  const bool has_auth = co_await access_.confirm_enabled();
  const rpc::CallOptions options = members_.waiting_options_for(call);
  Leasing::Answer answer;
  if (has_auth) {
    answer.pass = true;
  } else if (context.path == kRange) {
    answer = co_await leasing_.range(request, options);
  } else if (context.path == kPut) {
    answer = co_await leasing_.put(request, options);
  } else if (context.path == kDeleteRange) {
    answer = co_await leasing_.delete_range(request, options);
  } else {
    answer = co_await leasing_.txn(request, options);
  }
  // If authentication is on after all, the client may lack the permission for the leasing keys only. Nothing was written.
  if (!answer.pass && answer.status.code() != Code::kPermissionDenied) {
    forget_written(context.path, request);
    co_return answer.status.ok() ? call->finish(std::move(answer.message)) : call->finish(answer.status);
  }
  if (!keys_.to_members(context.path, request)) co_return call->finish(unreadable());
  start(std::move(call), std::move(request));
}

void Forwarder::range(rpc::UnaryCall call) {
  const std::string_view bytes = call.request();
  const bool cacheable = access_.covers(call.context()) && !config_.ordered_reads;
  if (cacheable) {  // Only serializable reads are cached, so a hit needs no parsing.
    if (const std::string* kept = cache_.find(bytes); kept != nullptr) {
      metrics_.hits.add(1);
      return call.finish(std::string(*kept));
    }
  }
  etcdserverpb::RangeRequest request;
  if (!request.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) || !request.serializable()) {
    return unary(std::move(call));
  }
  std::string question = coalescing_key(call.context(), std::string(bytes));
  const std::optional<base::Instant> deadline = call.context().deadline;
  auto shared_call = std::make_shared<rpc::UnaryCall>(std::move(call));
  const auto same = shared_reads_.find(question);
  const bool lasts =
      same != shared_reads_.end() && (!same->second->deadline || (deadline && *deadline <= *same->second->deadline));
  if (lasts) {
    same->second->calls.push_back(std::move(shared_call));
    return metrics_.hits.add(1);
  }
  metrics_.misses.add(1);
  std::string wide(shared_call->request());
  if (!keys_.to_members(kRange, wide)) return shared_call->finish(unreadable());
  if (same != shared_reads_.end()) return start(std::move(shared_call), std::move(wide));
  const auto reading = std::make_shared<SharedRead>();
  rpc::CallOptions options = members_.waiting_options_for(shared_call->context(), [reading] {
    return std::ranges::any_of(reading->calls, [](const auto& waiting) { return !waiting->cancelled(); });
  });
  reading->deadline = deadline;
  reading->cacheable = cacheable;
  reading->calls.push_back(std::move(shared_call));
  shared_reads_[question] = reading;
  options.on_long_response = [this, question](std::unique_ptr<rpc::Source> source) {
    on_long_shared_read(question, std::move(source));
  };
  members_.channel().unary(
      kRange, std::move(wide), std::move(options),
      [this, question = std::move(question)](const Result<std::string>& answer) { answered(question, answer); });
}

void Forwarder::on_long_shared_read(const std::string& question, std::unique_ptr<rpc::Source> source) {
  const std::shared_ptr<SharedRead> reading = shared_reads_.at(question);
  const bool may_be_cached = reading->cacheable && source->size() <= RangeCache::kAnswerBytesMax;
  if (reading->calls.size() > 1 || may_be_cached || config_.ordered_reads || !may_relay(kRange)) {
    const auto collected = [this, question](const Result<std::string>& answer) { answered(question, answer); };
    return collect(std::make_shared<Uncollected>(Uncollected{reading->calls.front(), true, std::move(source), collected}));
  }
  shared_reads_.erase(question);
  source->set_safe_to_retry(true);
  reading->calls.front()->finish(std::move(source));
}

void Forwarder::answered(const std::string& question, const Result<std::string>& answer) {
  const auto found = shared_reads_.find(question);
  const std::shared_ptr<SharedRead> reading = std::move(found->second);
  shared_reads_.erase(found);
  std::string text = answer.ok() ? *answer : std::string();
  bool too_old = false;
  if (answer.ok() && config_.ordered_reads) {
    etcdserverpb::RangeResponse response;
    if (response.ParseFromString(text)) too_old = response.header().revision() < newest_revision_;
    newest_revision_ = std::max(newest_revision_, response.header().revision());
  }
  const bool readable = !answer.ok() || keys_.to_client(kRange, text);
  const rpc::UnaryCall& first = *reading->calls.front();
  if (answer.ok() && readable && reading->cacheable && access_.covers(first.context())) {
    cache_.add(std::string(first.request()), text);
  }
  for (const std::shared_ptr<rpc::UnaryCall>& call : reading->calls) {
    if (too_old) {
      ask_again(call, std::string(call->request()));
    } else if (!answer.ok() || !readable) {
      call->finish(answer.ok() ? unreadable() : answer.status());
    } else {
      call->finish(text);
    }
  }
}

// The member is behind an earlier response, so repeat the read as a linearizable one.
void Forwarder::ask_again(std::shared_ptr<rpc::UnaryCall> call, std::string request) {
  etcdserverpb::RangeRequest range;
  (void)range.ParseFromString(request);
  range.set_serializable(false);
  request = range.SerializeAsString();
  (void)keys_.to_members(kRange, request);
  start(std::move(call), std::move(request));
}

asio::awaitable<Status> Forwarder::stream(std::shared_ptr<rpc::ServerStream> client) {
  const std::string method(client->context().path);
  rpc::CallOptions options = members_.waiting_options_for(client->context(), [client] { return !client->closed(); });
  Result<std::unique_ptr<rpc::ClientStream>> opened = co_await members_.channel().stream(method, std::move(options));
  if (!opened.ok()) co_return opened.status();
  const std::shared_ptr<rpc::ClientStream> member = std::move(*opened);
  client->on_closed([member] { member->cancel(); });
  net::spawn(co_await asio::this_coro::executor, "proxied requests", pass_requests(client, member));
  Status status;
  for (;;) {
    Result<std::optional<std::string>> message = co_await member->read();
    status = message.status();
    if (!message.ok() || !message->has_value()) break;
    std::string bytes = std::move(**message);
    if (!keys_.to_client(method, bytes)) {
      status = unreadable();
      break;
    }
    status = co_await client->write(std::move(bytes));
    if (!status.ok()) break;
  }
  member->cancel();
  co_return status;
}

asio::awaitable<void> Forwarder::pass_requests(std::shared_ptr<rpc::ServerStream> client,
                                               std::shared_ptr<rpc::ClientStream> member) {
  const std::string method(client->context().path);
  for (;;) {
    Result<std::optional<std::string>> message = co_await client->read();
    if (!message.ok()) co_return member->cancel();
    if (!message->has_value()) co_return member->half_close();
    std::string bytes = std::move(**message);
    if (!keys_.to_members(method, bytes)) {
      client->end(unreadable());
      co_return member->cancel();
    }
    const Status written = co_await member->write(std::move(bytes));
    if (!written.ok()) co_return;
  }
}

}  // namespace proxy::grpc
