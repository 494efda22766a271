#include "modes/benchmark/watch_fleet.h"

#include "net/spawn.h"
#include "rpc/client/channel.h"
#include "wire/reader.h"

namespace cli::benchmark {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr std::string_view kWatch = "/etcdserverpb.Watch/Watch";

}  // namespace

Result<WatchMessage> scan_watch_response(std::string_view bytes) {
  using etcdserverpb::WatchResponse;
  wire::Reader in(bytes, /*depth_left=*/1);
  WatchMessage message;
  for (uint32_t tag = 0; in.next(&tag);) {
    switch (tag) {
      case wire::varint_tag(WatchResponse::kWatchIdFieldNumber): message.watch_id = in.take_int64(); break;
      case wire::varint_tag(WatchResponse::kCreatedFieldNumber): message.created = in.take_bool(); break;
      case wire::varint_tag(WatchResponse::kCanceledFieldNumber): message.canceled = in.take_bool(); break;
      case wire::bytes_tag(WatchResponse::kEventsFieldNumber): ++message.events; [[fallthrough]];
      default: in.skip(tag);
    }
  }
  if (!in.ok()) {
    return Status(Code::kInternal, "grpc: failed to unmarshal the received message");
  }
  return message;
}

struct WatchFleet::State {
  Load& load;
  Plan plan;
  Parts parts;
};

WatchFleet::WatchFleet(Load& load, Plan plan, Parts parts)
    : state_(std::make_shared<State>(State{load, std::move(plan), std::move(parts)})) {
  for (uint64_t stream = 0; stream < state_->plan.streams; ++stream) {
    net::spawn(load.loop().get_executor(), "watch stream", serve(state_, stream));
  }
}

std::vector<uint64_t> WatchFleet::spread(uint64_t count, uint64_t streams) {
  std::vector<uint64_t> out(streams, streams == 0 ? 0 : count / streams);
  for (uint64_t i = 0; i < streams && i < count % streams; ++i) ++out[i];
  return out;
}

asio::awaitable<void> WatchFleet::serve(std::shared_ptr<State> state, uint64_t stream) {
  Load& load = state->load;
  const Parts& parts = state->parts;
  Result<std::unique_ptr<rpc::ClientStream>> opened = co_await load.channel(stream).stream(kWatch, load.call_options());
  Status status = opened.status();
  const uint64_t wanted = state->plan.watchers[stream];
  uint64_t made = 0;
  base::Instant asked = load.clock().now();
  bool ask = wanted > 0;
  while (status.ok()) {
    if (ask) {
      ask = false;
      asked = load.clock().now();
      etcdserverpb::WatchRequest request;
      *request.mutable_create_request() = state->plan.request(stream, made);
      std::string bytes = request.SerializeAsString();
      status = co_await (*opened)->write(std::move(bytes));
      if (!status.ok()) break;
    }
    Result<std::optional<std::string>> read = co_await (*opened)->read();
    status = read.status();
    if (status.ok() && !read->has_value()) status = Status(Code::kUnavailable, "the server ended a watch stream");
    if (!status.ok()) break;
    const Result<WatchMessage> message = scan_watch_response(**read);
    status = message.status();
    if (!status.ok()) break;
    if (message->canceled) {
      etcdserverpb::WatchResponse response;
      const bool has_reason = response.ParseFromString(**read) && !response.cancel_reason().empty();
      parts.on_failure(Status(Code::kUnavailable, has_reason ? response.cancel_reason() : "the server cancelled a watch"));
      co_return;
    }
    if (message->created) {
      ++made;
      ask = made < wanted;
      parts.on_created(load.clock().now() - asked);
    }
    if (message->events > 0) parts.on_events(stream, static_cast<uint64_t>(message->watch_id), message->events);
  }
  parts.on_failure(client::in_words(status, false));
}

}  // namespace cli::benchmark
