#include "lifecycle/service/audit.h"

#include "member/leases.h"
#include "web/http_access.h"
#include "web/v2_keys.h"

namespace lifecycle {

base::Result<std::unique_ptr<Audit>> Audit::open(cluster::AuditConfig config, size_t queue_bytes_max, const base::Clock& clock,
                                                 base::metrics::Registry& registry) {
  const auto flag_error = [](const std::string& flag, const base::Status& cause) {
    return base::Status(cause.code(), flag + ": " + std::string(cause.text()));
  };
  for (auto* list : {&config.outputs, &config.methods, &config.prefixes}) std::erase(*list, "");
  if (config.outputs.empty()) {
    if (!config.methods.empty() || !config.prefixes.empty()) {
      base::log::warn("no audit log is written: --audit-log-methods and --audit-log-prefixes need --audit-log-outputs");
    }
    return std::unique_ptr<Audit>();
  }
  api::AuditLog::Filter filter{config.methods, config.prefixes};
  if (base::Status valid = api::AuditLog::check(filter); !valid.ok()) return valid;
  for (const std::string& mistake : api::AuditLog::likely_mistakes(filter)) {
    base::log::warn("the audit log may record less than intended", {{"reason", mistake}});
  }
  base::log::Options options;
  options.outputs = config.outputs;
  if (!config.rotation_json.empty()) {
    const base::Result<base::log::Rotation> rotation = base::log::parse_rotation(config.rotation_json);
    if (!rotation.ok()) return flag_error("--audit-log-rotation-config-json", rotation.status());
    options.rotation = *rotation;
  }
  base::Result<std::unique_ptr<base::log::SideLog>> lines = base::log::SideLog::open("audit log", options, queue_bytes_max);
  if (!lines.ok()) return flag_error("--audit-log-outputs", lines.status());
  return std::make_unique<Audit>(std::move(*lines), std::move(filter), clock, registry);
}

Audit::Audit(std::unique_ptr<base::log::SideLog> lines, api::AuditLog::Filter filter, const base::Clock& clock,
             base::metrics::Registry& registry)
    : lines_(std::move(lines)),
      log_(clock, std::move(filter),
           {[this](std::string_view line) { lines_->write(line); }, [this] { return lines_->lines_dropped(); }}),
      dropped_(registry, "etcd_debugging_audit_log_lines_dropped_total",
               "Audit log lines that were lost because the queue was full or an output failed.") {
  registry.before_expose([this] { dropped_.set_total(lines_->lines_dropped()); });
}

void Audit::observe(member::Leases& leases) {
  leases.set_on_expiry([this](base::LeaseId id, const std::vector<std::string>& keys, int64_t revision) {
    log_.record_expiry(id.value(), keys, revision);
  });
}

std::shared_ptr<rpc::HttpCall> Audit::wrap_v2(std::shared_ptr<rpc::HttpCall> call) {
  std::string path = web::parse_target(call->request().target).path;
  if (!web::V2Keys::owns(path)) return call;
  return log_.wrap_v2(std::move(call), std::move(path));
}

}  // namespace lifecycle
