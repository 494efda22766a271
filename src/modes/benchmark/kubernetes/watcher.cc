#include "modes/benchmark/kubernetes/watcher.h"

#include "base/text/prefix.h"
#include "net/spawn.h"
#include "rpc.pb.h"
#include "rpc/client/channel.h"
#include "wire/codec.h"
#include "wire/reader.h"

namespace cli::benchmark::kubernetes {
namespace {

base::Status malformed_watch_response() { return base::Status(base::Code::kInternal, "malformed Watch response"); }

std::string watch_request(const std::string& prefix, int64_t start_revision) {
  etcdserverpb::WatchRequest request;
  etcdserverpb::WatchCreateRequest& create = *request.mutable_create_request();
  create.set_key(prefix);
  create.set_range_end(base::end_of_prefix(prefix));
  create.set_start_revision(start_revision);
  create.set_prev_kv(true);
  return request.SerializeAsString();
}

}  // namespace

Watcher::Watcher(Run& run, const Writer& writer, client::Client& client)
    : run_(run), writer_(writer), client_(client), revision_(run.revision) {
  net::spawn(run.loop.get_executor(), "kubernetes watcher", watch());
}

asio::awaitable<void> Watcher::watch() {
  rpc::CallOptions options = client_.stream_options(/*need_leader=*/true);
  base::Result<std::unique_ptr<rpc::ClientStream>> stream =
      co_await client_.channel().stream("/etcdserverpb.Watch/Watch", std::move(options));
  base::Status status = stream.status();
  std::string request = watch_request(writer_.resource().prefix, revision_ + 1);
  if (status.ok()) status = co_await (*stream)->write(std::move(request));
  while (status.ok()) {
    const base::Result<std::optional<std::string>> response = co_await (*stream)->read();
    if (!response.ok()) {
      status = response.status();
    } else if (!response->has_value()) {
      status = base::Status(base::Code::kUnavailable, "the server ended a watch stream");
    } else {
      status = handle_response(**response);
    }
  }
  failure_ = client::in_words(status, false);
}

// Responses are read in place: copying each value twice more would make the generator the bottleneck.
base::Status Watcher::handle_response(std::string_view response) {
  using Response = etcdserverpb::WatchResponse;
  wire::Reader in(response, wire::kDepthMax);
  bool created = false, canceled = false;
  std::string_view reason = "its revision was compacted";
  for (uint32_t tag = 0; in.next(&tag);) {
    if (tag == wire::bytes_tag(Response::kEventsFieldNumber)) {
      if (base::Status status = handle_event(in.take_bytes()); !status.ok()) return status;
    } else if (tag == wire::varint_tag(Response::kCreatedFieldNumber)) {
      created = in.take_bool();
    } else if (tag == wire::varint_tag(Response::kCanceledFieldNumber)) {
      canceled = in.take_bool();
    } else if (tag == wire::bytes_tag(Response::kCancelReasonFieldNumber)) {
      reason = in.take_bytes();
    } else {
      in.skip(tag);
    }
  }
  if (!in.ok()) return malformed_watch_response();
  if (canceled) return base::Status(base::Code::kUnavailable, "the server cancelled a watch: " + std::string(reason));
  created_ = created_ || created;
  return {};
}

base::Status Watcher::handle_event(std::string_view event) {
  wire::Reader in(event, wire::kDepthMax);
  wire::KeyValue pair;
  bool has_previous = false;
  for (uint32_t tag = 0; in.next(&tag);) {
    has_previous = has_previous || tag == wire::bytes_tag(mvccpb::Event::kPrevKvFieldNumber);
    if (tag != wire::bytes_tag(mvccpb::Event::kKvFieldNumber)) {
      in.skip(tag);
    } else if (!wire::parse(in.take_bytes(), pair)) {
      in.fail();
    }
  }
  if (!in.ok()) return malformed_watch_response();
  // A delete has no value to carry a stamp.
  const std::optional<Stamp> stamp = read_stamp(pair.value);
  if (!stamp || stamp->run != run_.id) return {};
  if (pair.mod_revision <= revision_) return base::Status(base::Code::kInternal, "a watch event is repeated or out of order");
  revision_ = pair.mod_revision;
  ++puts_;
  if (pair.version > 1 && !has_previous) {
    run_.watch_delays.add_error("an event has no previous value");
  } else {
    run_.record(run_.watch_delays, stamp->due);
  }
  return {};
}

}  // namespace cli::benchmark::kubernetes
