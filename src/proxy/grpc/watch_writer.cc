#include "proxy/grpc/watch_writer.h"

#include <algorithm>
#include <utility>

#include "wire/etcd_errors.h"

namespace proxy::grpc {

namespace pb = etcdserverpb;

WatchMessage::WatchMessage(pb::WatchResponse response) : response_(std::move(response)) {
  response_.clear_watch_id();
  bytes_ = std::make_shared<const std::string>(response_.SerializeAsString());
}

// Protobuf fields may be in any order, so the watch ID goes in front of the shared bytes.
void WatchMessage::write_to(rpc::ServerStream& stream, int64_t watch_id, int64_t first_revision) {
  pb::WatchResponse own;
  own.set_watch_id(watch_id);
  const auto is_wanted = [first_revision](const mvccpb::Event& event) { return event.kv().mod_revision() >= first_revision; };
  const rpc::MemoryAccount* account = stream.context().connection;
  if (!response_.events().empty() && !is_wanted(response_.events(0))) {
    own.MergeFrom(response_);
    auto& events = *own.mutable_events();
    events.erase(events.begin(), std::ranges::find_if(events, is_wanted));
    if (!events.empty()) (void)stream.try_write(own.SerializeAsString(), nullptr);
  } else if (bytes_->size() <= rpc::kStreamWholeBytesMax || account == nullptr) {
    (void)stream.try_write(own.SerializeAsString(), bytes_);
  } else {
    if (blocks_ == nullptr) blocks_ = std::make_unique<rpc::SharedResponse>(*account, *bytes_);
    (void)stream.try_write_long(own.SerializeAsString(), blocks_->copy_for(*account));
  }
}

void WatchWriter::send(int64_t id, pb::WatchResponse response) {
  response.set_watch_id(id);
  (void)stream_->try_write(response.SerializeAsString(), nullptr);
}

WatchWriter::WatchWriter(std::shared_ptr<rpc::ServerStream> stream)
    : stream_(std::move(stream)),
      account_(stream_->context().connection == nullptr ? nullptr : stream_->context().connection->shared_from_this()),
      queued_(std::make_shared<rpc::Reservation>(account_, rpc::Use::kWatch)) {
  stream_->on_drained([queued = std::weak_ptr(queued_)] {
    if (const auto reservation = queued.lock()) reservation->resize(0);
  });
}

bool WatchWriter::may_queue_more() {
  queued_->resize(unread_bytes());
  return account_ != nullptr && account_->budget().watch_room().headroom(account_->bytes(rpc::Use::kWatch)) > 0;
}

void WatchWriter::open(int64_t id, int64_t first_revision, bool wants_progress, const pb::ResponseHeader& header) {
  watches_[id] = Watch{first_revision, wants_progress};
  pb::WatchResponse response;
  *response.mutable_header() = header;
  response.set_created(true);
  send(id, std::move(response));
}

asio::awaitable<base::Status> WatchWriter::refuse(pb::WatchResponse refusal) {
  refusal.set_watch_id(kNoWatch);
  return stream_->write(refusal.SerializeAsString());
}

void WatchWriter::cancel(int64_t id, pb::WatchResponse cancellation) {
  watches_.erase(id);
  cancellation.set_canceled(true);
  const std::optional<base::Status> refusal = wire::parse_rpc_error(cancellation.cancel_reason());
  send(id, std::move(cancellation));
  // As a member does, for clients that ignore a cancellation which they did not request.
  if (refusal && watches_.empty()) end(base::Status(base::Code::kUnavailable, std::string(refusal->text())));
}

void WatchWriter::write(int64_t id, std::vector<WatchMessage>& fragments) {
  Watch& watch = watches_.at(id);
  const pb::WatchResponse& last = fragments.back().response();
  const bool is_progress = last.events().empty();
  const int64_t next = 1 + (is_progress ? last.header().revision() : last.events().rbegin()->kv().mod_revision());
  if (is_progress && (!watch.wants_progress || next < watch.position)) return;
  // A revision may span several fragments, so all of them are cut at the old position.
  const int64_t first_revision = std::exchange(watch.position, std::max(watch.position, next));
  for (WatchMessage& fragment : fragments) fragment.write_to(*stream_, id, first_revision);
}

void WatchWriter::send_progress(int64_t id, const pb::ResponseHeader& header) {
  pb::WatchResponse response;
  *response.mutable_header() = header;
  send(id, std::move(response));
}

void WatchWriter::write_progress(const std::map<int64_t, pb::ResponseHeader>& reached) {
  if (reached.empty()) return;
  const auto revision_of = [](const auto& entry) { return entry.second.revision(); };
  const pb::ResponseHeader& lowest = std::ranges::min_element(reached, {}, revision_of)->second;
  const bool suits_all = std::ranges::all_of(watches_, [&](const auto& entry) {
    return reached.contains(entry.first) && entry.second.position <= lowest.revision() + 1;
  });
  if (suits_all) {
    for (auto& [id, watch] : watches_) watch.position = lowest.revision() + 1;
    return send_progress(kNoWatch, lowest);
  }
  for (const auto& [id, header] : reached) {
    Watch& watch = watches_.at(id);
    if (watch.position > header.revision() + 1) continue;
    watch.position = header.revision() + 1;
    send_progress(id, header);
  }
}

}  // namespace proxy::grpc
