// Outcome of what the world does: a code, and a text for a person. Codes are gRPC's, texts are etcd's, so that the edge
// translates nothing. What *we* did wrong is not a Status but a VERIFY (base/verify.h). Cost: an ok Status is one pointer.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/verify.h"

namespace base {

// The numbers are gRPC's status codes and travel as `grpc-status`.
enum class Code : int {
  kOk = 0,
  kCancelled = 1,
  kUnknown = 2,
  kInvalidArgument = 3,
  kDeadlineExceeded = 4,
  kNotFound = 5,
  kAlreadyExists = 6,
  kPermissionDenied = 7,
  kResourceExhausted = 8,
  kFailedPrecondition = 9,
  kAborted = 10,
  kOutOfRange = 11,
  kUnimplemented = 12,
  kInternal = 13,
  kUnavailable = 14,
  kDataLoss = 15,
  kUnauthenticated = 16,
};

// gRPC's spelling, as in Go's codes.Code.String(): "OK", "InvalidArgument", "DeadlineExceeded", ...
std::string_view code_name(Code code);

// What failed, for callers to whom the code is too coarse; they must not search the text. A cause never leaves the process, so
// the errors of another server are identified with wire/etcd_errors.h.
enum class Cause : uint8_t {
  kOther,
  // Files and sockets
  kNoSuchFile,
  kIoError,
  kReadOnlyFileSystem,
  kConnectionRefused,
  kConnectionReset,  // also a write to a connection that the other side has closed
  kEndOfStream,
  kTimedOut,  // a dial
  // The server that was dialed
  kNoSuchHost,  // DNS responded that the name has no such records
  kNoResponse,
  kClosedWithoutResponse,
  kNotHttp2,
  // TLS
  kNotTls,
  kUnknownAuthority,     // of the other side's certificate
  kCertificateRequired,  // by the other side
  kCertificateRejected,  // by the other side
  kCertificateExpired,   // ours, according to the other side
  kOutdatedCertificate,  // the other side's, or its CA, has expired or is not valid yet
  kRevokedCertificate,   // of either side
  // A discovery service
  kDiscoveryFailed,
  kClusterFull,
};

Cause cause_of_errno(int error);

class [[nodiscard]] Status {
 public:
  Status() = default;  // ok
  // REQUIRES: code != kOk.
  Status(Code code, std::string text, Cause cause = Cause::kOther);
  Status(const Status& other) : state_(other.ok() ? nullptr : share(other.state_.get())) {}
  Status& operator=(const Status& other) { return *this = Status(other); }
  Status(Status&&) = default;
  Status& operator=(Status&&) = default;

  bool ok() const { return state_ == nullptr; }
  Code code() const { return ok() ? Code::kOk : state_->code; }
  Cause cause() const { return ok() ? Cause::kOther : state_->cause; }
  // Empty when ok. Lives as long as this Status or a copy of it.
  std::string_view text() const { return ok() ? std::string_view{} : std::string_view(state_->text); }
  // "OutOfRange: etcdserver: mvcc: required revision has been compacted", for logs.
  std::string to_string() const;
  // The same code and cause, with the text "context: text". REQUIRES: !ok().
  Status with_context(std::string_view context) const;

  friend bool operator==(const Status& a, const Status& b) { return a.code() == b.code() && a.text() == b.text(); }

 private:
  // Copies share the state, also between threads. A std::shared_ptr would inline its counting into every function that
  // returns or receives a Status.
  struct State {
    Code code;
    Cause cause;
    std::string text;
    mutable std::atomic<uint32_t> copies{1};
  };
  struct Release {
    void operator()(const State* state) const noexcept;
  };
  static const State* share(const State* state) noexcept;

  std::unique_ptr<const State, Release> state_;
};

// A value or the Status that says why there is none.
template <class T>
class [[nodiscard]] Result {
 public:
  Result(T value) : value_(std::move(value)) {}                                   // NOLINT: implicit by design
  Result(Status status) : status_(std::move(status)) { VERIFY(!status_.ok()); }  // NOLINT: implicit by design

  bool ok() const { return value_.has_value(); }
  const Status& status() const { return status_; }
  // REQUIRES: ok().
  T& value() & {
    VERIFY(ok());
    return *value_;
  }
  const T& value() const& {
    VERIFY(ok());
    return *value_;
  }
  T&& value() && {
    VERIFY(ok());
    return std::move(*value_);
  }
  T* operator->() { return &value(); }
  const T* operator->() const { return &value(); }
  T& operator*() & { return value(); }
  const T& operator*() const& { return value(); }
  T&& operator*() && { return std::move(*this).value(); }

 private:
  std::optional<T> value_;
  Status status_;
};

}  // namespace base
