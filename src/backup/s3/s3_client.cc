#include "backup/s3/s3_client.h"

#include <absl/time/time.h>

#include <algorithm>
#include <cstdlib>
#include <pugixml.hpp>

#include "base/log.h"
#include "base/text/percent.h"
#include "base/text/trimmed.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr int kAttemptsMax = 5;
constexpr int kStallsMax = 3;  // each takes the whole stall timeout
constexpr int kRedirectsMax = 5;
constexpr auto kFirstBackoff = std::chrono::milliseconds(100);  // doubles with each attempt
constexpr int64_t kClockSkewMinS = 60;                          // a smaller difference does not explain a rejection
constexpr size_t kResponseBytesMax = kS3BodyBytesMax + (64u << 10);
constexpr size_t kReasonBytesMax = 200;

std::string call_title(const S3Call& call) { return call.method + " " + (call.key.empty() ? "bucket" : call.key); }

// S3 may send the status 200 before it knows the outcome, and then report an error in the body.
int status_of_embedded_error(const std::string& code) {
  if (code == "PreconditionFailed") return 412;
  if (code == "ConditionalRequestConflict") return 409;
  if (code == "NoSuchUpload") return 404;
  if (code == "AccessDenied") return 403;
  if (code == "InvalidPart" || code == "InvalidPartOrder" || code == "EntityTooSmall") return 400;
  return 500;
}

S3Response parse_response(const S3Call& call, peer::Answer answer, std::shared_ptr<Source> stream) {
  S3Response response;
  response.stream = std::move(stream);
  response.http = std::move(answer);
  int& status = response.http.status;
  const std::string& body = response.http.body;
  if (call.reads_object() && response.has_object()) return response;
  if (status == 200 && call.completes_upload() && base::trimmed(body).empty()) {
    status = 500;
    response.error_message = "the response ended before its result";
  }
  if (body.find("<Error") == std::string::npos) return response;
  pugi::xml_document xml;
  (void)xml.load_buffer(body.data(), body.size());
  const pugi::xml_node error = xml.child("Error");
  if (error.empty()) return response;
  response.error_code = error.child_value("Code");
  response.error_message = error.child_value("Message");
  response.server_time = error.child_value("ServerTime");
  if (response.ok()) status = status_of_embedded_error(response.error_code);
  return response;
}

bool is_transient(const S3Call& call, const S3Response& response) {
  const int status = response.http.status;
  // After a conflict a PUT may be repeated, but a multipart upload must be started again.
  if (status == 409) return !call.completes_upload();
  const std::string& code = response.error_code;
  return (status >= 500 && status != 501 && status != 507) || status == 408 || status == 429 || code == "RequestTimeout" ||
         code == "SlowDown" || code == "IncompleteBody" || code == "BadDigest";
}

bool rejects_credentials(const S3Response& response) {
  const std::string& code = response.error_code;
  return code == "ExpiredToken" || code == "InvalidToken" || code == "TokenRefreshRequired" || code == "InvalidAccessKeyId";
}

Result<HttpUrl> redirect_target(const HttpUrl& from, const std::string& location) {
  const bool relative = location.starts_with('/');
  const std::string origin = from.address.scheme + (location.starts_with("//") ? ":" : "://" + from.address.authority);
  std::optional<HttpUrl> to = parse_http_url(relative ? origin + location : location);
  if (!to) return Status(Code::kFailedPrecondition, "redirected to an invalid URL");
  if (from.address.is_tls() && !to->address.is_tls()) {
    return Status(Code::kFailedPrecondition, "refusing a redirect from https to http://" + to->address.authority);
  }
  // The signature needs the path in its canonical encoding. The query stays that of the call.
  to->target = base::percent_encoded(base::percent_decoded(to->target.substr(0, to->target.find('?'))), "/");
  return *to;
}

}  // namespace

bool S3Response::has_object() const {
  if (http.status != 200) return http.status == 206;
  return !http.find("etag").empty() && !http.find("content-type").starts_with("text/html");
}

Status s3_error(const S3Call& call, const S3Response& response) {
  const int status = response.http.status;
  std::string reason = response.error_code + (response.error_code.empty() ? "" : ": ") + response.error_message;
  const std::string region(response.http.find("x-amz-bucket-region"));
  reason.resize(std::min(reason.size(), kReasonBytesMax));
  if (!region.empty() && (status / 100 == 3 || status == 400)) reason += " (the bucket is in " + region + ")";
  std::ranges::replace_if(reason, [](unsigned char c) { return c < 0x20 || c > 0x7e; }, '?');
  Code code = Code::kUnavailable;
  if (status == 404) code = Code::kNotFound;
  if (status == 412) code = Code::kAlreadyExists;
  if (status == 401 || status == 403) code = Code::kPermissionDenied;
  if (status == 507) code = Code::kResourceExhausted;
  if (status == 409 || response.error_code == "NoSuchUpload") code = Code::kAborted;
  return Status(code, call_title(call) + ": HTTP status " + std::to_string(status) + (reason.empty() ? "" : ", " + reason));
}

Status not_s3_error(const S3Call& call) {
  return Status(Code::kUnavailable, call_title(call) + ": unexpected response; there may be no S3 service at this endpoint");
}

S3Client::S3Client(S3Settings settings, const Variable& variable)
    : settings_(std::move(settings)),
      variable_(variable),
      http_(variable, settings_.ca_file),
      credentials_(variable, settings_, http_) {}

Status S3Client::check() {
  if (const Result<CredentialSource> source = find_credential_source(variable_, settings_); !source.ok())
    return source.status();
  const Result<HttpUrl> url = url_of("");
  return url.ok() ? http_.check(url->address) : url.status();
}

int64_t S3Client::now_s() const { return base::RealClock().unix_ns() / 1'000'000'000 + clock_offset_s_; }

Result<HttpUrl> S3Client::url_of(const std::string& key) const {
  std::optional<HttpUrl> url = parse_http_url((settings_.is_tls ? "https://" : "http://") + settings_.host);
  if (!url) return Status(Code::kInvalidArgument, "the bucket and region do not form a valid host name: " + settings_.host);
  url->target = settings_.path + base::percent_encoded(key, "/");
  if (key.empty() && url->target.size() > 1) url->target.pop_back();
  return *url;
}

Result<S3Response> S3Client::send(const S3Call& call) {
  base::Duration backoff = kFirstBackoff;
  int stalls = 0;
  bool refreshed = false;
  for (int attempt = 1;; ++attempt, backoff *= 2) {
    Result<S3Response> response = send_once(call, false);
    if (call.reads_object() && response.status().code() == Code::kResourceExhausted) response = send_once(call, true);
    const bool last = attempt == kAttemptsMax;
    if (response.ok()) {
      response->retried = attempt > 1;
      if (response->ok() || last) return response;
      if (correct_clock(*response)) continue;
      if (rejects_credentials(*response) && !std::exchange(refreshed, true) && credentials_.invalidate()) continue;
      if (!is_transient(call, *response)) return response;
    } else {
      const Code code = response.status().code();
      const bool transient = code == Code::kUnavailable || (code == Code::kDeadlineExceeded && ++stalls < kStallsMax);
      if (!transient || last) return Status(code, call_title(call) + ": " + std::string(response.status().text()));
      if (attempt == 1) continue;  // usually an idle connection that the server has closed
    }
    http_.pause(backoff);
  }
}

Result<S3Response> S3Client::require(const S3Call& call) {
  Result<S3Response> response = send(call);
  if (response.ok() && !response->ok()) return s3_error(call, *response);
  return response;
}

// Redirects are temporary, so each call starts at the configured endpoint. The host is signed, so each hop is signed again.
Result<S3Response> S3Client::send_once(const S3Call& call, bool streams) {
  const Result<Credentials> credentials = credentials_.get(now_s());
  if (!credentials.ok()) return credentials.status();
  Result<HttpUrl> url = url_of(call.key);
  std::string region = settings_.region;
  for (int redirects = 0; url.ok(); ++redirects) {
    if (redirects > kRedirectsMax) return Status(Code::kFailedPrecondition, "too many redirects");
    S3Request request{call.method, url->address.authority, url->target, call.query, call.headers, call.body};
    std::ranges::sort(request.query);
    sign(request, *credentials, region, now_s());
    peer::Question question;
    question.address = url->address;
    question.method = call.method;
    question.target = request.path + (request.query.empty() ? "" : "?" + query_text(request.query));
    question.fields = std::move(request.headers);
    question.body = call.body;
    question.answer_bytes_max = kResponseBytesMax;
    const HttpOptions options{settings_.stall_timeout};
    std::shared_ptr<Source> stream;
    Result<peer::Answer> answer = http_.call(std::move(question), options, streams ? &stream : nullptr);
    if (!answer.ok()) return answer.status();
    const std::string location(answer->find("location"));
    if ((answer->status != 307 && answer->status != 308) || location.empty()) {
      return parse_response(call, std::move(*answer), std::move(stream));
    }
    if (const std::string_view bucket_region = answer->find("x-amz-bucket-region"); !bucket_region.empty())
      region = bucket_region;
    url = redirect_target(*url, location);
  }
  return url.status();
}

// A signature is valid only near the service's time. Services name this error differently, so compare the clocks instead.
bool S3Client::correct_clock(const S3Response& response) {
  const int status = response.http.status;
  if (status != 400 && status != 401 && status != 403) return false;
  std::optional<int64_t> server_time_s = parse_aws_time(response.server_time);
  absl::Time date;
  if (!server_time_s && absl::ParseTime("%a, %d %b %Y %H:%M:%S GMT", std::string(response.http.find("date")), &date, nullptr) &&
      date != absl::InfiniteFuture() && date != absl::InfinitePast()) {
    server_time_s = absl::ToUnixSeconds(date);
  }
  if (!server_time_s || std::abs(*server_time_s - now_s()) < kClockSkewMinS) return false;
  clock_offset_s_ += *server_time_s - now_s();
  base::log::warn("the clock of the S3 service differs from ours; signing requests with its time",
                  {{"offset-seconds", clock_offset_s_}});
  return true;
}

}  // namespace backup
