#include "lifecycle/service/tracing.h"

#include <algorithm>
#include <map>

#include "base/log.h"
#include "base/text/percent.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "base/text/utf8.h"
#include "lifecycle/service/otel_environment.h"
#include "net/tls/tls_policy.h"

namespace lifecycle {

otlp::Resource trace_resource(const cluster::TracingConfig& config, std::string_view environment) {
  std::map<std::string, std::string> attributes;
  for (const std::string& pair : base::split(environment, ',')) {
    const size_t equals = pair.find('=');
    if (equals == std::string::npos) continue;
    const std::string key(base::trimmed(std::string_view(pair).substr(0, equals)));
    const std::string value = base::percent_decoded(base::trimmed(std::string_view(pair).substr(equals + 1)));
    if (!key.empty() && base::valid_utf8(key) && base::valid_utf8(value)) attributes[key] = value;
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

// The address that spans report: the first listen URL that is not a wildcard address, else an advertised one.
const net::Url* client_url(const cluster::Config& config) {
  const auto is_specific = [](const net::Url& url) {
    return url.is_unix() || (url.hostname() != "0.0.0.0" && url.hostname() != "::" && !url.hostname().empty());
  };
  for (const net::Urls* urls : {&config.listen_client_urls, &config.advertise_client_urls}) {
    const auto found = std::ranges::find_if(*urls, is_specific);
    if (found != urls->end()) return &*found;
  }
  return nullptr;
}

}  // namespace

std::shared_ptr<rpc::Tracer> start_tracing(const cluster::Config& config, asio::io_context& home, base::Loop& loop,
                                           base::Worker& encoder, base::metrics::Registry& registry, uint64_t seed) {
  const cluster::TracingConfig& tracing = config.tracing;
  if (!tracing.enabled) return nullptr;
  OtelEnvironment environment = read_otel_environment();
  if (!environment.ca_file.empty() || !environment.cert_file.empty()) {
    net::TlsOptions files;
    files.trusted_ca_file = environment.ca_file;
    files.cert_file = environment.cert_file;
    files.key_file = environment.key_file;
    files.only_dials = files.dials_http2 = true;
    base::Result<std::shared_ptr<net::TlsPolicy>> tls = net::TlsPolicy::open(files);
    if (!tls.ok()) {  // etcd falls back to plaintext, which would expose keys and credentials.
      base::log::error("distributed tracing is disabled: failed to load the TLS files of OTEL_EXPORTER_OTLP_*",
                       {{"error", tls.status()}});
      return nullptr;
    }
    environment.collector.tls = std::move(*tls);
  }
  auto exporter = std::make_unique<rpc::SpanExporter>(
      loop, registry, trace_resource(tracing, environment.resource_attributes),
      rpc::SpanExporter::to_collector(home, loop.clock(), encoder, tracing.address, environment.collector), environment.limits);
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

}  // namespace lifecycle
