#include "proxy/grpc/lease_renewals.h"

#include <algorithm>

#include "net/spawn.h"
#include "rpc.pb.h"

namespace proxy::grpc {

namespace pb = etcdserverpb;
using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr std::string_view kKeepAlive = "/etcdserverpb.Lease/LeaseKeepAlive";
constexpr base::Duration kPauseMin = std::chrono::milliseconds(100), kPauseMax = std::chrono::seconds(1);
constexpr base::Duration kSilenceMin = std::chrono::seconds(1), kSilenceMax = std::chrono::seconds(30);
constexpr size_t kUnreadAnswersBytesMax = 1 << 20;  // per client that does not read its responses
constexpr size_t kAskedMax = 1000;                  // per client; beyond it, backpressure

std::string metadata_key(const rpc::CallContext& context) {
  std::string out;
  for (const auto& [name, value] : context.metadata->fields()) {
    if (name != "user-agent") out.append(name).append(1, '\0').append(value).append(1, '\0');
  }
  return out;
}

}  // namespace

asio::awaitable<Status> LeaseRenewals::serve(std::shared_ptr<rpc::ServerStream> stream) {
  const std::string shown = metadata_key(stream->context());
  std::shared_ptr<SharedStream>& known = streams_[shown];
  if (known == nullptr || known->over) {
    rpc::CallOptions options = Members::options_for(stream->context());
    options.deadline.reset();
    options.rotation = std::make_shared<rpc::Rotation>();
    known = std::make_shared<SharedStream>(loop_, std::move(options));
    net::spawn(loop_.get_executor(), "lease renewals", run(known));
  }
  const std::shared_ptr<SharedStream> line = known;
  const auto client = std::make_shared<Client>(loop_, stream);
  stream->on_closed([client] { client->changed.notify(); });
  ++line->clients;
  Status status;
  for (;;) {
    while (client->asked.size() >= kAskedMax && !stream->closed()) co_await client->changed.wait();
    const Result<std::optional<std::string>> message = co_await stream->read();
    status = message.status();
    if (!message.ok() || !message->has_value()) break;
    pb::LeaseKeepAliveRequest request;
    if (!request.ParseFromString(**message)) {
      status = Status(Code::kInternal, "grpc: failed to unmarshal the received message");
      break;
    }
    if (stream->queued_bytes() > kUnreadAnswersBytesMax) {
      status = Status(Code::kResourceExhausted, "the client is not reading its responses");
      break;
    }
    const auto [renewal, is_new] = line->waiting.try_emplace(request.id());
    if (is_new) line->unsent.push_back(request.id());
    renewal->second.next.push_back(client);
    client->asked.insert(request.id());
    line->has_unsent.notify();
    replace_if_silent(*line);
  }
  while (status.ok() && !client->asked.empty() && !stream->closed()) co_await client->changed.wait();
  if (status.ok() && stream->closed()) {
    const Result<std::optional<std::string>> end = co_await stream->read();
    status = end.status();
  }
  forget(*line, client);
  if (--line->clients == 0) {
    line->over = true;
    line->has_unsent.notify();
    if (line->stream != nullptr) line->stream->cancel();
    const auto own = streams_.find(shown);
    if (own != streams_.end() && own->second == line) streams_.erase(own);
  }
  co_return status;
}

void LeaseRenewals::forget(SharedStream& line, const std::shared_ptr<Client>& client) {
  for (const int64_t lease : client->asked) {
    const auto found = line.waiting.find(lease);
    if (found == line.waiting.end()) continue;
    Renewal& renewal = found->second;
    std::erase(renewal.sent, client);
    std::erase(renewal.next, client);
    if (renewal.is_in_flight || !renewal.next.empty()) continue;
    line.waiting.erase(found);
    std::erase(line.unsent, lease);
  }
}

// The next stream goes to the next member. The time allowed doubles, so that a cluster that is merely slow gets to answer.
void LeaseRenewals::replace_if_silent(SharedStream& line) const {
  const base::Duration silence = clock_.now() - line.silent_since;
  if (line.in_flight == 0 || line.is_replaced || silence < std::clamp(2 * line.slowness, kSilenceMin, kSilenceMax)) return;
  line.slowness = silence;
  line.is_replaced = true;
  line.stream->cancel();
}

void LeaseRenewals::answer(SharedStream& line, int64_t lease, const std::string& response) const {
  const auto found = line.waiting.find(lease);
  if (found == line.waiting.end() || !std::exchange(found->second.is_in_flight, false)) return;
  const base::Instant now = clock_.now();
  line.slowness = now - std::exchange(line.silent_since, now);
  --line.in_flight;
  const std::vector<std::shared_ptr<Client>> clients = std::exchange(found->second.sent, {});
  if (found->second.next.empty()) {
    line.waiting.erase(found);
  } else {
    line.unsent.push_back(lease);
    line.has_unsent.notify();
  }
  for (const std::shared_ptr<Client>& client : clients) {
    client->asked.erase(client->asked.find(lease));
    (void)client->stream->try_write(response, nullptr);
    client->changed.notify();
  }
}

void LeaseRenewals::end_clients(SharedStream& line, const Status& why) {
  line.unsent.clear();
  for (const auto& [lease, renewal] : std::exchange(line.waiting, {})) {
    for (const std::shared_ptr<Client>& client : renewal.next) client->stream->end(why);
  }
}

// What a stream has not answered goes to the next one. Renewing twice is harmless.
void LeaseRenewals::requeue(SharedStream& line) {
  line.in_flight = 0;
  line.unsent.clear();
  for (auto& [lease, renewal] : line.waiting) {
    renewal.is_in_flight = false;
    renewal.next.insert(renewal.next.begin(), renewal.sent.begin(), renewal.sent.end());
    renewal.sent.clear();
    if (!renewal.next.empty()) line.unsent.push_back(lease);
  }
  std::erase_if(line.waiting, [](const auto& one) { return one.second.next.empty(); });
}

asio::awaitable<void> LeaseRenewals::run(std::shared_ptr<SharedStream> line) {
  base::Duration pause = kPauseMin;
  while (!line->over) {
    rpc::CallOptions options = line->options;
    Result<std::unique_ptr<rpc::ClientStream>> opened = co_await members_.channel().stream(kKeepAlive, std::move(options));
    Status status = opened.status();
    if (opened.ok() && !line->over) {
      const std::shared_ptr<rpc::ClientStream> stream = std::move(*opened);
      line->stream = stream;
      net::spawn(loop_.get_executor(), "lease renewal requests", send(line, stream));
      for (;;) {
        const Result<std::optional<std::string>> message = co_await stream->read();
        status = message.status();
        pb::LeaseKeepAliveResponse response;
        if (!message.ok() || !message->has_value() || !response.ParseFromString(**message)) break;
        answer(*line, response.id(), **message);
        pause = kPauseMin;
      }
      line->stream.reset();
      requeue(*line);
      line->has_unsent.notify();
      stream->cancel();
    }
    if (line->over) break;
    if (std::exchange(line->is_replaced, false)) continue;
    if (is_final(status)) end_clients(*line, status);
    if (!co_await members_.pause(pause)) break;
    pause = std::min(2 * pause, kPauseMax);
  }
  line->over = true;
}

// Runs while `stream` is the current one.
asio::awaitable<void> LeaseRenewals::send(std::shared_ptr<SharedStream> line, std::shared_ptr<rpc::ClientStream> stream) {
  while (line->stream == stream && !line->over) {
    if (line->unsent.empty()) {
      co_await line->has_unsent.wait();
      continue;
    }
    pb::LeaseKeepAliveRequest request;
    request.set_id(line->unsent.front());
    line->unsent.pop_front();
    Renewal& renewal = line->waiting.at(request.id());
    renewal.is_in_flight = true;
    if (line->in_flight++ == 0) line->silent_since = clock_.now();
    renewal.sent = std::exchange(renewal.next, {});
    std::string bytes = request.SerializeAsString();
    const Status written = co_await stream->write(std::move(bytes));
    if (!written.ok()) break;  // the reader gets the error too
  }
  line->has_unsent.notify();  // for the sender of the next stream
}

}  // namespace proxy::grpc
