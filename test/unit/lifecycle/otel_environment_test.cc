#include "lifecycle/service/otel_environment.h"

#include <doctest/doctest.h>

#include <cstdlib>
#include <map>

namespace {

lifecycle::OtelEnvironment read_otel_with(const std::map<std::string, std::string>& variables) {
  for (const auto& [name, value] : variables) ::setenv(name.c_str(), value.c_str(), 1);
  lifecycle::OtelEnvironment environment = lifecycle::read_otel_environment();
  for (const auto& [name, value] : variables) ::unsetenv(name.c_str());
  return environment;
}

TEST_CASE("otel: headers are decoded, and invalid ones are skipped") {
  const auto environment = read_otel_with(
      {{"OTEL_EXPORTER_OTLP_HEADERS", " Authorization = Basic%20YQ== ,broken,grpc-timeout=1S,a b=c,x=a%0Ab,id=a,id=b,"}});
  const std::vector<rpc::Metadata::Field> expected = {{"authorization", "Basic YQ=="}, {"id", "b"}};
  CHECK(environment.collector.headers.copy() == expected);
}

TEST_CASE("otel: the variables for traces override the general ones") {
  const auto environment = read_otel_with({{"OTEL_EXPORTER_OTLP_HEADERS", "a=1"},
                                           {"OTEL_EXPORTER_OTLP_TRACES_HEADERS", "b=2"},
                                           {"OTEL_EXPORTER_OTLP_COMPRESSION", "gzip"},
                                           {"OTEL_EXPORTER_OTLP_TRACES_COMPRESSION", "none"},
                                           {"OTEL_EXPORTER_OTLP_TIMEOUT", "250"},
                                           {"OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", ""}});
  const std::vector<rpc::Metadata::Field> expected = {{"b", "2"}};
  CHECK(environment.collector.headers.copy() == expected);
  CHECK_FALSE(environment.collector.gzip);
  CHECK(environment.collector.timeout == std::chrono::milliseconds(250));
}

TEST_CASE("otel: a batch fits the queue, and invalid numbers keep the defaults") {
  const auto environment = read_otel_with({{"OTEL_BSP_MAX_QUEUE_SIZE", "100"},
                                           {"OTEL_BSP_SCHEDULE_DELAY", "5s"},
                                           {"OTEL_ATTRIBUTE_COUNT_LIMIT", "3"},
                                           {"OTEL_SPAN_EVENT_COUNT_LIMIT", "-1"}});
  CHECK(environment.limits.queued_max == 100);
  CHECK(environment.limits.batch_max == 100);
  CHECK(environment.limits.batch_interval == rpc::ExportLimits().batch_interval);
  CHECK(environment.limits.attributes_max == 3);
  CHECK(environment.limits.events_max == SIZE_MAX);
}

}  // namespace
