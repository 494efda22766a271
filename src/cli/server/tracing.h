// Traces of the clients' calls, as the flags of distributed tracing want them.
#pragma once

#include <asio.hpp>
#include <memory>
#include <string>
#include <string_view>

#include "base/loop.h"
#include "base/metrics.h"
#include "cluster/config.h"
#include "rpc/trace/tracer.h"

namespace cli {

// What spans say of the member that made them: the flags, and before them "key=value,..." of OTEL_RESOURCE_ATTRIBUTES.
otlp::Resource trace_resource(const cluster::TracingConfig& config, std::string_view environment);

// Null: none are wanted. `encoder`: for work that is short.
std::shared_ptr<rpc::Tracer> start_tracing(const cluster::Config& config, asio::io_context& home, base::Loop& loop,
                                           base::Worker& encoder, base::metrics::Registry& registry, uint64_t seed);

}  // namespace cli
