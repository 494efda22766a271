// Sends one S3 request: signs it, follows redirects, corrects clock skew and retries transient failures. Blocking; one thread
// at a time, except for abort(). Source: the S3 API reference, "Error responses" and "Request routing".
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "backup/s3/blocking_http.h"
#include "backup/s3/s3_credentials.h"
#include "backup/s3/s3_settings.h"

namespace backup {

inline constexpr size_t kS3BodyBytesMax = 4u << 20;  // the most that a caller may ask for in one response

struct S3Call {
  std::string method = "GET";
  std::string key = {};  // with the prefix; empty for the bucket itself
  Pairs query = {};
  std::string_view body = {};
  Pairs headers = {};

  bool reads_object() const { return method == "GET" && !key.empty(); }
  bool completes_upload() const { return method == "POST" && !body.empty(); }
};

struct S3Response {
  peer::Answer http;       // for an error inside a 200, `status` is the one that the error stands for
  std::string error_code;  // from an <Error> document: "NoSuchKey"
  std::string error_message;
  std::string server_time;  // from the same document
  bool retried = false;     // an earlier attempt may have taken effect
  // Replaces http.body if the service ignored the range and sends an object that is too large to buffer.
  std::shared_ptr<Source> stream;

  bool ok() const { return http.status / 100 == 2; }
  // For a GET of an object: the body is all or part of it, and not the page of a captive portal.
  bool has_object() const;
};

// The Status for a response that is not ok(). Only 412 gives kAlreadyExists: 409 reports a race, not an existing object.
base::Status s3_error(const S3Call& call, const S3Response& response);
// For a successful status without S3's content, as a captive portal or a wrong endpoint sends it.
base::Status not_s3_error(const S3Call& call);

class S3Client {
 public:
  S3Client(S3Settings settings, const Variable& variable);

  // Checks the configuration without making a request.
  base::Status check();
  // The last response, whatever its status. An error means that there was none.
  base::Result<S3Response> send(const S3Call& call);
  // The same, but a response that is not ok() is an error.
  base::Result<S3Response> require(const S3Call& call);

  const S3Settings& settings() const { return settings_; }
  // Our clock, corrected by what the service has reported of its own.
  int64_t now_s() const;
  // Any thread. Fails the current request and all later ones.
  void abort() { http_.abort(); }

 private:
  base::Result<HttpUrl> url_of(const std::string& key) const;
  base::Result<S3Response> send_once(const S3Call& call, bool streams);
  bool correct_clock(const S3Response& response);

  const S3Settings settings_;
  const Variable variable_;
  BlockingHttp http_;
  CredentialProvider credentials_;
  int64_t clock_offset_s_ = 0;
};

}  // namespace backup
