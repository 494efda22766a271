#include "rpc/whole_read.h"

#include <memory>
#include <string>
#include <utility>

#include "rpc/response_queue.h"
#include "rpc/shared_response.h"

namespace rpc {
namespace {

// One run of the handler. Owns itself until it is finished.
class ReadAttempt final : public detail::UnaryState {
 public:
  using Handler = std::shared_ptr<const UnaryHandler>;

  // `room`: null for the first attempt.
  static void start(const Handler& read, UnaryCall call, ResponseQueue::Grant room) {
    (*read)(UnaryCall(detail::UnaryHold(new ReadAttempt(read, std::move(call), std::move(room)))));
  }

  const CallContext& context() const override { return call_.context(); }
  std::string_view request() const override { return call_.request(); }
  bool cancelled() const override { return call_.cancelled(); }
  void finish(base::Status status) override { std::unique_ptr<ReadAttempt>(this)->call_.finish(std::move(status)); }
  void finish(std::unique_ptr<Source> source) override { std::unique_ptr<ReadAttempt>(this)->call_.finish(std::move(source)); }
  void finish(std::string message) override {
    const std::unique_ptr<ReadAttempt> self(this);
    const MemoryAccount* account = context().connection;
    if (room_ == nullptr && !ResponseQueue::has_room_for(account, message)) return repeat_with_room(message.size());
    if (!SharedResponse::is_needed(account, message.size())) return call_.finish(std::move(message));
    std::unique_ptr<Source> source = std::make_unique<SharedResponse>(*account, message);
    source->set_safe_to_retry(true);
    call_.finish(std::move(source));
  }

 private:
  ReadAttempt(Handler read, UnaryCall call, ResponseQueue::Grant room)
      : read_(std::move(read)), call_(std::move(call)), room_(std::move(room)) {}

  void repeat_with_room(size_t bytes) {
    const auto call = std::make_shared<UnaryCall>(std::move(call_));
    const auto repeat = [read = read_, call](ResponseQueue::Grant room) {
      if (call->cancelled()) return call->finish(base::Status(base::Code::kCancelled, "context canceled"));
      start(read, std::move(*call), std::move(room));
    };
    ResponseQueue::wait(*call->context().connection, bytes, [call] { return !call->cancelled(); }, repeat);
  }

  const Handler read_;
  UnaryCall call_;
  const ResponseQueue::Grant room_;
};

}  // namespace

UnaryHandler with_reserved_response(UnaryHandler read) {
  return [shared = std::make_shared<const UnaryHandler>(std::move(read))](UnaryCall call) {
    ReadAttempt::start(shared, std::move(call), nullptr);
  };
}

}  // namespace rpc
