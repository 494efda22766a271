#include "backup/s3/s3_store.h"

#include <openssl/evp.h>

#include <algorithm>
#include <charconv>
#include <ctime>

#include "backup/s3/http_caller.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/text/percent.h"
#include "net/tls/tls_policy.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr size_t kFirstReadBytes = 256u << 10;  // holds most pieces, and is not much where only a header is wanted
constexpr size_t kObjectReadBytes = 4u << 20;
constexpr size_t kPartBytes = 8u << 20;  // services take 10000 parts of 5 MiB or more
constexpr size_t kAnswerBytesMax = kObjectReadBytes + (64u << 10);
constexpr size_t kReasonBytesMax = 200;
constexpr int kUnknownHeader = 501;  // what services say that cannot refuse a name that is taken
constexpr int kTries = 4;
constexpr auto kFirstPause = std::chrono::milliseconds(200);  // twice as long each time
constexpr int64_t kUploadOldAfterS = 24 * 3600;

// --- XML --------------------------------------------------------------------------------------------------------------------

// What stands between the first <name> and </name> behind `at`, which moves behind it; nullopt: no more.
std::optional<std::string_view> element(std::string_view xml, const std::string& name, size_t* at) {
  const std::string open = "<" + name + ">", close = "</" + name + ">";
  const size_t begin = xml.find(open, *at);
  const size_t end = begin == std::string_view::npos ? begin : xml.find(close, begin);
  if (end == std::string_view::npos) return std::nullopt;
  *at = end + close.size();
  return xml.substr(begin + open.size(), end - begin - open.size());
}

std::string text_of(std::string_view xml, const std::string& name) {
  size_t begin = 0;
  std::string text(element(xml, name, &begin).value_or(""));
  for (const auto& [escape, plain] : {std::pair("&lt;", "<"), std::pair("&gt;", ">"), std::pair("&quot;", "\""),
                                      std::pair("&#34;", "\""), std::pair("&apos;", "'"), std::pair("&amp;", "&")}) {
    for (size_t at = 0; (at = text.find(escape, at)) != std::string::npos; ++at) {
      text.replace(at, std::string_view(escape).size(), plain);
    }
  }
  return text;
}

std::string md5(std::string_view bytes) {
  std::string out(EVP_MAX_MD_SIZE, '\0');
  unsigned size = 0;
  if (EVP_Digest(bytes.data(), bytes.size(), reinterpret_cast<unsigned char*>(out.data()), &size, EVP_md5(), nullptr) != 1) {
    return {};  // an OpenSSL that is not allowed to
  }
  out.resize(size);
  return out;
}

bool is_good(const peer::Answer& answer) { return answer.status >= 200 && answer.status < 300; }

// --- requests ---------------------------------------------------------------------------------------------------------------

struct Ask {
  std::string method = "GET", name;  // empty: the bucket itself
  Pairs query = {};                  // sorted
  std::string_view body = {};
  Pairs headers = {};
};

class Bucket {
 public:
  Bucket(S3Settings settings, Variable variable, peer::DialOptions how, peer::PeerUrl address)
      : settings_(std::move(settings)), variable_(std::move(variable)), caller_(std::move(how), std::move(address)) {}

  const std::string& prefix() const { return settings_.prefix; }
  void abort() { caller_.abort(); }

  // Any answer but a failure of the service, which is tried again. `tries`: how often it took.
  Result<peer::Answer> ask(const Ask& ask, int* tries = nullptr) {
    Result<peer::Answer> answer = Status(Code::kUnavailable, "");
    auto pause = kFirstPause;
    for (int i = 1; i <= kTries; ++i, pause *= 2) {
      if (tries != nullptr) *tries = i;
      answer = ask_once(ask);
      if (answer.ok() ? !is_passing(answer->status) : answer.status().code() != Code::kUnavailable) break;
      if (i < kTries) caller_.pause(pause);
    }
    if (!answer.ok()) return Status(answer.status().code(), title(ask) + ": " + std::string(answer.status().text()));
    if (is_passing(answer->status)) return refused(ask, *answer);
    return answer;
  }

  // The same, where only a good answer is of use.
  Result<peer::Answer> get(const Ask& ask) {
    Result<peer::Answer> answer = this->ask(ask);
    if (answer.ok() && !is_good(*answer)) return refused(ask, *answer);
    return answer;
  }

  // Writes a name that nobody has. Whoever can do no such thing is asked to write it all the same.
  Result<peer::Answer> write_new(Ask ask, int* tries = nullptr) {
    const Pairs headers = ask.headers;
    if (refuses_taken_) ask.headers.emplace_back("if-none-match", "*");
    Result<peer::Answer> answer = this->ask(ask, tries);
    if (!answer.ok() || answer->status != kUnknownHeader || !std::exchange(refuses_taken_, false)) return answer;
    ask.headers = headers;
    return this->ask(ask, tries);
  }

  // A page of somebody in between, a proxy or a portal, has a good status, too.
  static Status no_answer_of_s3(const Ask& ask) {
    return Status(Code::kUnavailable, title(ask) + ": what answers there is no S3 service");
  }

  static Status refused(const Ask& ask, const peer::Answer& answer) {
    const int status = answer.status;
    const std::string code = text_of(answer.body, "Code"), region(answer.find("x-amz-bucket-region"));
    std::string text = title(ask) + ": HTTP status " + std::to_string(status);
    std::string reason = code + (code.empty() ? "" : ": ") + text_of(answer.body, "Message");
    std::ranges::replace_if(reason, [](unsigned char c) { return c < 0x20 || c > 0x7e; }, '?');
    if (!reason.empty()) text += ", " + reason.substr(0, kReasonBytesMax);
    if (!region.empty() && (status == 301 || status == 307 || status == 400)) text += " (the bucket is in " + region + ")";
    return Status(status == 404                    ? Code::kNotFound
                  : status == 412 || status == 409 ? Code::kAlreadyExists
                  : status == 401 || status == 403 ? Code::kPermissionDenied
                  : status == 507                  ? Code::kResourceExhausted
                                                   : Code::kUnavailable,
                  text);
  }

 private:
  // 409: another request for the same name is under way.
  static bool is_passing(int status) {
    return (status >= 500 && status != kUnknownHeader && status != 507) || status == 408 || status == 409 || status == 429;
  }

  static std::string title(const Ask& ask) { return ask.method + " " + (ask.name.empty() ? "of the bucket" : ask.name); }

  Result<peer::Answer> ask_once(const Ask& ask) {
    const Result<Credentials> credentials = find_credentials(variable_);
    if (!credentials.ok()) return credentials.status();
    S3Request request{ask.method, settings_.host, settings_.path + base::percent_encoded(ask.name, "/"),
                      ask.query,  ask.headers,    ask.body};
    if (ask.name.empty() && request.path.size() > 1) request.path.pop_back();
    sign(request, *credentials, settings_.region, base::RealClock().unix_ns() / 1'000'000'000);
    HttpCall call;
    call.method = ask.method;
    call.target = request.path + (ask.query.empty() ? "" : "?" + query_text(ask.query));
    call.fields = std::move(request.headers);
    call.body = ask.body;
    call.answer_bytes_max = kAnswerBytesMax;
    return caller_.call(call);
  }

  const S3Settings settings_;
  const Variable variable_;
  HttpCaller caller_;
  bool refuses_taken_ = true;  // the service does
};

// --- files ------------------------------------------------------------------------------------------------------------------

class ObjectSource final : public Source {
 public:
  ObjectSource(std::shared_ptr<Bucket> bucket, std::string name) : bucket_(std::move(bucket)), name_(std::move(name)) {}

  Status fill() {
    const size_t size = at_ == 0 ? kFirstReadBytes : kObjectReadBytes;
    Ask ask{"GET", name_};
    ask.headers = {{"range", "bytes=" + std::to_string(at_) + "-" + std::to_string(at_ + size - 1)}};
    const Result<peer::Answer> answer = bucket_->ask(ask);
    if (!answer.ok()) return answer.status();
    ended_ = answer->status == 416;  // exactly at its end
    if (ended_) return {};
    if (!is_good(*answer)) return Bucket::refused(ask, *answer);
    if (answer->status != 206) return Bucket::no_answer_of_s3(ask);
    buffer_ += answer->body;
    at_ += answer->body.size();
    ended_ = answer->body.size() < size;
    return {};
  }

  Result<std::string> read(size_t n) override {
    while (buffer_.size() - read_ < n && !ended_) {
      buffer_.erase(0, std::exchange(read_, 0));
      if (Status filled = fill(); !filled.ok()) return filled;
    }
    std::string bytes = buffer_.substr(read_, n);
    read_ += bytes.size();
    return bytes;
  }

 private:
  const std::shared_ptr<Bucket> bucket_;
  const std::string name_;
  uint64_t at_ = 0;
  std::string buffer_;
  size_t read_ = 0;  // of buffer_
  bool ended_ = false;
};

class ObjectSink final : public Sink {
 public:
  ObjectSink(std::shared_ptr<Bucket> bucket, std::string name) : bucket_(std::move(bucket)), name_(std::move(name)) {}
  ~ObjectSink() override {
    if (finished_ || upload_.empty()) return;
    const Result<peer::Answer> given_up = bucket_->get({"DELETE", name_, {{"uploadId", upload_}}});
    if (!given_up.ok()) base::log::warn("cannot give up the upload of a backup file", {{"error", given_up.status()}});
  }
  ObjectSink(const ObjectSink&) = delete;
  ObjectSink& operator=(const ObjectSink&) = delete;

  Status append(std::string_view bytes) override {
    buffer_ += bytes;
    return buffer_.size() < kPartBytes ? Status() : put_part();
  }

  Status finish() override {
    Status done = upload_.empty() ? put_whole() : complete();
    finished_ = done.ok();
    return done;
  }

 private:
  // Buckets that keep their objects locked want the digest.
  static Pairs digest_header(const std::string& digest) {
    return digest.empty() ? Pairs() : Pairs{{"content-md5", base::base64_encode(digest)}};
  }

  Status put_whole() {
    const std::string digest = md5(buffer_);
    const Ask ask{"PUT", name_, {}, buffer_, digest_header(digest)};
    int tries = 0;
    const Result<peer::Answer> put = bucket_->write_new(ask, &tries);
    if (!put.ok()) return put.status();
    if (put->status == 412 && tries > 1 && is_there(digest)) return {};  // an earlier try had arrived
    if (!is_good(*put)) return Bucket::refused(ask, *put);
    return put->find("etag").empty() ? Bucket::no_answer_of_s3(ask) : Status();
  }

  bool is_there(const std::string& digest) {
    const Result<peer::Answer> found = bucket_->get({"HEAD", name_});
    return found.ok() && !digest.empty() && found->find("etag") == "\"" + base::hex_bytes(digest) + "\"";
  }

  Status put_part() {
    if (upload_.empty()) {
      const Ask ask{"POST", name_, {{"uploads", ""}}};
      const Result<peer::Answer> begun = bucket_->get(ask);
      if (!begun.ok()) return begun.status();
      upload_ = text_of(begun->body, "UploadId");
      if (upload_.empty()) return Bucket::no_answer_of_s3(ask);
    }
    const std::string number = std::to_string(++count_);
    const Ask ask{"PUT", name_, {{"partNumber", number}, {"uploadId", upload_}}, buffer_, digest_header(md5(buffer_))};
    const Result<peer::Answer> put = bucket_->get(ask);
    if (!put.ok()) return put.status();
    const std::string tag(put->find("etag"));
    if (tag.empty()) return Bucket::no_answer_of_s3(ask);
    parts_ += "<Part><PartNumber>" + number + "</PartNumber><ETag>" + tag + "</ETag></Part>";
    buffer_.clear();
    return {};
  }

  Status complete() {
    if (Status put = buffer_.empty() ? Status() : put_part(); !put.ok()) return put;
    const std::string body = "<CompleteMultipartUpload>" + parts_ + "</CompleteMultipartUpload>";
    const Ask ask{"POST", name_, {{"uploadId", upload_}}, body};
    const Result<peer::Answer> done = bucket_->write_new(ask);
    if (!done.ok()) return done.status();
    // Putting parts together may fail behind a good status.
    if (!is_good(*done) || done->body.find("<Error>") != std::string::npos) return Bucket::refused(ask, *done);
    return done->body.find("<CompleteMultipartUploadResult") == std::string::npos ? Bucket::no_answer_of_s3(ask) : Status();
  }

  const std::shared_ptr<Bucket> bucket_;
  const std::string name_;
  std::string buffer_, upload_, parts_;
  int count_ = 0;
  bool finished_ = false;
};

class BucketPlace final : public ObjectStore {
 public:
  explicit BucketPlace(std::shared_ptr<Bucket> bucket) : bucket_(std::move(bucket)) {}

  Result<std::vector<StoredFile>> list() override {
    std::vector<StoredFile> files;
    Ask ask;
    ask.query = {{"list-type", "2"}, {"prefix", bucket_->prefix()}};
    const Status listed = each_of(ask, "ListBucketResult", "Contents", "NextContinuationToken", [&](std::string_view object) {
      StoredFile file{text_of(object, "Key")};
      if (!file.name.starts_with(bucket_->prefix())) return;
      file.name.erase(0, bucket_->prefix().size());
      const std::string size = text_of(object, "Size");
      (void)std::from_chars(size.data(), size.data() + size.size(), file.size_bytes);
      files.push_back(std::move(file));
    });
    if (!listed.ok()) return listed;
    std::ranges::sort(files, {}, &StoredFile::name);
    return files;
  }

  Result<std::unique_ptr<Source>> open(const std::string& name) override {
    auto source = std::make_unique<ObjectSource>(bucket_, bucket_->prefix() + name);
    if (Status filled = source->fill(); !filled.ok()) return filled;
    return std::unique_ptr<Source>(std::move(source));
  }

  // Services that do not know if-none-match are at least asked whether it is there.
  Result<std::unique_ptr<Sink>> create(const std::string& name, bool) override {
    // Not HEAD, which would not say why it is refused.
    const Ask ask{"GET", bucket_->prefix() + name, {}, {}, {{"range", "bytes=0-0"}}};
    const Result<peer::Answer> there = bucket_->ask(ask);
    if (!there.ok()) return there.status();
    if (there->status == 200) return Bucket::no_answer_of_s3(ask);
    if (there->status == 206 || there->status == 416) return Status(Code::kAlreadyExists, "PUT " + ask.name + ": there is one");
    if (there->status != 404) return Bucket::refused(ask, *there);
    return std::unique_ptr<Sink>(std::make_unique<ObjectSink>(bucket_, ask.name));
  }

  Status remove(const std::string& name) override { return bucket_->get({"DELETE", bucket_->prefix() + name}).status(); }

  // Nothing depends on it: a service may not know these calls, or not allow them.
  Status remove_unfinished() override {
    if (std::exchange(cleared_, true)) return {};
    const std::time_t old = base::RealClock().unix_ns() / 1'000'000'000 - kUploadOldAfterS;
    std::tm parts{};
    gmtime_r(&old, &parts);
    char text[32];
    const std::string since(text, std::strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &parts));
    std::vector<Ask> given_up;
    Ask ask;
    ask.query = {{"prefix", bucket_->prefix()}, {"uploads", ""}};
    (void)each_of(ask, "ListMultipartUploadsResult", "Upload", "", [&](std::string_view upload) {
      if (text_of(upload, "Initiated") >= since || !text_of(upload, "Key").starts_with(bucket_->prefix())) return;
      given_up.push_back({"DELETE", text_of(upload, "Key"), {{"uploadId", text_of(upload, "UploadId")}}});
    });
    for (const Ask& one : given_up) (void)bucket_->get(one);
    return {};
  }

  void abort() override { bucket_->abort(); }

 private:
  // All `item`s of a listing, page by page; `next_page`: the element that names the page behind one. Empty: one page is enough.
  Status each_of(Ask ask, const std::string& whole, const std::string& item, const std::string& next_page,
                 const std::function<void(std::string_view)>& see) {
    const Pairs query = ask.query;
    for (;;) {
      const Result<peer::Answer> answer = bucket_->get(ask);
      if (!answer.ok()) return answer.status();
      if (answer->body.find("<" + whole) == std::string::npos) return Bucket::no_answer_of_s3(ask);
      size_t at = 0;
      while (const std::optional<std::string_view> found = element(answer->body, item, &at)) see(*found);
      if (next_page.empty() || text_of(answer->body, "IsTruncated") != "true") return {};
      const std::string next = text_of(answer->body, next_page);
      if (next.empty() || next == ask.query.front().second) return Bucket::no_answer_of_s3(ask);
      ask.query = query;
      ask.query.insert(ask.query.begin(), {"continuation-token", next});
    }
  }

  const std::shared_ptr<Bucket> bucket_;
  bool cleared_ = false;
};

}  // namespace

Result<std::unique_ptr<ObjectStore>> open_bucket(const S3Settings& settings, Variable variable) {
  const Result<Credentials> credentials = find_credentials(variable);
  if (!credentials.ok()) return credentials.status();
  peer::PeerUrl address;
  address.scheme = settings.is_tls ? "https" : "http";
  address.authority = address.host = settings.host;
  address.port = settings.is_tls ? 443 : 80;
  const size_t colon = settings.host.rfind(':');
  if (colon != std::string::npos && !settings.host.ends_with(']')) {
    const std::string port = settings.host.substr(colon + 1);
    const auto [end, error] = std::from_chars(port.data(), port.data() + port.size(), address.port);
    if (error != std::errc() || end != port.data() + port.size() || address.port == 0) {
      return Status(Code::kInvalidArgument, "the endpoint of S3 has no possible port");
    }
    address.host.resize(colon);
  }
  if (address.host.starts_with('[') && address.host.ends_with(']'))
    address.host = address.host.substr(1, address.host.size() - 2);
  peer::DialOptions how;
  if (settings.is_tls) {
    net::TlsOptions options;
    options.trusted_ca_file = settings.ca_file;
    Result<std::shared_ptr<net::TlsPolicy>> tls = net::TlsPolicy::open(options);
    if (!tls.ok()) return tls.status();
    how.tls = std::move(*tls);
  }
  auto bucket = std::make_shared<Bucket>(settings, std::move(variable), std::move(how), std::move(address));
  return std::unique_ptr<ObjectStore>(std::make_unique<BucketPlace>(std::move(bucket)));
}

}  // namespace backup
