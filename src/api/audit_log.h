// The audit log: one JSON line for each write, login, lease expiry, change to the cluster or its users, and refused request.
//   {"ts":"2026-01-02T03:04:05.678901Z","method":"KV/Put","user":"ann","common-name":"","address":"127.0.0.1:39412",
//    "request":{"key":"a"},"written":[{"op":"put","key":"a"}],"revision":5,"outcome":"OK"}
// "request" is what was asked, and may be cut. "written" is what was done, and is always complete: a long list continues on
// further lines, numbered by "part". Lines never hold values, passwords or tokens (audit_text.h). Owner: core loop.
#pragma once

#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "rpc/server.h"

namespace api {

class AuditLog {
 public:
  static constexpr size_t kWrittenBytesMax = 64 << 10;  // of one line's "written", give or take one element

  struct Filter {
    // "KV/Put", "Put" or "KV"; empty: all. Successful reads are logged only if their method is named, or a service that has
    // nothing but reads. "Range" includes the other forms of a range: RangeStream and read-only transactions.
    std::vector<std::string> methods;
    std::vector<std::string> prefixes;  // of keys; requests without keys always pass
  };
  // Error: an unknown method or service.
  static base::Status check(const Filter& filter);
  // A warning for each part of a valid filter that probably selects less than intended.
  static std::vector<std::string> likely_mistakes(const Filter& filter);

  struct Output {
    std::function<void(std::string_view line)> write;
    std::function<uint64_t()> lines_dropped;
  };
  AuditLog(const base::Clock& clock, Filter filter, Output output)
      : clock_(clock), filter_(std::move(filter)), output_(std::move(output)) {}

  // A finished gRPC call.
  struct Event {
    const rpc::CallContext& context;
    std::string_view user;      // empty: not logged in, or unknown
    std::string_view request;   // encoded
    std::string_view response;  // encoded; empty: none, or streamed
    base::Status status;
  };
  void record(const Event& event);
  // An expired lease, and the keys deleted with it at `revision`. A lease with many keys is reported in several calls.
  void record_expiry(int64_t lease, const std::vector<std::string>& keys, int64_t revision);
  // A finished request of the v2 API. `path` is percent-decoded.
  void record_v2(const rpc::HttpRequest& request, std::string_view path, int http_status, std::string_view body);

  // All lines dropped so far, or 0 if none was dropped in the last ten minutes.
  uint64_t recent_drops() const;

  // These wrap a call, so that it is recorded when it is answered.
  rpc::UnaryCall wrap(rpc::UnaryCall call, std::string user);
  std::shared_ptr<rpc::HttpCall> wrap_v2(std::shared_ptr<rpc::HttpCall> call, std::string path);
  // Watch and LeaseKeepAlive are recorded per response, other streams when the caller reports their end.
  class Stream;
  std::shared_ptr<Stream> wrap(std::shared_ptr<rpc::ServerStream> stream);

 private:
  struct Entry {
    std::string_view method, user, common_name, address;
    std::string request, response;  // JSON; empty: none
    bool truncated = false;
    std::string_view branch;           // "success" or "failure"; empty: not a transaction
    std::vector<std::string> written;  // JSON
    int64_t revision = 0;
    std::string outcome, error;
  };
  static constexpr std::string_view kCompareFailed = "CompareFailed";  // the outcome if that is why nothing was written

  bool selects(std::string_view method) const;
  bool selects_reads(std::string_view method) const;
  bool selects_keys(std::string_view key, std::string_view range_end) const;
  void write(const Entry& entry);
  void report_drops();

  const base::Clock& clock_;
  const Filter filter_;
  const Output output_;
  uint64_t drops_reported_ = 0;
  base::Instant drops_reported_at_{};
};

class AuditLog::Stream final : public rpc::ServerStream {
 public:
  Stream(AuditLog& log, std::shared_ptr<rpc::ServerStream> stream);
  std::string user;
  void record_end(const base::Status& status);

  const rpc::CallContext& context() const override { return stream_->context(); }
  asio::awaitable<base::Result<std::optional<std::string>>> read() override;
  asio::awaitable<base::Status> write(std::string message) override;
  bool try_write(std::string prefix, std::shared_ptr<const std::string> shared) override;
  bool try_write_long(std::string prefix, std::unique_ptr<rpc::Source> rest) override {
    return stream_->try_write_long(std::move(prefix), std::move(rest));
  }
  size_t queued_bytes() const override { return stream_->queued_bytes(); }
  void on_drained(std::function<void()> callback) override { stream_->on_drained(std::move(callback)); }
  void on_closed(std::function<void()> callback) override { stream_->on_closed(std::move(callback)); }
  bool closed() const override { return stream_->closed(); }
  void end(base::Status why) override { stream_->end(std::move(why)); }

 private:
  void inspect_response(std::string_view message);

  AuditLog& log_;
  const std::shared_ptr<rpc::ServerStream> stream_;
  const std::string_view method_;
  std::string request_;   // the latest
  std::string response_;  // of Lock and Campaign
  // The unanswered requests to create a watch. Each gets one response, in order, but later requests may be read before that.
  std::list<std::string> creations_;
};

}  // namespace api
