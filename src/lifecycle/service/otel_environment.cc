#include "lifecycle/service/otel_environment.h"

#include <absl/strings/ascii.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <cstdlib>
#include <map>
#include <optional>

#include "base/log.h"
#include "base/text/percent.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"

namespace lifecycle {
namespace {

constexpr int32_t kOtelQueueSizeMax = 1 << 20;  // spans

std::string otel_text(const std::string& name) {
  const char* const value = std::getenv(name.c_str());
  return std::string(base::trimmed(value == nullptr ? "" : value));
}

// The variable that decides an option of the exporter.
std::string otlp_variable(const std::string& option) {
  const std::string for_traces = "OTEL_EXPORTER_OTLP_TRACES_" + option;
  return otel_text(for_traces).empty() ? "OTEL_EXPORTER_OTLP_" + option : for_traces;
}

// Never logs the value, which may be a credential.
void warn_of_otel_variable(const std::string& name, const char* why) {
  base::log::warn("ignored an invalid OpenTelemetry setting", {{"variable", name}, {"error", why}});
}

std::optional<int32_t> otel_number(const std::string& name, int32_t least) {
  const std::string text = otel_text(name);
  if (text.empty()) return std::nullopt;
  int32_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error == std::errc() && end == text.data() + text.size() && number >= least) return number;
  warn_of_otel_variable(name, "not an integer in the allowed range");
  return std::nullopt;
}

// A negative limit means no limit.
size_t otel_limit(std::initializer_list<const char*> names) {
  for (const char* name : names) {
    if (const auto limit = otel_number(name, INT32_MIN)) return *limit < 0 ? SIZE_MAX : static_cast<size_t>(*limit);
  }
  return SIZE_MAX;
}

// gRPC's rules for metadata. The protocol's own headers cannot be replaced.
bool is_sendable_header(std::string_view name, std::string_view value) {
  const bool is_reserved = name.starts_with("grpc-") || name == "content-type" || name == "te" || name == "user-agent" ||
                           name == "host" || name == "connection";
  const bool is_printable = std::ranges::all_of(value, [](char c) { return c >= ' ' && c <= '~'; });
  return !name.empty() && name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_.") == std::string_view::npos &&
         !is_reserved && (is_printable || name.ends_with("-bin"));
}

// "name=value,name=value" with percent-encoded values. The last value of a name wins.
rpc::Metadata otel_headers(const std::string& variable) {
  std::map<std::string, std::string> headers;
  for (const std::string& pair : base::split(otel_text(variable), ',')) {
    if (base::trimmed(pair).empty()) continue;
    const size_t equals = pair.find('=');
    if (equals == std::string::npos) {
      warn_of_otel_variable(variable, "a header does not have the form name=value");
      continue;
    }
    std::string name(base::trimmed(pair.substr(0, equals)));
    absl::AsciiStrToLower(&name);
    const std::string value(base::trimmed(base::percent_decoded(pair.substr(equals + 1))));
    if (is_sendable_header(name, value)) {
      headers[name] = value;
    } else {
      warn_of_otel_variable(variable, "a header has a reserved name or a character that gRPC does not allow");
    }
  }
  rpc::Metadata metadata;
  for (const auto& [name, value] : headers) metadata.add(name, value);
  return metadata;
}

rpc::ExportLimits otel_export_limits() {
  rpc::ExportLimits limits;
  if (const auto ms = otel_number("OTEL_BSP_SCHEDULE_DELAY", 0)) limits.batch_interval = std::chrono::milliseconds(*ms);
  if (const auto spans = otel_number("OTEL_BSP_MAX_QUEUE_SIZE", 1)) {
    limits.queued_max = static_cast<size_t>(std::min(*spans, kOtelQueueSizeMax));
  }
  if (const auto spans = otel_number("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", 1)) limits.batch_max = static_cast<size_t>(*spans);
  if (limits.batch_max > limits.queued_max) limits.batch_max = std::min(rpc::ExportLimits().batch_max, limits.queued_max);
  limits.value_length_max = otel_limit({"OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT", "OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT"});
  limits.attributes_max = otel_limit({"OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT", "OTEL_ATTRIBUTE_COUNT_LIMIT"});
  limits.events_max = otel_limit({"OTEL_SPAN_EVENT_COUNT_LIMIT"});
  limits.event_attributes_max = otel_limit({"OTEL_EVENT_ATTRIBUTE_COUNT_LIMIT"});
  return limits;
}

}  // namespace

OtelEnvironment read_otel_environment() {
  OtelEnvironment environment;
  rpc::CollectorOptions& collector = environment.collector;
  collector.headers = otel_headers(otlp_variable("HEADERS"));
  collector.gzip = otel_text(otlp_variable("COMPRESSION")) == "gzip";
  if (const auto ms = otel_number(otlp_variable("TIMEOUT"), 1)) collector.timeout = std::chrono::milliseconds(*ms);
  if (const auto ms = otel_number("OTEL_BSP_EXPORT_TIMEOUT", 1)) {
    collector.timeout = std::min<base::Duration>(collector.timeout, std::chrono::milliseconds(*ms));
  }
  environment.limits = otel_export_limits();
  environment.ca_file = otel_text(otlp_variable("CERTIFICATE"));
  environment.cert_file = otel_text(otlp_variable("CLIENT_CERTIFICATE"));
  environment.key_file = otel_text(otlp_variable("CLIENT_KEY"));
  if (environment.cert_file.empty() != environment.key_file.empty()) {
    warn_of_otel_variable(otlp_variable("CLIENT_CERTIFICATE"), "the client certificate and its key must be set together");
    environment.cert_file = environment.key_file = "";
  }
  environment.resource_attributes = otel_text("OTEL_RESOURCE_ATTRIBUTES");
  return environment;
}

}  // namespace lifecycle
