#include "member/observe/request_log.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include <algorithm>
#include <string>
#include <vector>

#include "base/log.h"
#include "base/log_time.h"
#include "cluster/config.h"
#include "member/errors.h"
#include "member/metrics.h"
#include "member/observe/request_text.h"
#include "rpc.pb.h"
#include "wire/reader.h"

namespace member {
namespace {

using base::Duration;
using base::Status;
using base::log::Field;

template <class Message>
bool parse_nested(std::string_view bytes, Message* out) {
  google::protobuf::io::ArrayInputStream array(bytes.data(), static_cast<int>(bytes.size()));
  google::protobuf::io::CodedInputStream input(&array);
  input.SetRecursionLimit(wire::kDepthMax);
  return out->ParseFromCodedStream(&input) && input.ConsumedEntireMessage();
}

size_t with_header_size(const wire::ResponseHeader& header, size_t fields_bytes) {
  std::string encoded;
  wire::append_range_head(header, encoded);
  return encoded.size() + fields_bytes;
}

// Inside etcd, a response's header holds only the revision until the response is sent.
size_t with_revision_size(int64_t revision, size_t fields_bytes) { return with_header_size({0, 0, revision, 0}, fields_bytes); }

// The size of the response that etcd's applier returns, as `size:N`; empty where it returns none.
std::string applied_size(wire::ResponseHeader header, const AppliedEntry& entry) {
  using wire::Op;
  const Outcome& outcome = entry.outcome;
  const bool answered = outcome.status.ok() || outcome.revision != 0;
  const bool refused = outcome.status == errors::corrupt() || outcome.status == errors::no_space();
  std::optional<size_t> size;
  switch (entry.request.op) {
    case Op::kRange:
    case Op::kPut:
    case Op::kDeleteRange:
    case Op::kTxn:
    case Op::kCompaction:
      if (answered) size = with_revision_size(outcome.revision, outcome.fields.size());
      break;
    case Op::kLeaseGrant:
      header.revision = outcome.revision;
      if (answered) size = with_header_size(header, outcome.fields.size());
      else if (!refused) size = 0;
      break;
    case Op::kLeaseRevoke:
    case Op::kLeaseCheckpoint:
      if (answered || !refused) size = with_header_size(header, outcome.fields.size());
      break;
    case Op::kAlarm:
      if (answered) size = outcome.fields.size();
      break;
    case Op::kClusterVersionSet:
    case Op::kClusterMemberAttrSet:
    case Op::kDowngradeInfoSet:
    case Op::kDowngradeVersionTest:
    case Op::kV2:
      break;
    default:  // users and roles
      if (answered) size = with_header_size(header, outcome.fields.size());
  }
  return size ? "size:" + std::to_string(*size) : std::string();
}

void add_error(std::vector<Field>& fields, const Status& status) {
  if (!status.ok()) fields.emplace_back("error", internal_error_text(status));
}

constexpr std::string_view kSlowMessage = "apply request took too long", kTraceMessage = "trace";

// Counts a slow request, and returns whether its line is written. Under overload, sampling drops most of them.
bool count_slow(const cluster::Config& config, Metrics& metrics, Duration took) {
  if (took <= config.warning_apply_duration) return false;
  metrics.slow_apply.add();
  return !base::log::skips(base::log::Level::kWarn, kSlowMessage);
}

bool wants_trace(Duration took) { return took > kTraceThreshold && !base::log::skips(base::log::Level::kInfo, kTraceMessage); }

void warn_slow(const cluster::Config& config, Duration took, std::string_view prefix, const std::string& request,
               const std::string& response, const Status& status) {
  const Duration expected = config.warning_apply_duration;
  std::vector<Field> fields{Field::duration("took", took.count()), Field::duration("expected-duration", expected.count()),
                            Field("prefix", prefix), Field("request", request), Field("response", response)};
  add_error(fields, status);
  base::log::write_fields(base::log::Level::kWarn, kSlowMessage, fields);
}

// --- traces ------------------------------------------------------------------------------------------------------------------

struct Step {
  const char* what;
  Duration took;
};

// Steps that took less than their share of kTraceThreshold are left out.
void log_trace(const base::Clock& clock, const char* operation, const std::string& detail, Duration took,
               const std::vector<Step>& steps) {
  const Duration step_from = kTraceThreshold / (steps.size() + 1);
  std::vector<std::string> shown;
  for (const Step& step : steps) {
    if (step.took <= step_from) continue;
    shown.push_back("'" + std::string(step.what) + "'  (duration: " + base::log::duration_text(step.took.count()) + ")");
  }
  const int64_t end = clock.unix_ns();
  // As in etcd, the id only serves to distinguish lines.
  static uint64_t last = 0;
  last = last * 6364136223846793005u + 1442695040888963407u + static_cast<uint64_t>(end);
  base::log::info(kTraceMessage, {{"trace_id", static_cast<int64_t>(last >> 33)},
                                  {"operation", operation},
                                  {"detail", "{" + detail + "}"},
                                  Field::duration("duration", took.count()),
                                  {"start", base::log::timestamp(end - took.count())},
                                  {"end", base::log::timestamp(end)},
                                  {"steps", shown},
                                  {"step_count", shown.size()}});
}

std::string detail(std::string_view name, std::string_view value) {
  return std::string(name) + ":" + std::string(value) + "; ";
}
std::string detail(std::string_view name, int64_t value) { return detail(name, std::to_string(value)); }

}  // namespace

bool is_slow(const cluster::Config& config, Duration took) {
  return took > std::min(config.warning_apply_duration, kTraceThreshold);
}

void log_applied(const cluster::Config& config, Metrics& metrics, const wire::ResponseHeader& header,
                 const AppliedEntry& entry) {
  const bool slow = count_slow(config, metrics, entry.took);
  if (!slow && !entry.failed) return;
  const std::string request = entry_text(entry.bytes), response = applied_size(header, entry);
  if (slow) warn_slow(config, entry.took, "", request, response, entry.outcome.status);
  if (!entry.failed) return;
  std::vector<Field> fields{Field::duration("took", entry.took.count()), Field("request", request),
                            Field("response", response)};
  add_error(fields, entry.outcome.status);
  fields.push_back(base::log::brief_text("failed to apply request: " + std::string(internal_error_text(entry.outcome.status))));
  base::log::write_fields(base::log::Level::kWarn, "failed to apply request", fields);
}

void log_slow_write(const base::Clock& clock, const AppliedEntry& entry, Duration took) {
  const bool is_traced = entry.request.op == wire::Op::kPut || entry.request.op == wire::Op::kTxn;
  if (!entry.outcome.status.ok() || !is_traced || !wants_trace(took)) return;
  const std::vector<Step> steps{{"process raft request", took - entry.took}, {"apply the request", entry.took}};
  const int64_t revision = entry.outcome.revision;
  if (entry.request.op == wire::Op::kPut) {
    wire::PutRequest put;
    if (!wire::parse(entry.request.body, put)) return;
    log_trace(clock, "put",
              detail("key", put.key) + detail("req_size", static_cast<int64_t>(wire::encoded_size(put))) +
                  detail("response_revision", revision),
              took, steps);
  } else {
    etcdserverpb::TxnResponse response;
    if (!parse_nested(entry.outcome.fields, &response)) return;
    log_trace(clock, "transaction",
              detail("read_only", "false") + detail("number_of_response", response.responses_size()) +
                  detail("response_revision", revision),
              took, steps);
  }
}

void log_slow_range(const cluster::Config& config, const Environment& environment, const FinishedRange& range) {
  const bool warns = count_slow(config, environment.metrics, range.took), traces = wants_trace(range.took);
  if (!warns && !traces) return;
  etcdserverpb::RangeRequest request;
  if (!parse_nested(range.request, &request)) return;
  uint64_t pairs = range.pairs, bytes = range.bytes;
  if (range.status.ok() && bytes == 0) {
    etcdserverpb::RangeResponse response;
    if (!parse_nested(range.fields, &response)) return;
    pairs = static_cast<uint64_t>(response.kvs_size());
    bytes = range.fields.size();
  }
  if (warns) {
    std::string response;
    if (range.status.ok()) {
      response = "range_response_count:" + std::to_string(pairs) +
                 " size:" + std::to_string(with_revision_size(range.revision, bytes));
    }
    warn_slow(config, range.took, "read-only range ", message_text(request), response, range.status);
  }
  if (!traces) return;
  std::string text = detail("range_begin", request.key()) + detail("range_end", request.range_end());
  if (range.status.ok()) {
    text += detail("response_count", static_cast<int64_t>(pairs)) + detail("response_revision", range.revision);
  }
  log_trace(environment.loop.clock(), "range", text, range.took,
            {{"agreement among raft nodes before linearized reading", range.waited},
             {"assemble the response", range.took - range.waited}});
}

void log_slow_read_txn(const cluster::Config& config, const Environment& environment, const FinishedTxn& txn) {
  const bool warns = count_slow(config, environment.metrics, txn.took), traces = wants_trace(txn.took + txn.waited);
  if (!warns && !traces) return;
  etcdserverpb::TxnResponse answer;
  if (txn.status.ok() && !parse_nested(txn.fields, &answer)) return;
  if (warns) {
    std::string response;
    if (txn.status.ok()) {
      for (const etcdserverpb::ResponseOp& op : answer.responses()) {
        response += (response.empty() ? "" : " ") + ("range_response_count:" + std::to_string(op.response_range().kvs_size()));
      }
      response = "responses:<" + response +
                 "> size:" + std::to_string(with_revision_size(txn.revision, txn.fields.size()));
    }
    warn_slow(config, txn.took, "read-only txn ", txn_text(txn.request), response, txn.status);
  }
  if (!traces) return;
  std::string text = detail("read_only", "true");
  if (txn.status.ok()) {
    text += detail("number_of_response", answer.responses_size()) + detail("response_revision", txn.revision);
  }
  log_trace(environment.loop.clock(), "transaction", text, txn.took + txn.waited,
            {{"agreement among raft nodes before linearized reading", txn.waited}, {"assemble the response", txn.took}});
}

// --- calls -------------------------------------------------------------------------------------------------------------------

namespace {

struct Stats {
  int64_t request_count = -1, request_size = -1, response_count = -1, response_size = -1;
  std::string content;
};

// Reads one number without decoding the pairs around it, which a flood of slow lists would pay for on the core loop.
int64_t number_in(std::string_view response, uint32_t field) {
  wire::Reader reader(response, 0);
  for (uint32_t tag = 0; reader.next(&tag); reader.skip(tag)) {
    if (tag == wire::varint_tag(field)) return reader.take_int64();
  }
  return 0;
}

template <class Request>
struct Both {
  explicit Both(const rpc::FinishedUnary& call) : good(call.status.ok()) {
    (void)parse_nested(call.request, &request);
    stats.request_count = 0;
    stats.request_size = static_cast<int64_t>(request.ByteSizeLong());
    stats.response_count = 0;
    stats.response_size = !good ? 0 : static_cast<int64_t>(call.source ? call.source->size() : call.response.size());
  }
  const bool good;
  Request request;
  Stats stats;
};

Stats stats_of(const rpc::FinishedUnary& call) {
  using namespace etcdserverpb;
  const std::string_view path = call.context.path;
  // Refused before its own handler saw it.
  for (const Status& early : {errors::not_capable(), errors::learner_unsupported(), errors::invalid_client_api_version(),
                              errors::no_leader(), errors::stopped()}) {
    if (call.status == early) return {};
  }
  if (path == "/etcdserverpb.KV/Range") {
    Both<RangeRequest> both(call);
    both.stats.content = message_text(both.request);
    if (!both.good) return both.stats;
    both.stats.response_count = call.source ? call.source->count() : number_in(call.response, RangeResponse::kCountFieldNumber);
    return both.stats;
  }
  if (path == "/etcdserverpb.KV/Put") {
    Both<PutRequest> both(call);
    both.stats.content = put_text(call.request);
    both.stats.request_count = 1;
    return both.stats;
  }
  if (path == "/etcdserverpb.KV/DeleteRange") {
    Both<DeleteRangeRequest> both(call);
    both.stats.content = message_text(both.request);
    if (both.good) both.stats.response_count = number_in(call.response, DeleteRangeResponse::kDeletedFieldNumber);
    return both.stats;
  }
  if (path == "/etcdserverpb.KV/Txn") {
    Both<TxnRequest> both(call);
    both.stats.request_size = 0;
    if (!both.good) return both.stats;
    const bool succeeded = number_in(call.response, TxnResponse::kSucceededFieldNumber) != 0;
    const auto& ops = succeeded ? both.request.success() : both.request.failure();
    both.stats.request_count = ops.size();
    for (const RequestOp& op : ops) both.stats.request_size += static_cast<int64_t>(op.ByteSizeLong());
    both.stats.content = txn_text(call.request);
    return both.stats;
  }
  return {};
}

}  // namespace

std::string request_content(const rpc::FinishedUnary& call) { return stats_of(call).content; }

void log_call(const base::Clock& clock, const rpc::FinishedUnary& call) {
  if (call.status == errors::unmarshal()) return;
  constexpr std::string_view kMessage = "request stats";
  const auto level = base::log::enabled(base::log::Level::kDebug) ? base::log::Level::kDebug : base::log::Level::kWarn;
  const std::string_view path = call.context.path;
  if (path == "/browsepb.Browse/Traffic" && level == base::log::Level::kWarn) return;  // It waits for a sample by design.
  if (base::log::skips(level, kMessage)) return;
  const Stats stats = stats_of(call);
  const std::string brief = "slow request: " + std::string(path) + " from " + std::string(call.context.peer) + " took " +
                            base::log::duration_text(call.took.count());
  base::log::write(level, kMessage,
                   {{"start time", base::log::timestamp(clock.unix_ns() - call.took.count())},
                    Field::duration("time spent", call.took.count()),
                    {"remote", call.context.peer},
                    {"response type", call.context.path},
                    {"request count", stats.request_count},
                    {"request size", stats.request_size},
                    {"response count", stats.response_count},
                    {"response size", stats.response_size},
                    {"request content", stats.content},
                    base::log::brief_text(brief)});
}

}  // namespace member
