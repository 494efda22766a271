// The only writer of one client's watch stream. It knows the position of each watch on the stream: the revision from which the
// client would resume it. Feeds offer responses, and the writer decides what the client gets of them. Owner: one loop.
//
// Invariants
// - A response is queued whole, with all its fragments. Clients join fragments without looking at their watch ID, so nothing
//   else may come between them.
// - A position never falls. Events and progress notifications below it are left out.
// - Progress for all watches is sent only at a revision that each of them has reached and none has passed.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "rpc.pb.h"
#include "rpc/memory_budget.h"
#include "rpc/server.h"
#include "rpc/shared_response.h"

namespace proxy::grpc {

inline constexpr int64_t kNoWatch = -1;  // the watch ID of responses about no watch, or about all watches of a stream

// A member's response, or one fragment of it. The streams that need all of its events share its bytes.
class WatchMessage {
 public:
  explicit WatchMessage(etcdserverpb::WatchResponse response);

  const etcdserverpb::WatchResponse& response() const { return response_; }
  // Queues the message without its events before `first_revision`, and nothing if that leaves out all of them.
  void write_to(rpc::ServerStream& stream, int64_t watch_id, int64_t first_revision);

 private:
  etcdserverpb::WatchResponse response_;  // without a watch ID
  std::shared_ptr<const std::string> bytes_;
  std::unique_ptr<rpc::SharedResponse> blocks_;  // of long bytes_, because feeds that catch up get the same responses
};

class WatchWriter {
 public:
  // A client with more than this unread is behind.
  static constexpr size_t kBehindBytes = 1 << 20;

  explicit WatchWriter(std::shared_ptr<rpc::ServerStream> stream);

  // Sends `created` for a watch that starts at `first_revision`. REQUIRES: `id` is not open.
  void open(int64_t id, int64_t first_revision, bool wants_progress, const etcdserverpb::ResponseHeader& header);
  // Answers a create request that has failed. Waits while the client is not reading.
  asio::awaitable<base::Status> refuse(etcdserverpb::WatchResponse refusal);
  // Passes on a response with events, given as all its fragments, or a periodic progress notification. REQUIRES: `id` is open;
  // the same for the two below.
  void write(int64_t id, std::vector<WatchMessage>& fragments);
  void cancel(int64_t id, etcdserverpb::WatchResponse cancellation);
  int64_t position(int64_t id) const { return watches_.at(id).position; }
  // Answers a progress request. Each header has a revision up to which its watch was offered all events. Without a revision
  // that suits all open watches, those in `reached` get one notification each.
  void write_progress(const std::map<int64_t, etcdserverpb::ResponseHeader>& reached);

  size_t unread_bytes() const { return stream_->queued_bytes(); }
  bool is_behind() const { return unread_bytes() > kBehindBytes; }
  // Counts what is unread as queued watch events until the client has read it, and says whether the budget has room for more.
  bool may_queue_more();
  void end(base::Status why) { stream_->end(std::move(why)); }

 private:
  struct Watch {
    int64_t position = 0;
    bool wants_progress = false;
  };
  void send(int64_t id, etcdserverpb::WatchResponse response);
  void send_progress(int64_t id, const etcdserverpb::ResponseHeader& header);

  const std::shared_ptr<rpc::ServerStream> stream_;
  std::map<int64_t, Watch> watches_;
  const std::shared_ptr<const rpc::MemoryAccount> account_;  // null for a call from this process
  const std::shared_ptr<rpc::Reservation> queued_;
};

}  // namespace proxy::grpc
