#include "cli/server/tracing.h"

#include <algorithm>
#include <cstdlib>
#include <map>

#include "base/log.h"
#include "base/text/percent.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "wire/utf8.h"

namespace cli {

otlp::Resource trace_resource(const cluster::TracingConfig& config, std::string_view environment) {
  std::map<std::string, std::string> attributes;
  for (const std::string& pair : base::split(environment, ',')) {
    const size_t equals = pair.find('=');
    if (equals == std::string::npos) continue;
    const std::string key(base::trimmed(std::string_view(pair).substr(0, equals)));
    const std::string value = base::percent_decoded(base::trimmed(std::string_view(pair).substr(equals + 1)));
    if (!key.empty() && wire::valid_utf8(key) && wire::valid_utf8(value)) attributes[key] = value;
  }
  attributes["service.name"] = config.service_name;
  if (!config.instance_id.empty()) attributes["service.instance.id"] = config.instance_id;
  otlp::Resource resource;
  for (const auto& [key, value] : attributes) {
    otlp::KeyValue& pair = *resource.add_attributes();
    pair.set_key(key);
    pair.mutable_value()->set_string_value(value);
  }
  return resource;
}

namespace {

// Where clients come to: what is listened on, unless that is every address of the machine.
const net::Url* client_url(const cluster::Config& config) {
  const auto is_one = [](const net::Url& url) {
    return url.is_unix() || (url.hostname() != "0.0.0.0" && url.hostname() != "::" && !url.hostname().empty());
  };
  for (const net::Urls* urls : {&config.listen_client_urls, &config.advertise_client_urls}) {
    const auto found = std::ranges::find_if(*urls, is_one);
    if (found != urls->end()) return &*found;
  }
  return nullptr;
}

}  // namespace

std::shared_ptr<rpc::Tracer> start_tracing(const cluster::Config& config, asio::io_context& home, base::Loop& loop,
                                           base::Worker& encoder, base::metrics::Registry& registry, uint64_t seed) {
  const cluster::TracingConfig& tracing = config.tracing;
  if (!tracing.enabled) return nullptr;
  const char* environment = std::getenv("OTEL_RESOURCE_ATTRIBUTES");
  auto exporter =
      std::make_unique<rpc::SpanExporter>(loop, registry, trace_resource(tracing, environment == nullptr ? "" : environment),
                                          rpc::SpanExporter::to_collector(home, loop.clock(), encoder, tracing.address));
  rpc::Tracer::Options options;
  options.samples_per_million = tracing.samples_per_million;
  if (const net::Url* url = client_url(config)) {
    options.server_host = url->is_unix() ? url->address() : url->hostname();
    if (const auto port = url->port_number(); port.ok() && !url->is_unix()) options.server_port = *port;
  }
  base::log::info("distributed tracing setup enabled", {{"address", tracing.address},
                                                        {"service-name", tracing.service_name},
                                                        {"service-instance-id", tracing.instance_id},
                                                        {"sampling-rate", tracing.samples_per_million}});
  return std::make_shared<rpc::Tracer>(loop.clock(), seed, std::move(exporter), std::move(options));
}

}  // namespace cli
