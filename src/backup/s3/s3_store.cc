#include "backup/s3/s3_store.h"

#include <absl/strings/numbers.h>
#include <absl/strings/str_split.h>
#include <openssl/evp.h>

#include <algorithm>
#include <pugixml.hpp>
#include <sstream>

#include "backup/s3/s3_client.h"
#include "base/bytes.h"
#include "base/log.h"
#include "datadir/sha256.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr size_t kFirstReadBytes = 256u << 10;  // covers most log chunks, and is cheap when only a header is needed
constexpr size_t kPartsMax = 10000;
constexpr int kListPagesMax = 100'000;
constexpr int64_t kAbandonedUploadAgeS = 24 * 3600;

// Buckets with Object Lock require this header. It is left out where OpenSSL forbids MD5.
Pairs content_md5(std::string_view bytes) {
  std::string digest(EVP_MAX_MD_SIZE, '\0');
  unsigned size = 0;
  if (EVP_Digest(bytes.data(), bytes.size(), reinterpret_cast<unsigned char*>(digest.data()), &size, EVP_md5(), nullptr) != 1) {
    return {};
  }
  digest.resize(size);
  return {{"content-md5", base::base64_encode(digest)}};
}

// The root element of `body` if the document is well formed and its root is called `name`; else an empty node.
pugi::xml_node parse_result(pugi::xml_document& xml, const std::string& body, const char* name) {
  if (!xml.load_buffer(body.data(), body.size(), pugi::parse_default | pugi::parse_ws_pcdata_single)) return {};
  return xml.child(name);
}

// --- the bucket ---

// What the store, its sources and its sinks share.
class S3Bucket {
 public:
  S3Bucket(const S3Settings& settings, const Variable& variable, const BucketBuffers& buffers)
      : client_(settings, variable), buffers_(buffers) {}

  S3Client& client() { return client_; }
  size_t part_bytes() const { return buffers_.part_bytes; }
  size_t read_bytes() const { return std::min(buffers_.read_bytes, kS3BodyBytesMax); }
  const std::string& prefix() const { return client_.settings().prefix; }
  bool enforces_conditions() const { return conditions_ == Conditions::kEnforced; }

  S3Call put_call(const std::string& key, std::string_view bytes) const {
    S3Call call{"PUT", key, {}, bytes, content_md5(bytes)};
    for (const auto& header : client_.settings().encryption_headers) call.headers.push_back(header);
    return call;
  }

  // All objects whose keys start with `start`, under their full keys.
  Result<std::vector<StoredFile>> list(const std::string& start) {
    std::vector<StoredFile> objects;
    S3Call call;
    std::string token;
    for (int page = 0; page < kListPagesMax; ++page) {
      call.query = {{"list-type", "2"}, {"prefix", start}};
      if (!token.empty()) call.query.emplace_back("continuation-token", token);
      const Result<S3Response> response = client_.require(call);
      if (!response.ok()) return response.status();
      pugi::xml_document xml;
      const pugi::xml_node result = parse_result(xml, response->http.body, "ListBucketResult");
      if (result.empty()) break;
      for (const pugi::xml_node object : result.children("Contents")) {
        StoredFile file{object.child_value("Key"), object.child("Size").text().as_ullong(), object.child_value("ETag")};
        if (file.name.starts_with(start)) objects.push_back(std::move(file));
      }
      if (!result.child("IsTruncated").text().as_bool()) return objects;
      const std::string next = result.child_value("NextContinuationToken");
      if (next.empty() || next == token) break;
      token = next;
    }
    return not_s3_error(call);
  }

  // S3 answers 403 instead of 404 for a missing object unless the caller may list the whole bucket. A listing settles it.
  bool listing_lacks(const std::string& key) {
    Result<std::vector<StoredFile>> objects = list(key);
    if (objects.status().code() == Code::kPermissionDenied) objects = list(prefix());  // the policy may name only this one
    return objects.ok() && std::ranges::none_of(*objects, [&](const StoredFile& file) { return file.name == key; });
  }

  // kAlreadyExists if there is an object with this key.
  Status check_absent(const std::string& key) {
    const S3Call call{"GET", key, {}, {}, {{"range", "bytes=0-0"}}};  // a response to HEAD would not explain an error
    const Result<S3Response> response = client_.send(call);
    if (!response.ok()) return response.status();
    const int status = response->http.status;
    if (response->has_object() || status == 416) {
      return Status(Code::kAlreadyExists, "PUT " + key + ": the object already exists");
    }
    if (status == 404 || (status == 403 && (enforces_conditions() || listing_lacks(key)))) return {};
    return response->ok() ? not_s3_error(call) : s3_error(call, *response);
  }

  // Sends a request that creates an object, with the condition that its key is new if the service accepts that condition.
  // Unless the service is known to enforce it, the key is looked up first.
  Result<S3Response> create_object(const S3Call& call) {
    if (Status absent = enforces_conditions() ? Status() : check_absent(call.key); !absent.ok()) return absent;
    if (conditions_ == Conditions::kRejected) return client_.send(call);
    Result<S3Response> response = client_.send(conditional(call));
    if (!response.ok() || !is_unimplemented(*response)) return response;
    response = client_.send(call);
    if (response.ok() && response->ok()) report_unsupported(Conditions::kRejected);
    return response;
  }

  // Finds out whether the service enforces the condition, by repeating a PUT that has just succeeded. A service that ignores
  // the condition stores the same bytes again, so the test needs neither an object of its own nor the right to delete.
  void probe_conditions(const S3Call& succeeded) {
    if (conditions_ != Conditions::kUnknown) return;
    const Result<S3Response> response = client_.send(conditional(succeeded));
    if (!response.ok()) return;
    if (response->http.status == 412) conditions_ = Conditions::kEnforced;
    if (response->ok()) report_unsupported(Conditions::kIgnored);
  }

 private:
  enum class Conditions { kUnknown, kEnforced, kIgnored, kRejected };

  static S3Call conditional(S3Call call) {
    call.headers.emplace_back("if-none-match", "*");
    return call;
  }

  static bool is_unimplemented(const S3Response& response) {
    return response.http.status == 501 || response.error_code == "NotImplemented";
  }

  void report_unsupported(Conditions found) {
    conditions_ = found;
    base::log::warn(
        "the S3 service does not enforce If-None-Match; simultaneous writers can overwrite each other's backup files",
        {{"bucket", client_.settings().bucket}, {"header", found == Conditions::kIgnored ? "ignored" : "rejected"}});
  }

  S3Client client_;
  const BucketBuffers buffers_;
  Conditions conditions_ = Conditions::kUnknown;
};

// --- reading ---

// A service may answer a range with a shorter one, or with the whole object (RFC 9110, 14.2 and 15.3.7). Alibaba's OSS does the
// latter if the range ends beyond the object, so only the first request, which learns the size, may ask for too much.
class ObjectSource final : public Source {
 public:
  ObjectSource(std::shared_ptr<S3Bucket> bucket, std::string key) : bucket_(std::move(bucket)), key_(std::move(key)) {}

  // Appends the next bytes of the object to the buffer.
  Status fill() {
    if (stream_ != nullptr && read_stream().ok()) return {};  // A stream that broke after some progress is requested again.
    const uint64_t wanted = std::min<uint64_t>(offset_ == 0 ? kFirstReadBytes : bucket_->read_bytes(), size_ - offset_);
    S3Call call{"GET", key_};
    call.headers = {{"range", "bytes=" + std::to_string(offset_) + "-" + std::to_string(offset_ + wanted - 1)}};
    const Result<S3Response> response = bucket_->client().send(call);
    if (!response.ok()) return response.status();
    const peer::Answer& http = response->http;
    if (http.status == 416) {
      size_ = offset_;
      return {};
    }
    if (http.status == 403 && bucket_->listing_lacks(key_)) return Status(Code::kNotFound, "GET " + key_ + ": no such object");
    if (!response->ok()) return s3_error(call, *response);
    if (!response->has_object()) return not_s3_error(call);
    if (http.status == 206) return take_range(http, wanted) ? Status() : not_s3_error(call);
    position_ = 0;
    stream_ = response->stream;
    if (stream_ != nullptr) return read_stream();
    take(http.body);
    size_ = offset_;
    return {};
  }

  Result<std::string> read(size_t n) override {
    while (buffer_.size() - consumed_ < n && offset_ < size_) {
      buffer_.erase(0, std::exchange(consumed_, 0));
      if (Status filled = fill(); !filled.ok()) return filled;
    }
    std::string bytes = buffer_.substr(consumed_, n);
    consumed_ += bytes.size();
    return bytes;
  }

 private:
  static constexpr uint64_t kUnknownSize = UINT64_MAX;

  // Takes the next bytes of a response, except those that an earlier one had. REQUIRES: position_ <= offset_.
  void take(std::string_view bytes) {
    buffer_ += bytes.substr(static_cast<size_t>(std::min<uint64_t>(offset_ - position_, bytes.size())));
    position_ += bytes.size();
    offset_ = std::max(offset_, position_);
  }

  // False if the response lacks the next byte.
  bool take_range(const peer::Answer& http, uint64_t wanted) {
    // "bytes FIRST-LAST/SIZE", where SIZE may be "*"
    std::vector<std::string> words = absl::StrSplit(std::string(http.find("content-range")), absl::ByAnyChar(" -/"));
    words.resize(4);
    if (!absl::SimpleAtoi(words[1], &position_)) position_ = offset_;
    if (uint64_t size = 0; absl::SimpleAtoi(words[3], &size)) size_ = size;
    if (size_ == kUnknownSize && http.body.size() < wanted) size_ = position_ + http.body.size();
    if (position_ > offset_) return false;
    const uint64_t before = offset_;
    take(http.body);
    return offset_ > before || offset_ >= size_;
  }

  Status read_stream() {
    for (const uint64_t before = offset_; offset_ == before && offset_ < size_;) {
      const Result<std::string> bytes = stream_->read(kFirstReadBytes);
      if (!bytes.ok()) {
        stream_.reset();
        return bytes.status().with_context("GET " + key_);
      }
      take(*bytes);
      if (bytes->empty()) size_ = offset_;
    }
    return {};
  }

  const std::shared_ptr<S3Bucket> bucket_;
  const std::string key_;
  std::shared_ptr<Source> stream_;  // the rest of a response with the whole object
  uint64_t size_ = kUnknownSize;
  uint64_t offset_ = 0;    // in the object: the end of buffer_
  uint64_t position_ = 0;  // in the object: the next byte of the response
  std::string buffer_;
  size_t consumed_ = 0;  // of buffer_
};

// --- writing ---

class ObjectSink final : public Sink {
 public:
  ObjectSink(std::shared_ptr<S3Bucket> bucket, std::string key) : bucket_(std::move(bucket)), key_(std::move(key)) {}
  // NOLINTNEXTLINE(bugprone-exception-escape): an exception from a library is fatal here, as everywhere in the program.
  ~ObjectSink() override {
    if (finished_ || upload_id_.empty()) return;
    const Result<S3Response> response = bucket_->client().require({"DELETE", key_, {{"uploadId", upload_id_}}});
    const Code code = response.status().code();
    if (response.ok() || code == Code::kNotFound || code == Code::kAborted) return;  // it is gone
    base::log::warn("cannot abort the multipart upload of a backup file", {{"error", response.status()}});
  }
  ObjectSink(const ObjectSink&) = delete;
  ObjectSink& operator=(const ObjectSink&) = delete;

  void expect(uint64_t bytes) override {
    constexpr uint64_t kMebibyte = 1u << 20;
    const uint64_t part_mebibytes = bytes / kPartsMax / kMebibyte + 1;
    part_bytes_ = std::max(part_bytes_, static_cast<size_t>(part_mebibytes * kMebibyte));
    buffer_.reserve(part_bytes_);
  }

  Status append(std::string_view bytes) override {
    while (failure_.ok() && !bytes.empty()) {
      const std::string_view taken = bytes.substr(0, part_bytes_ - buffer_.size());
      buffer_ += taken;
      bytes.remove_prefix(taken.size());
      if (buffer_.size() == part_bytes_) failure_ = upload_part();
    }
    return failure_;
  }

  Status finish() override {
    if (failure_.ok()) failure_ = upload_id_.empty() ? put_object() : complete_upload();
    finished_ = failure_.ok();
    return failure_;
  }

 private:
  Status put_object() {
    const S3Call call = bucket_->put_call(key_, buffer_);
    const Result<S3Response> response = bucket_->create_object(call);
    if (!response.ok()) return response.status();
    if (!response->ok()) {
      uploaded_.add(buffer_);
      return check_earlier_attempt(call, *response);
    }
    if (response->http.find("etag").empty()) return not_s3_error(call);
    bucket_->probe_conditions(call);
    return {};
  }

  Status start_upload() {
    if (Status absent = bucket_->check_absent(key_); !absent.ok()) return absent;  // saves a useless upload
    const S3Call call{"POST", key_, {{"uploads", ""}}, {}, bucket_->client().settings().encryption_headers};
    const Result<S3Response> response = bucket_->client().require(call);
    if (!response.ok()) return response.status();
    pugi::xml_document xml;
    upload_id_ = parse_result(xml, response->http.body, "InitiateMultipartUploadResult").child_value("UploadId");
    return upload_id_.empty() ? not_s3_error(call) : Status();
  }

  Status upload_part() {
    if (Status started = upload_id_.empty() ? start_upload() : Status(); !started.ok()) return started;
    if (etags_.size() == kPartsMax) return Status(Code::kResourceExhausted, "PUT " + key_ + ": more parts than S3 allows");
    const std::string number = std::to_string(etags_.size() + 1);
    const S3Call call{"PUT", key_, {{"partNumber", number}, {"uploadId", upload_id_}}, buffer_, content_md5(buffer_)};
    const Result<S3Response> response = bucket_->client().require(call);
    if (!response.ok()) return response.status();
    if (response->http.find("etag").empty()) return not_s3_error(call);
    etags_.emplace_back(response->http.find("etag"));
    uploaded_.add(buffer_);
    buffer_.clear();
    return {};
  }

  std::string list_of_parts() const {
    pugi::xml_document xml;
    pugi::xml_node root = xml.append_child("CompleteMultipartUpload");
    for (size_t i = 0; i < etags_.size(); ++i) {
      pugi::xml_node part = root.append_child("Part");
      part.append_child("PartNumber").text().set(std::to_string(i + 1).c_str());
      part.append_child("ETag").text().set(etags_[i].c_str());
    }
    std::ostringstream text;
    xml.save(text, "", pugi::format_raw | pugi::format_no_declaration);
    return text.str();
  }

  Status complete_upload() {
    if (Status uploaded = buffer_.empty() ? Status() : upload_part(); !uploaded.ok()) return uploaded;
    const std::string body = list_of_parts();
    const S3Call call{"POST", key_, {{"uploadId", upload_id_}}, body, {{"content-type", "application/xml"}}};
    const Result<S3Response> response = bucket_->create_object(call);
    if (!response.ok()) return response.status();
    if (!response->ok()) return check_earlier_attempt(call, *response);
    pugi::xml_document xml;
    return parse_result(xml, response->http.body, "CompleteMultipartUploadResult").empty() ? not_s3_error(call) : Status();
  }

  // When the response to a successful attempt is lost, the retry finds the key taken (412) or the upload gone (404). The write
  // then counts only if the object holds our bytes. ETags cannot show that: they are not digests in encrypted buckets.
  Status check_earlier_attempt(const S3Call& call, const S3Response& rejection) {
    const int status = rejection.http.status;
    if (!rejection.retried || (status != 412 && status != 404)) return s3_error(call, rejection);
    ObjectSource object(bucket_, key_);
    datadir::Sha256 stored;
    for (;;) {
      const Result<std::string> bytes = object.read(bucket_->read_bytes());
      if (bytes.status().code() == Code::kNotFound)
        return Status(Code::kAborted, std::string(s3_error(call, rejection).text()));
      if (!bytes.ok()) return bytes.status();
      if (bytes->empty()) break;
      stored.add(*bytes);
    }
    return stored.finish() == uploaded_.finish() ? Status() : s3_error(call, rejection);
  }

  const std::shared_ptr<S3Bucket> bucket_;
  const std::string key_;
  size_t part_bytes_ = bucket_->part_bytes();  // Cloudflare R2 wants all parts but the last to have the same size
  std::string buffer_;                         // at most one part
  std::string upload_id_;
  std::vector<std::string> etags_;  // of the uploaded parts
  datadir::Sha256 uploaded_;
  Status failure_;  // the first one; a file with a missing part must never be completed
  bool finished_ = false;
};

// --- the store ---

class S3Store final : public ObjectStore {
 public:
  explicit S3Store(std::shared_ptr<S3Bucket> bucket) : bucket_(std::move(bucket)) {}

  Result<std::vector<StoredFile>> list() override {
    Result<std::vector<StoredFile>> files = bucket_->list(bucket_->prefix());
    if (!files.ok()) return files;
    for (StoredFile& file : *files) file.name.erase(0, bucket_->prefix().size());
    std::ranges::sort(*files, {}, &StoredFile::name);
    return files;
  }

  Result<std::unique_ptr<Source>> open(const std::string& name) override {
    auto source = std::make_unique<ObjectSource>(bucket_, bucket_->prefix() + name);
    if (Status filled = source->fill(); !filled.ok()) return filled;
    return std::unique_ptr<Source>(std::move(source));
  }

  Result<std::unique_ptr<Sink>> create(const std::string& name, bool) override {
    return std::unique_ptr<Sink>(std::make_unique<ObjectSink>(bucket_, bucket_->prefix() + name));
  }

  Status replace(const std::string& name, std::string_view bytes) override {
    const S3Call call = bucket_->put_call(bucket_->prefix() + name, bytes);
    const Result<S3Response> response = bucket_->client().require(call);
    if (!response.ok()) return response.status();
    return response->http.find("etag").empty() ? not_s3_error(call) : Status();
  }

  Status remove(const std::string& name) override {
    return bucket_->client().require({"DELETE", bucket_->prefix() + name}).status();
  }

  // Best effort, on the first page of uploads: a service may not implement or permit these requests.
  Status remove_unfinished() override {
    if (std::exchange(removed_unfinished_, true)) return {};
    S3Client& client = bucket_->client();
    const Result<S3Response> response = client.require({"GET", "", {{"prefix", bucket_->prefix()}, {"uploads", ""}}});
    if (!response.ok()) return {};
    pugi::xml_document xml;
    const pugi::xml_node result = parse_result(xml, response->http.body, "ListMultipartUploadsResult");
    for (const pugi::xml_node upload : result.children("Upload")) {
      const std::string key = upload.child_value("Key"), id = upload.child_value("UploadId");
      const std::optional<int64_t> started_s = parse_aws_time(upload.child_value("Initiated"));
      const bool abandoned = started_s && *started_s < client.now_s() - kAbandonedUploadAgeS;
      if (abandoned && !id.empty() && key.starts_with(bucket_->prefix()))
        (void)client.send({"DELETE", key, {{"uploadId", id}}});
    }
    return {};
  }

  void abort() override { bucket_->client().abort(); }

 private:
  const std::shared_ptr<S3Bucket> bucket_;
  bool removed_unfinished_ = false;
};

}  // namespace

Result<std::unique_ptr<ObjectStore>> open_bucket(const S3Settings& settings, const Variable& variable,
                                                 const BucketBuffers& buffers) {
  auto bucket = std::make_shared<S3Bucket>(settings, variable, buffers);
  if (Status usable = bucket->client().check(); !usable.ok()) return usable;
  return std::unique_ptr<ObjectStore>(std::make_unique<S3Store>(std::move(bucket)));
}

}  // namespace backup
