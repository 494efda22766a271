#include "base/status.h"

#include <cerrno>

namespace base {

std::string_view code_name(Code code) {
  static constexpr std::string_view kNames[] = {
      "OK",          "Canceled",          "Unknown",            "InvalidArgument", "DeadlineExceeded", "NotFound",
      "AlreadyExists", "PermissionDenied", "ResourceExhausted", "FailedPrecondition", "Aborted",       "OutOfRange",
      "Unimplemented", "Internal",         "Unavailable",        "DataLoss",        "Unauthenticated"};
  const auto i = static_cast<size_t>(code);
  return i < std::size(kNames) ? kNames[i] : std::string_view("Unknown");
}

Cause cause_of_errno(int error) {
  switch (error) {
    case ENOENT:
      return Cause::kNoSuchFile;
    case EIO:
      return Cause::kIoError;
    case EROFS:
      return Cause::kReadOnlyFileSystem;
    case ECONNREFUSED:
      return Cause::kConnectionRefused;
    case ECONNRESET:
    case EPIPE:
      return Cause::kConnectionReset;
    default:
      return Cause::kOther;
  }
}

Status::Status(Code code, std::string text, Cause cause)
    : state_(new State{code, cause, std::move(text)}) {
  VERIFY(code != Code::kOk);
}

const Status::State* Status::share(const State* state) noexcept {
  ++state->copies;
  return state;
}

void Status::Release::operator()(const State* state) const noexcept {
  if (--state->copies == 0) delete state;
}

std::string Status::to_string() const {
  if (ok()) return "OK";
  return std::string(code_name(code())) + ": " + std::string(text());
}

Status Status::with_context(std::string_view context) const {
  return Status(code(), std::string(context) + ": " + std::string(text()), cause());
}

}  // namespace base
