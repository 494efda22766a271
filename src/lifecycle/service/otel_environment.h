// The standard OpenTelemetry variables that take effect in etcd, whose SDK reads them. As there, the flags decide the endpoint,
// the sampler and the service name, so OTEL_EXPORTER_OTLP_ENDPOINT, _INSECURE, OTEL_TRACES_SAMPLER and OTEL_SERVICE_NAME have
// no effect. OTEL_EXPORTER_OTLP_TRACES_X overrides OTEL_EXPORTER_OTLP_X. An invalid value is ignored with a warning.
#pragma once

#include <string>

#include "rpc/trace/span_exporter.h"

namespace lifecycle {

struct OtelEnvironment {
  rpc::CollectorOptions collector;  // OTEL_EXPORTER_OTLP_HEADERS, _COMPRESSION, _TIMEOUT; without `tls`
  rpc::ExportLimits limits;         // OTEL_BSP_*, OTEL_*_LIMIT
  // OTEL_EXPORTER_OTLP_CERTIFICATE, _CLIENT_CERTIFICATE, _CLIENT_KEY. Any of them switches TLS on.
  std::string ca_file, cert_file, key_file;
  std::string resource_attributes;  // OTEL_RESOURCE_ATTRIBUTES
};

OtelEnvironment read_otel_environment();

}  // namespace lifecycle
