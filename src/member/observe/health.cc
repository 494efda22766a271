#include "member/observe/health.h"

#include <utility>

#include "base/log.h"
#include "rpc/server.h"

namespace member {

void Health::start_serving() {
  if (!failure_.ok()) return;
  base::log::info("grpc service status changed", {{"service", ""}, {"status", "SERVING"}, base::log::ends("gRPC health")});
  set(true);
}

void Health::stop_serving(std::string_view reason) {
  base::log::warn("grpc service status changed", {{"service", ""}, {"status", "NOT_SERVING"}, {"reason", reason},
                                                  base::log::begins("gRPC health")});
  set(false);
}

void Health::fail(base::Status error) {
  if (std::exchange(is_suspended_, false) || failure_.ok()) refuse_clients(std::move(error));
}

void Health::suspend(base::Status error) {
  if (!failure_.ok()) return;
  is_suspended_ = true;
  refuse_clients(std::move(error));
}

void Health::resume() {
  if (!std::exchange(is_suspended_, false)) return;
  failure_ = {};
  start_serving();
}

void Health::refuse_clients(base::Status error) {
  failure_ = std::move(error);
  stop_serving(failure_.text());
  for (const std::weak_ptr<rpc::ServerStream>& weak : std::exchange(streams_, {})) {
    if (const std::shared_ptr<rpc::ServerStream> stream = weak.lock()) stream->end(failure_);
  }
}

void Health::end_on_failure(const std::shared_ptr<rpc::ServerStream>& stream) {
  if (streams_.size() >= sweep_at_) {
    std::erase_if(streams_, [](const std::weak_ptr<rpc::ServerStream>& weak) { return weak.expired(); });
    sweep_at_ = 2 * streams_.size() + 1;
  }
  streams_.push_back(stream);
}

void Health::set(bool serving) {
  if (serving_ == serving) return;
  serving_ = serving;
  for (const auto& [id, changed] : listeners_) changed();
}

uint64_t Health::subscribe(std::function<void()> changed) {
  listeners_.emplace(++last_id_, std::move(changed));
  return last_id_;
}

}  // namespace member
