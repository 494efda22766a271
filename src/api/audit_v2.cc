// Audit log lines for the v2 API. It is plain HTTP and does not pass the gRPC services, so a line is made from the request's
// method and path and from the response. Query and form are left out, because they hold values.

#include "api/audit_log.h"
#include "api/audit_text.h"
#include "base/json/document.h"
#include "base/text/clean_path.h"

namespace api {
namespace {

constexpr std::string_view kV2KeysPath = "/v2/keys", kV2MembersPath = "/v2/members", kV2ReadMethod = "V2/Get";

std::string_view v2_method(std::string_view verb, std::string_view path) {
  const bool is_members_path = path.starts_with(kV2MembersPath);
  if (path == "/new") return "V2/NewDiscovery";
  if (verb == "PUT") return is_members_path ? "V2/MemberUpdate" : "V2/Put";
  if (verb == "POST") return is_members_path ? "V2/MemberAdd" : "V2/Post";
  if (verb == "DELETE") return is_members_path ? "V2/MemberRemove" : "V2/Delete";
  return kV2ReadMethod;
}

// The store answers in JSON, also with 403 ("Not a file"). A refused origin or host is answered in plain text.
base::Code v2_code(int http_status, bool is_json) {
  if (http_status < 300) return base::Code::kOk;
  if (http_status == 401) return base::Code::kUnauthenticated;
  if (http_status == 421 || (http_status == 403 && !is_json)) return base::Code::kPermissionDenied;
  if (http_status == 400) return base::Code::kInvalidArgument;
  if (http_status == 404) return base::Code::kNotFound;
  return http_status < 500 ? base::Code::kFailedPrecondition : base::Code::kUnavailable;
}

class AuditedV2Call final : public rpc::HttpCall {
 public:
  AuditedV2Call(AuditLog& log, std::shared_ptr<rpc::HttpCall> call, std::string path)
      : log_(log), call_(std::move(call)), path_(std::move(path)) {}

  void finish(rpc::HttpResponse response) override {
    log_.record_v2(request(), path_, response.status, response.body);
    call_->finish(std::move(response));
  }
  void begin(int status, rpc::Metadata headers) override {
    log_.record_v2(request(), path_, status, {});
    call_->begin(status, std::move(headers));
  }

  const rpc::HttpRequest& request() const override { return call_->request(); }
  asio::awaitable<base::Status> write(std::string chunk) override { return call_->write(std::move(chunk)); }
  bool try_write(std::string chunk) override { return call_->try_write(std::move(chunk)); }
  void end() override { call_->end(); }
  void upgrade(rpc::Metadata headers) override { call_->upgrade(std::move(headers)); }
  asio::awaitable<std::optional<std::string>> read() override { return call_->read(); }
  bool body_complete() const override { return call_->body_complete(); }
  bool closed() const override { return call_->closed(); }
  void on_closed(std::function<void()> callback) override { call_->on_closed(std::move(callback)); }

 private:
  AuditLog& log_;
  const std::shared_ptr<rpc::HttpCall> call_;
  const std::string path_;
};

}  // namespace

std::shared_ptr<rpc::HttpCall> AuditLog::wrap_v2(std::shared_ptr<rpc::HttpCall> call, std::string path) {
  return std::make_shared<AuditedV2Call>(*this, std::move(call), std::move(path));
}

void AuditLog::record_v2(const rpc::HttpRequest& request, std::string_view path, int http_status, std::string_view body) {
  constexpr int kPreconditionFailed = 412;
  Entry entry;
  entry.method = v2_method(request.method, path);
  const base::Code code = v2_code(http_status, body.starts_with('{'));
  const bool is_ok = code == base::Code::kOk, is_read = entry.method == kV2ReadMethod;
  const bool is_refused = code == base::Code::kUnauthenticated || code == base::Code::kPermissionDenied;
  if (!(is_read && !is_refused ? selects_reads(entry.method) : selects(entry.method))) return;
  entry.common_name = request.tls_common_name;
  entry.address = request.peer;
  entry.outcome = http_status == kPreconditionFailed ? kCompareFailed : std::string_view(base::code_name(code));
  const nlohmann::json response = base::parse_json(is_read && is_ok ? std::string_view() : body);
  if (!is_ok) entry.error = "HTTP " + std::to_string(http_status) + " " + base::string_field(response, "message");
  if (entry.error.ends_with(' ')) entry.error.pop_back();

  if (!path.starts_with(kV2KeysPath)) {
    entry.request = audit::Object().add({"path", audit::printable(path)}).text();
    if (const std::string id = base::string_field(response, "id"); !id.empty())
      entry.response = audit::Object().add({"ID", id}).text();
    return write(entry);
  }
  const std::string key = base::clean_path(path.substr(kV2KeysPath.size()));
  // The key may be a directory, so the request can touch everything below it. '0' is the character after '/'.
  const std::string below = key == "/" ? "" : key;
  if (!selects_keys(key, {}) && !selects_keys(below + "/", below + "0")) return;
  entry.request = audit::Object().add({"key", audit::printable(key)}).text();
  if (is_ok && !is_read) {
    const auto node = response.find("node");  // absent with noValueOnSuccess
    const bool has_node = node != response.end();
    // POST creates a key below the one in the request.
    const std::string written_key = has_node && request.method == "POST" ? base::string_field(*node, "key") : key;
    audit::Object written = audit::write_of(request.method == "DELETE" ? "delete" : "put", written_key);
    for (const char* name : {"dir", "ttl"}) {
      if (has_node && node->contains(name)) written.add(base::log::Field::json(name, base::dump_json(node->at(name))));
    }
    entry.written.push_back(written.text());
  }
  write(entry);
}

}  // namespace api
