#include "api/audit_log.h"

#include <absl/strings/match.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <algorithm>
#include <array>

#include "api/audit_text.h"
#include "auth/errors.h"
#include "base/log.h"
#include "base/log_time.h"
#include "base/text/quote.h"
#include "base/text/trimmed.h"
#include "quota.pb.h"
#include "rpc.pb.h"
#include "rpc/unnamed_certificate.h"
#include "wire/etcd_errors.h"

namespace api {
namespace {

using base::Code;
using base::Status;
using base::log::Field;
using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::MethodDescriptor;

constexpr base::Duration kDropReportInterval = std::chrono::seconds(1);
constexpr std::string_view kRangeMethod = "KV/Range", kWatchMethod = "Watch/Watch", kKeepAliveMethod = "Lease/LeaseKeepAlive";
constexpr std::string_view kExpiryMethod = "Lease/LeaseExpire";

// By default only refusals of these are logged. A method that is not listed counts as a write.
constexpr auto kReadMethods = std::to_array<std::string_view>(
    {"KV/Range",           "KV/RangeStream",   "Watch/Watch",        "Lease/LeaseKeepAlive", "Lease/LeaseTimeToLive",
     "Lease/LeaseLeases",  "Auth/AuthStatus",  "Auth/UserGet",       "Auth/UserList",        "Auth/RoleGet",
     "Auth/RoleList",      "Health/Check",     "Health/List",        "Health/Watch",         "Cluster/MemberList",
     "Maintenance/Status", "Maintenance/Hash", "Maintenance/HashKV", "Election/Leader",      "Election/Observe",
     "Browse/List",        "Browse/History",   "Browse/Members",     "Browse/Usage",         "Browse/Traffic",
     "Browse/Fitness",     "Browse/Stamps",    "Browse/FindTime",    "Browse/Clients",       "Browse/Leases",
     "Quota/List"});
constexpr auto kReadOnlyServices = std::to_array<std::string_view>({"Watch", "Browse", "Health"});
// Names of lines that have no method in a .proto file of etcd's.
constexpr auto kOtherMethods =
    std::to_array<std::string_view>({kExpiryMethod, "V2/Get", "V2/Put", "V2/Post", "V2/Delete", "V2/MemberAdd",
                                     "V2/MemberUpdate", "V2/MemberRemove", "V2/NewDiscovery"});
// Their responses name what the server chose: a lease ID, a member ID or a key.
constexpr auto kMethodsWithResponse =
    std::to_array<std::string_view>({"Lease/LeaseGrant", "Cluster/MemberAdd", "Lock/Lock", "Election/Campaign"});

bool is_one_of(const auto& names, std::string_view name) { return std::ranges::find(names, name) != names.end(); }

// "/etcdserverpb.KV/Put" -> "KV/Put"
std::string_view short_method(std::string_view path) {
  const size_t slash = path.rfind('/');
  const size_t dot = path.rfind('.', slash);
  return dot == std::string_view::npos ? path : path.substr(dot + 1);
}

const MethodDescriptor* find_method(std::string_view path) {
  (void)etcdserverpb::PutRequest::descriptor();  // registers the file in the pool
  (void)quotapb::SetRequest::descriptor();
  std::string name(path.substr(path.starts_with('/') ? 1 : 0));
  std::replace(name.begin(), name.end(), '/', '.');
  return google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(name);
}

// Null: the bytes are not a message of that type.
std::unique_ptr<Message> parse_as(const Descriptor* type, std::string_view bytes) {
  std::unique_ptr<Message> message(google::protobuf::MessageFactory::generated_factory()->GetPrototype(type)->New());
  if (!message->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) message.reset();
  return message;
}

bool is_refusal(const Status& status) {
  return status.code() == Code::kPermissionDenied || status.code() == Code::kUnauthenticated ||
         status == auth::errors::user_empty() || status == auth::errors::old_revision();
}

// Calls visit(key, range_end) for each key or range in a request, at any depth.
void for_each_range(const Message& message, const std::function<void(const std::string&, const std::string&)>& visit) {
  const auto& reflection = *message.GetReflection();
  const Descriptor* type = message.GetDescriptor();
  const FieldDescriptor* key = type->FindFieldByName("key");
  if (key != nullptr && key->cpp_type() == FieldDescriptor::CPPTYPE_STRING) {
    const FieldDescriptor* end = type->FindFieldByName("range_end");
    visit(reflection.GetString(message, key), end == nullptr ? std::string() : reflection.GetString(message, end));
  }
  std::vector<const FieldDescriptor*> fields;
  reflection.ListFields(message, &fields);
  for (const FieldDescriptor* field : fields) {
    if (field->cpp_type() != FieldDescriptor::CPPTYPE_MESSAGE) continue;
    if (!field->is_repeated()) for_each_range(reflection.GetMessage(message, field), visit);
    const int size = field->is_repeated() ? reflection.FieldSize(message, field) : 0;
    for (int i = 0; i < size; ++i) for_each_range(reflection.GetRepeatedMessage(message, field, i), visit);
  }
}

bool has_writes(const etcdserverpb::TxnRequest& txn) {
  const auto writes = [](const etcdserverpb::RequestOp& op) {
    return op.has_request_put() || op.has_request_delete_range() || (op.has_request_txn() && has_writes(op.request_txn()));
  };
  return std::ranges::any_of(txn.success(), writes) || std::ranges::any_of(txn.failure(), writes);
}

bool is_read_only_txn(const Message* request) {
  const auto* txn = dynamic_cast<const etcdserverpb::TxnRequest*>(request);
  return txn != nullptr && !has_writes(*txn);
}

bool is_alarm_list(const Message* request) {
  const auto* alarm = dynamic_cast<const etcdserverpb::AlarmRequest*>(request);
  return alarm != nullptr && alarm->action() == etcdserverpb::AlarmRequest::GET;
}

// `method` is "KV/Put"; `name` is an element of Filter::methods.
bool names_service(std::string_view name, std::string_view method) { return name == method.substr(0, method.find('/')); }
bool names_method(std::string_view name, std::string_view method) {
  return name == method || name == method.substr(method.find('/') + 1);
}

std::vector<std::string> all_audited_methods() {
  std::vector<std::string> all(kOtherMethods.begin(), kOtherMethods.end());
  all.insert(all.end(), kReadMethods.begin(), kReadMethods.end());
  for (const char* proto : {"rpc.proto", "v3lock.proto", "v3election.proto", "quota.proto"}) {
    const auto* file = google::protobuf::DescriptorPool::generated_pool()->FindFileByName(proto);
    for (int s = 0; file != nullptr && s < file->service_count(); ++s) {
      const auto& service = *file->service(s);
      for (int m = 0; m < service.method_count(); ++m) {
        all.push_back(std::string(service.name()) + "/" + std::string(service.method(m)->name()));
      }
    }
  }
  return all;
}

// Words of etcdctl and of the v2 API, and the v3 methods that they stand for.
constexpr auto kV3Methods = std::to_array<std::pair<std::string_view, std::string_view>>(
    {{"Delete", "DeleteRange"}, {"Del", "DeleteRange"}, {"Get", "Range"}, {"Post", "Put"}, {"Compaction", "Compact"}});

// The name that `name` differs from only in letter case, blanks, a gRPC path or such a word; empty if there is none.
std::string intended_name(std::string_view name, const std::vector<std::string>& all) {
  const std::string plain(base::trimmed(short_method(name), " \t/"));
  const auto is_plain = [&plain](std::string_view other) { return absl::EqualsIgnoreCase(plain, std::string(other)); };
  for (const auto& [word, method] : kV3Methods) {
    if (is_plain(word) || is_plain("KV/" + std::string(word))) return std::string(method);
  }
  for (const std::string& method : all) {
    const size_t slash = method.find('/');
    for (const std::string& form : {method, method.substr(0, slash), method.substr(slash + 1)}) {
      if (is_plain(form)) return form;
    }
  }
  return {};
}

}  // namespace

// --- filter ---

Status AuditLog::check(const Filter& filter) {
  const std::vector<std::string> all = all_audited_methods();
  for (const std::string& name : filter.methods) {
    const auto is_named = [&name](std::string_view method) {
      return names_service(name, method) || names_method(name, method);
    };
    if (std::ranges::none_of(all, is_named)) {
      const std::string meant = intended_name(name, all);
      return Status(Code::kInvalidArgument, "--audit-log-methods: no method or service " + base::flags::quote(name) +
                                                (meant.empty() ? "" : "; did you mean " + meant + "?"));
    }
  }
  return {};
}

std::vector<std::string> AuditLog::likely_mistakes(const Filter& filter) {
  const auto is_selected = [&filter](std::string_view method) {
    return std::ranges::any_of(
        filter.methods, [method](std::string_view name) { return names_service(name, method) || names_method(name, method); });
  };
  std::vector<std::string> found;
  for (const auto& [word, method] : kV3Methods) {
    if (!is_one_of(filter.methods, word) || is_selected("KV/" + std::string(method))) continue;
    found.push_back("--audit-log-methods: " + std::string(word) + " selects only V2/" + std::string(word) +
                    " of the v2 API; did you mean " + std::string(method) + "?");
  }
  if ((is_selected("KV/Put") || is_selected("KV/DeleteRange")) && !is_selected("KV/Txn")) {
    found.emplace_back("--audit-log-methods: puts and deletes inside transactions are not logged; add Txn to include them");
  }
  for (const std::string& prefix : filter.prefixes) {
    const std::string_view meant = base::trimmed(prefix, " \t\r\"'*");
    if (meant == prefix) continue;
    found.push_back("--audit-log-prefixes: " + base::flags::quote(prefix) +
                    " is matched literally, with its blanks, quotes and asterisks; did you mean " + base::flags::quote(meant) +
                    "?");
  }
  return found;
}

bool AuditLog::selects(std::string_view method) const {
  return filter_.methods.empty() || std::ranges::any_of(filter_.methods, [method](std::string_view name) {
           return names_service(name, method) || names_method(name, method);
         });
}

bool AuditLog::selects_reads(std::string_view method) const {
  return std::ranges::any_of(filter_.methods, [method](std::string_view name) {
    return names_method(name, method) || (names_service(name, method) && is_one_of(kReadOnlyServices, name)) ||
           (method == "KV/RangeStream" && names_method(name, kRangeMethod));
  });
}

bool AuditLog::selects_keys(std::string_view key, std::string_view range_end) const {
  const bool is_unbounded = range_end == std::string_view("\0", 1);
  return filter_.prefixes.empty() || std::ranges::any_of(filter_.prefixes, [&](std::string_view prefix) {
           return key.starts_with(prefix) || (key < prefix && (is_unbounded || range_end > prefix));
         });
}

// --- lines ---

void AuditLog::record(const Event& event) {
  const std::string_view method = short_method(event.context.path);
  const bool logs_writes = selects(method);
  const bool logs_reads =
      selects_reads(method == "KV/Txn" ? kRangeMethod : method) || (logs_writes && is_refusal(event.status));
  if (!logs_reads && (!logs_writes || is_one_of(kReadMethods, method))) return;  // before the cost of parsing

  const MethodDescriptor* const descriptor = find_method(event.context.path);
  const std::unique_ptr<Message> request = descriptor == nullptr ? nullptr : parse_as(descriptor->input_type(), event.request);
  const bool is_read = is_one_of(kReadMethods, method) || is_read_only_txn(request.get()) || is_alarm_list(request.get());
  if (!(is_read ? logs_reads : logs_writes)) return;

  Entry entry;
  entry.method = method;
  entry.user = event.user;
  if (event.context.tls_common_name != rpc::kUnnamedCertificate) entry.common_name = event.context.tls_common_name;
  entry.address = event.context.peer;
  entry.revision = audit::revision_of(event.response);
  entry.outcome = base::code_name(event.status.code());
  entry.error = event.status.text();
  if (request == nullptr) return write(entry);

  bool has_keys = false, is_selected = false;
  for_each_range(*request, [&](const std::string& key, const std::string& range_end) {
    has_keys = true;
    is_selected = is_selected || selects_keys(key, range_end);
  });
  if (has_keys && !is_selected) return;
  audit::Description description = audit::describe(*request);
  entry.request = std::move(description.json);
  entry.truncated = description.truncated;
  if (!event.status.ok() || event.response.empty()) return write(entry);

  audit::Effect effect = audit::effect_of(*request, event.response);
  entry.written = std::move(effect.written);
  if (effect.succeeded.has_value()) entry.branch = *effect.succeeded ? "success" : "failure";
  if (entry.branch == "failure" && entry.written.empty()) entry.outcome = kCompareFailed;
  if (is_one_of(kMethodsWithResponse, method)) {
    if (const auto response = parse_as(descriptor->output_type(), event.response))
      entry.response = audit::describe(*response).json;
  }
  write(entry);
}

void AuditLog::record_expiry(int64_t lease, const std::vector<std::string>& keys, int64_t revision) {
  if (!selects(kExpiryMethod)) return;
  Entry entry;
  entry.method = kExpiryMethod;
  entry.request = audit::Object().add({"ID", audit::lease_id_text(lease)}).text();
  for (const std::string& key : keys) {
    if (selects_keys(key, {})) entry.written.push_back(audit::write_of("delete", key).text());
  }
  if (!keys.empty() && entry.written.empty()) return;
  entry.revision = revision;
  entry.outcome = base::code_name(Code::kOk);
  write(entry);
}

void AuditLog::write(const Entry& entry) {
  report_drops();  // First: if the output fails right now, the marker must not be lost with this entry.
  const std::string time = base::log::timestamp(clock_.unix_ns());
  size_t next = 0;  // in entry.written
  for (size_t part = 1; part == 1 || next < entry.written.size(); ++part) {
    base::JsonWriter written;
    written.begin_array();
    while (next < entry.written.size() && written.size() < kWrittenBytesMax) written.raw(entry.written[next++]);
    audit::Object line;
    line.add({"ts", time}).add({"method", entry.method}).add({"user", audit::printable(entry.user)});
    line.add({"common-name", audit::printable(entry.common_name)}).add({"address", entry.address});
    if (part == 1 && !entry.request.empty()) line.add(Field::json("request", entry.request));
    if (part == 1 && entry.truncated) line.add({"cut", true});
    if (!entry.response.empty()) line.add(Field::json("response", entry.response));
    if (!entry.branch.empty()) line.add({"branch", entry.branch});
    if (part > 1 || next < entry.written.size()) line.add({"part", part});
    if (!entry.written.empty() || !entry.branch.empty()) line.add(Field::json("written", written.end_array().take()));
    if (entry.revision > 0) line.add({"revision", entry.revision});
    line.add({"outcome", entry.outcome});
    if (!entry.error.empty()) line.add({"error", entry.error});
    output_.write(line.text());
  }
}

// Marks the gap in the log itself, for readers who have nothing but this file.
void AuditLog::report_drops() {
  const uint64_t dropped = output_.lines_dropped();
  const base::Instant now = clock_.now();
  if (dropped == drops_reported_ || now - drops_reported_at_ < kDropReportInterval) return;
  audit::Object line;
  line.add({"ts", base::log::timestamp(clock_.unix_ns())});
  line.add({"lines-dropped", dropped - drops_reported_}).add({"lines-dropped-total", dropped});
  output_.write(line.text());
  drops_reported_ = dropped;
  drops_reported_at_ = now;
}

uint64_t AuditLog::recent_drops() const {
  constexpr auto kRecent = std::chrono::minutes(10);
  const uint64_t dropped = output_.lines_dropped();
  return dropped != drops_reported_ || clock_.now() - drops_reported_at_ < kRecent ? dropped : 0;
}

// --- unary calls ---

namespace {

// Deletes itself when the call is finished.
class AuditedCall final : public rpc::detail::UnaryState {
 public:
  AuditedCall(AuditLog& log, rpc::UnaryCall call, std::string user)
      : log_(log), call_(std::move(call)), user_(std::move(user)) {}

  const rpc::CallContext& context() const override { return call_.context(); }
  std::string_view request() const override { return call_.request(); }
  bool cancelled() const override { return call_.cancelled(); }
  void finish(std::string message) override {
    log_.record({context(), user_, request(), message, Status()});
    take().finish(std::move(message));
  }
  void finish(Status status) override {
    log_.record({context(), user_, request(), {}, status});
    take().finish(std::move(status));
  }
  void finish(std::unique_ptr<rpc::Source> source) override {
    log_.record({context(), user_, request(), source->outline(), Status()});
    take().finish(std::move(source));
  }

 private:
  rpc::UnaryCall take() {
    rpc::UnaryCall call = std::move(call_);
    delete this;
    return call;
  }

  AuditLog& log_;
  rpc::UnaryCall call_;
  const std::string user_;
};

}  // namespace

rpc::UnaryCall AuditLog::wrap(rpc::UnaryCall call, std::string user) {
  return rpc::UnaryCall(rpc::detail::UnaryHold(new AuditedCall(*this, std::move(call), std::move(user))));
}

// --- streams ---

std::shared_ptr<AuditLog::Stream> AuditLog::wrap(std::shared_ptr<rpc::ServerStream> stream) {
  return std::make_shared<Stream>(*this, std::move(stream));
}

AuditLog::Stream::Stream(AuditLog& log, std::shared_ptr<rpc::ServerStream> stream)
    : log_(log), stream_(std::move(stream)), method_(short_method(stream_->context().path)) {}

void AuditLog::Stream::record_end(const Status& status) {
  const bool is_logged_per_response = method_ == kWatchMethod || method_ == kKeepAliveMethod;
  if (!is_logged_per_response || is_refusal(status)) log_.record({context(), user, request_, response_, status});
}

asio::awaitable<base::Result<std::optional<std::string>>> AuditLog::Stream::read() {
  base::Result<std::optional<std::string>> message = co_await stream_->read();
  if (!message.ok() || !message->has_value()) co_return message;
  request_ = **message;
  etcdserverpb::WatchRequest watch;
  if (method_ == kWatchMethod && watch.ParseFromString(request_) && watch.has_create_request()) creations_.push_back(request_);
  co_return message;
}

asio::awaitable<Status> AuditLog::Stream::write(std::string message) {
  inspect_response(message);
  Status written = co_await stream_->write(std::move(message));
  co_return written;
}

// Responses with `shared` hold events.
bool AuditLog::Stream::try_write(std::string prefix, std::shared_ptr<const std::string> shared) {
  if (shared == nullptr) inspect_response(prefix);
  return stream_->try_write(std::move(prefix), std::move(shared));
}

void AuditLog::Stream::inspect_response(std::string_view message) {
  if (method_ == kKeepAliveMethod) return log_.record({context(), user, request_, message, Status()});
  if (method_ != kWatchMethod) {
    if (is_one_of(kMethodsWithResponse, method_)) response_ = message;
    return;
  }
  etcdserverpb::WatchResponse response;
  if (!response.ParseFromArray(message.data(), static_cast<int>(message.size()))) return;
  std::string request;
  if (response.created() && !creations_.empty()) {
    request = std::move(creations_.front());
    creations_.pop_front();
  }
  if (response.created() && !response.canceled()) return log_.record({context(), user, request, message, Status()});
  // A watch that was refused, or lost its permission, has the text of a gRPC error as its reason.
  const std::optional<Status> refusal = wire::parse_rpc_error(response.cancel_reason());
  if (!refusal) return;
  const Code code = refusal->code() == Code::kUnauthenticated ? Code::kUnauthenticated : Code::kPermissionDenied;
  log_.record({context(), user, request, {}, Status(code, std::string(refusal->text()))});
}

}  // namespace api
