// Sets up tracing of client calls from the distributed tracing flags and the OpenTelemetry variables (otel_environment.h).
#pragma once

#include <asio.hpp>
#include <memory>
#include <string>
#include <string_view>

#include "base/loop.h"
#include "base/metrics.h"
#include "cluster/config.h"
#include "rpc/trace/tracer.h"

namespace lifecycle {

// The member's attributes in spans. `environment` is OTEL_RESOURCE_ATTRIBUTES ("key=value,..."); the flags override it.
otlp::Resource trace_resource(const cluster::TracingConfig& config, std::string_view environment);

// Null: tracing is off. `encoder` is a worker for short jobs.
std::shared_ptr<rpc::Tracer> start_tracing(const cluster::Config& config, asio::io_context& home, base::Loop& loop,
                                           base::Worker& encoder, base::metrics::Registry& registry, uint64_t seed);

}  // namespace lifecycle
