#include "client/srv_endpoints.h"

#include "base/clock.h"
#include "net/run_until.h"

namespace client {

using base::Result;
using base::Status;

std::string SrvEndpoint::url() const {
  return (tls ? "https://" : "http://") + record.target + ":" + std::to_string(record.port);
}

std::string srv_service_name(bool tls, const std::string& service_name) {
  return std::string(tls ? "etcd-client-ssl" : "etcd-client") + (service_name.empty() ? "" : "-" + service_name);
}

asio::awaitable<Result<std::vector<SrvEndpoint>>> srv_endpoints(std::string domain, std::string service_name, uint64_t seed) {
  base::Rng rng(seed);
  std::vector<SrvEndpoint> found;
  std::string errors;
  bool any = false;
  for (const bool tls : {true, false}) {
    const std::string name = "_" + srv_service_name(tls, service_name) + "._tcp." + domain;
    auto records = co_await net::resolve_srv(name);
    if (!records.ok()) {
      errors += (errors.empty() ? "" : " and ") + std::string(records.status().text());
      continue;
    }
    any = true;
    net::order_by_priority(*records, rng);
    for (net::SrvRecord& record : *records) found.push_back({tls, std::move(record)});
  }
  if (!any) co_return Status(base::Code::kUnavailable, "dns lookup errors: " + errors);
  co_return std::move(found);
}

Result<std::vector<SrvEndpoint>> look_up_srv_endpoints(const std::string& domain, const std::string& service_name) {
  asio::io_context loop{1};
  const auto seed = static_cast<uint64_t>(base::RealClock().unix_ns());
  return net::run_blocking(loop, "srv", srv_endpoints(domain, service_name, seed));
}

}  // namespace client
