#include "lifecycle/service/call_observer.h"

#include "base/log.h"
#include "member/observe/request_log.h"

namespace lifecycle {

// `path` is the server's own copy, so its address identifies it.
const member::GrpcMethodMetrics* CallObserver::metrics_of(std::string_view path) {
  if (path.data() == last_path_) return last_method_;  // a call looks it up at its start and its end
  const auto [entry, inserted] = methods_.try_emplace(path.data(), nullptr);
  if (inserted) entry->second = metrics_.grpc_method(path);
  last_path_ = path.data();
  last_method_ = entry->second;
  return entry->second;
}

void CallObserver::observe(rpc::Server& server, web::RecentRequests& recent) {
  server.set_call_observer([this](std::string_view path, bool streaming, std::optional<base::Code> ended, base::Duration took) {
    ended ? --calls_in_flight_ : ++calls_in_flight_;
    const member::GrpcMethodMetrics* method = metrics_of(path);
    if (method == nullptr) return;
    if (ended)
      method->end(*ended, took.count(), streaming);
    else
      method->begin(streaming);
  });
  server.set_message_observer([this](std::string_view path, bool received, uint64_t bytes) {
    (received ? metrics_.client_received_bytes : metrics_.client_sent_bytes).add(bytes);
    if (const member::GrpcMethodMetrics* method = metrics_of(path)) (received ? method->received : method->sent)->add();
  });
  server.set_connection_observer([this](const rpc::CallContext& context) {
    if (!is_stopped_) traffic_.clients().add(context);
  });
  // At debug level every call is logged.
  const bool logs_all = base::log::enabled(base::log::Level::kDebug);
  const base::Duration log_threshold = logs_all ? base::Duration(-1) : config_.warning_unary_request_duration;
  server.set_finish_observer([this, &recent, log_threshold, logs_all](const rpc::FinishedUnary& call) {
    if (is_stopped_) return;
    traffic_.count(call);
    metrics_.client_received_bytes.add(call.request.size());
    metrics_.client_sent_bytes.add(call.source ? call.source->size() : call.response.size());
    if (logs_all) recent.add(call, member::request_content(call), clock_.unix_ns());
    if (call.took > log_threshold) member::log_call(clock_, call);
  });
}

}  // namespace lifecycle
