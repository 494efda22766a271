// Heads are read as Go's net/http reads them: a bare line feed ends a line too, an empty line behind a body is no request, and
// the host in an absolute target counts. Where a message ends is for nobody to argue about: framing stays strict.
#include "http1/parser.h"

#if __has_include(<llhttp.h>)
#include <llhttp.h>
#else
#include <llhttp/llhttp.h>
#endif

#include <absl/strings/ascii.h>

#include <algorithm>

#include "base/bytes.h"
#include "base/text/scheme.h"
#include "base/text/trimmed.h"
#include "base/verify.h"

namespace http1 {
namespace {

constexpr size_t kHeadEndBytes = 4;     // CR LF CR LF
constexpr size_t kBlankBytesMax = 4;    // behind a body; as many as Go passes over
constexpr size_t kIdleHeadBytesMax = 16 << 10;  // an idle connection does not keep a longer one
constexpr const char* kHeaderTooLarge = "header too large";
constexpr int kBadRequest = 400;
constexpr int kPayloadTooLarge = 413;
constexpr int kFieldsTooLarge = 431;
constexpr int kNotImplemented = 501;
constexpr int kVersionNotSupported = 505;

bool equals_ignoring_case(std::string_view a, std::string_view lower_b) {
  return a.size() == lower_b.size() &&
         std::equal(a.begin(), a.end(), lower_b.begin(), [](char x, char y) { return absl::ascii_tolower(x) == y; });
}

// One to nineteen digits and nothing else.
std::optional<uint64_t> parse_length(std::string_view text) {
  constexpr size_t kDigitsMax = 19;  // below 2^64
  if (text.empty() || text.size() > kDigitsMax) return std::nullopt;
  uint64_t value = 0;
  for (char c : text) {
    if (c < '0' || c > '9') return std::nullopt;
    value = value * 10 + static_cast<uint64_t>(c - '0');
  }
  return value;
}

// A chunk's size: one to fifteen hexadecimal digits, then the end or extensions.
std::optional<uint64_t> parse_chunk_size(std::string_view line) {
  constexpr size_t kDigitsMax = 15;
  uint64_t value = 0;
  size_t digits = 0;
  while (digits < line.size() && base::hex_digit(line[digits]) >= 0) {
    if (digits == kDigitsMax) return std::nullopt;
    value = value << 4 | static_cast<uint64_t>(base::hex_digit(line[digits++]));
  }
  if (digits == 0) return std::nullopt;
  const std::string_view rest = line.substr(digits);
  if (!rest.empty() && rest.front() != ';') return std::nullopt;  // Not even the space that some senders put here.
  return value;
}

bool is_token_char(char c) {
  constexpr std::string_view kMarks = "!#$%&'*+-.^_`|~";
  return absl::ascii_isalnum(c) || kMarks.find(c) != kMarks.npos;
}

bool has_control_char(std::string_view s) {
  return std::any_of(s.begin(), s.end(), [](char c) { return (static_cast<uint8_t>(c) < 0x20 && c != '\t') || c == 0x7f; });
}

// "GET http://host/path": the host in the target counts, whatever the field says (RFC 9112 3.2.2).
void take_host_from_target(Head& head) {
  std::string& target = head.target;
  const std::optional<base::SchemeCut> url = base::cut_scheme(target);
  if (target.starts_with('/') || !url || head.method == "CONNECT") return;
  const size_t begin = target.size() - url->rest.size(), end = std::min(target.find_first_of("/?", begin), target.size());
  std::string host = target.substr(begin, end - begin);
  host.erase(0, host.rfind('@') + 1);
  target.erase(0, end);
  if (!target.starts_with('/')) target = "/" + target;
  if (host.empty()) return;
  const auto field = std::ranges::find(head.fields, "host", [](const auto& f) { return std::string_view(f.first); });
  if (field != head.fields.end()) {
    field->second = std::move(host);
  } else {
    head.fields.emplace_back("host", std::move(host));
  }
}

}  // namespace

std::string_view Head::find(std::string_view name) const {
  for (const auto& [field, value] : fields) {
    if (field == name) return value;
  }
  return {};
}

bool Head::has_token(std::string_view name, std::string_view token) const {
  for (const auto& [field, value] : fields) {
    if (field != name) continue;
    for (std::string_view rest = value; !rest.empty();) {
      const size_t comma = std::min(rest.find(','), rest.size());
      if (equals_ignoring_case(base::trimmed(rest.substr(0, comma), " \t"), token)) return true;
      rest.remove_prefix(std::min(comma + 1, rest.size()));
    }
  }
  return false;
}

// Collects what llhttp finds in one head. Bodies never reach llhttp: it is stopped at the end of the fields.
struct Parser::HeadReader {
  explicit HeadReader(Role role) {
    llhttp_settings_init(&settings);
    settings.on_url = [](llhttp_t* p, const char* at, size_t n) { return self(p)->add(self(p)->out->target, at, n); };
    settings.on_status = [](llhttp_t* p, const char* at, size_t n) { return self(p)->add(self(p)->out->reason, at, n); };
    settings.on_header_field = [](llhttp_t* p, const char* at, size_t n) { return self(p)->add_name(at, n); };
    // Counted where a name ends, not where it begins: a bad one is the same fault however its bytes were cut.
    settings.on_header_field_complete = [](llhttp_t* p) {
      self(p)->too_many_fields = self(p)->out->fields.size() > self(p)->fields_max;
      return static_cast<int>(self(p)->too_many_fields ? HPE_USER : HPE_OK);
    };
    settings.on_header_value = [](llhttp_t* p, const char* at, size_t n) { return self(p)->add_value(at, n); };
    settings.on_headers_complete = [](llhttp_t* p) {
      self(p)->complete = true;
      return static_cast<int>(HPE_PAUSED);
    };
    llhttp_init(&parser, role == Role::kServer ? HTTP_REQUEST : HTTP_RESPONSE, &settings);
    parser.data = this;
    // frame_body() judges these fields, whatever their order.
    llhttp_set_lenient_chunked_length(&parser, 1);
    llhttp_set_lenient_transfer_encoding(&parser, 1);
  }

  void begin(Head* head, size_t fields_max_now) {
    llhttp_reset(&parser);
    out = head;
    fields_max = fields_max_now;
    has_method = parser.type != HTTP_REQUEST;
    complete = false;
    in_value = true;  // So that the first name opens a field.
    too_many_fields = false;
  }

  // Go takes any token as a method, and llhttp only those that it knows. So it gets a substitute with the same syntax.
  void give_method() {
    const std::string_view known = out->method == "CONNECT" || out->method == "PRI" ? std::string_view(out->method) : "GET";
    has_method = llhttp_execute(&parser, known.data(), known.size()) == HPE_OK;
    VERIFY(has_method);
  }

  static HeadReader* self(llhttp_t* p) { return static_cast<HeadReader*>(p->data); }

  static int add(std::string& to, const char* at, size_t n) {
    to.append(at, n);
    return 0;
  }
  int add_name(const char* at, size_t n) {
    if (in_value) {
      out->fields.emplace_back();
      in_value = false;
    }
    std::string& name = out->fields.back().first;
    for (size_t i = 0; i < n; ++i) name.push_back(absl::ascii_tolower(at[i]));
    return 0;
  }
  int add_value(const char* at, size_t n) {
    in_value = true;
    return add(out->fields.back().second, at, n);
  }

  llhttp_settings_t settings;
  llhttp_t parser;
  Head* out = nullptr;
  size_t fields_max = 0;
  bool has_method = false;
  bool complete = false;
  bool in_value = true;
  bool too_many_fields = false;
  size_t blanks_left = 0;  // line ends that may stand before the next head
};

Parser::Parser(Role role, Limits limits) : role_(role), limits_(limits), reader_(std::make_unique<HeadReader>(role)) {}

Parser::~Parser() = default;

Event Parser::next(std::string_view* input) {
  for (;;) {
    const State before = state_;
    const size_t size_before = input->size();
    const Event event = step(input);
    if (event != Event::kNeedMore) return event;
    // Nothing told: go on as long as bytes or states move.
    if (state_ == before && input->size() == size_before) return event;
  }
}

Event Parser::step(std::string_view* input) {
  switch (state_) {
    case State::kBetween:
      if (head_bytes_ > kIdleHeadBytesMax) (void)std::exchange(head_, Head());
      for (size_t& left = reader_->blanks_left; left > 0 && !input->empty(); --left) {
        if (input->front() != '\r' && input->front() != '\n') break;
        input->remove_prefix(1);
      }
      if (input->empty()) return Event::kNeedMore;
      head_ = Head();
      head_bytes_ = 0;
      head_end_matched_ = 0;
      body_taken_ = 0;
      reader_->begin(&head_, limits_.fields_max);
      state_ = State::kHead;
      return Event::kNeedMore;
    case State::kHead:
      return read_head(input);
    case State::kStartBody:
      state_ = after_head_;
      return Event::kNeedMore;
    case State::kBodyOfLength:
    case State::kBodyUntilClose:
    case State::kChunkData:
      return read_body(input);
    case State::kChunkSize:
      return read_chunk_size(input);
    case State::kChunkEnd:
      return read_chunk_end(input);
    case State::kTrailers:
      return read_trailers(input);
    case State::kMessageEnd:
      reader_->blanks_left = role_ == Role::kServer && (head_.method == "POST" || body_taken_ > 0) ? kBlankBytesMax : 0;
      state_ = head_.keep_alive ? State::kBetween : State::kClosed;
      return Event::kEnd;
    case State::kClosed:
      input->remove_prefix(input->size());  // After "Connection: close" nothing counts any more.
      return Event::kNeedMore;
    case State::kFailed:
      return Event::kError;
  }
  VERIFY(false);
  return Event::kError;
}

// Gives llhttp the bytes up to the empty line that ends the head. It is told of CR LF where only LF stands.
Event Parser::read_head(std::string_view* input) {
  for (; !reader_->has_method; ++head_bytes_, input->remove_prefix(1)) {
    if (input->empty()) return Event::kNeedMore;
    if (head_bytes_ == limits_.head_bytes_max) return fail(kFieldsTooLarge, kHeaderTooLarge);
    if (input->front() == ' ' && head_bytes_ > 0) {
      reader_->give_method();
      break;
    }
    if (!is_token_char(input->front())) return fail(kBadRequest, "malformed header: invalid method");
    head_.method += input->front();
  }
  // Why a byte cannot be the next one; null: it can. No line continues the one before.
  const auto trouble_with = [this](char c) -> const char* {
    if (head_bytes_ == limits_.head_bytes_max) return kHeaderTooLarge;
    if (head_bytes_ == 0 && (c == '\r' || c == '\n')) return "empty line before the message";
    if (head_end_matched_ == 2 && (c == ' ' || c == '\t')) return "folded header field";
    if (head_end_matched_ % 2 == 1 && c != '\n') return "carriage return within a line of the header";
    return nullptr;
  };
  const char* trouble = nullptr;
  size_t taken = 0, given = 0;
  llhttp_errno_t result = HPE_OK;
  const auto give = [&](size_t end) {
    result = llhttp_execute(&reader_->parser, input->data() + given, end - given);
    given = end;
  };
  for (; taken < input->size() && head_end_matched_ < kHeadEndBytes; ++taken, ++head_bytes_) {
    const char c = (*input)[taken];
    trouble = trouble_with(c);
    if (trouble != nullptr) break;
    const bool ends_line = c == '\r' || c == '\n';
    if (c == '\n' && head_end_matched_ % 2 == 0) {
      give(taken);
      if (result == HPE_OK) result = llhttp_execute(&reader_->parser, "\r", 1);
      ++head_end_matched_;
    }
    head_end_matched_ = ends_line ? head_end_matched_ + 1 : 0;
  }
  const bool ended = head_end_matched_ == kHeadEndBytes;
  if (result == HPE_OK) give(taken);
  input->remove_prefix(taken);
  if (reader_->too_many_fields) return fail(kFieldsTooLarge, "too many header fields");
  if (reader_->complete != ended || (!ended && result != HPE_OK)) return fail_head(result);
  if (trouble != nullptr) return fail(trouble == kHeaderTooLarge ? kFieldsTooLarge : kBadRequest, trouble);
  return ended ? finish_head() : Event::kNeedMore;
}

Event Parser::fail_head(int llhttp_result) {
  if (role_ == Role::kServer && reader_->parser.method == HTTP_PRI) return fail(kBadRequest, "no HTTP/2 on this port");
  const int status = llhttp_result == HPE_INVALID_VERSION ? kVersionNotSupported : kBadRequest;
  const char* reason = llhttp_get_error_reason(&reader_->parser);
  return fail(status, std::string("malformed header: ") + (reason != nullptr ? reason : "unexpected end"));
}

Event Parser::finish_head() {
  const llhttp_t& parsed = reader_->parser;
  if (parsed.http_major != 1 || parsed.http_minor > 1) return fail(kVersionNotSupported, "unsupported HTTP version");
  head_.version_minor = parsed.http_minor;
  head_.status = parsed.status_code;
  for (auto& [name, value] : head_.fields) {
    value = std::string(base::trimmed(value, " \t"));
    if (has_control_char(value)) return fail(kBadRequest, "control character in a header field");
  }
  if (role_ == Role::kServer && head_.version_minor == 1) {
    const auto hosts = std::count_if(head_.fields.begin(), head_.fields.end(), [](const auto& f) { return f.first == "host"; });
    if (hosts == 0) return fail(kBadRequest, "missing required Host header");
    if (hosts > 1) return fail(kBadRequest, "too many Host headers");
  }
  if (role_ == Role::kServer) take_host_from_target(head_);
  head_.keep_alive =
      head_.version_minor == 1 ? !head_.has_token("connection", "close") : head_.has_token("connection", "keep-alive");
  const bool asks_upgrade = head_.has_token("connection", "upgrade") && !head_.find("upgrade").empty();
  head_.upgrade = role_ == Role::kServer ? asks_upgrade : head_.status == 101;
  head_.expect_continue = head_.version_minor == 1 && head_.has_token("expect", "100-continue");
  if (frame_body() == Event::kError) return Event::kError;
  const bool interim = role_ == Role::kClient && head_.status >= 100 && head_.status < 200 && head_.status != 101;
  if (interim) {
    if (++interim_responses_ > kInterimResponsesMax) return fail(kBadRequest, "too many interim responses");
    state_ = State::kBetween;
    return Event::kNeedMore;
  }
  interim_responses_ = 0;
  state_ = State::kStartBody;
  return Event::kHead;
}

// RFC 9112 6.3, with every doubtful case refused.
Event Parser::frame_body() {
  bool has_coding = false;
  for (const auto& [name, value] : head_.fields) {
    if (name == "content-length") {
      const std::optional<uint64_t> length = parse_length(value);
      if (!length) return fail(kBadRequest, "bad Content-Length");
      if (head_.content_length && *head_.content_length != *length) return fail(kBadRequest, "different Content-Lengths");
      head_.content_length = length;
    } else if (name == "transfer-encoding") {
      if (has_coding || !equals_ignoring_case(value, "chunked")) return fail(kNotImplemented, "Unsupported transfer encoding");
      has_coding = true;
    }
  }
  if (has_coding && head_.content_length) return fail(kBadRequest, "both Content-Length and Transfer-Encoding");
  if (has_coding && head_.version_minor == 0) return fail(kBadRequest, "Transfer-Encoding in HTTP/1.0");
  head_.chunked = has_coding;
  body_left_ = head_.content_length.value_or(0);

  const bool answer_without_body =
      role_ == Role::kClient && (answers_head_ || head_.status < 200 || head_.status == 204 || head_.status == 304);
  if (answer_without_body) {
    after_head_ = State::kMessageEnd;
  } else if (has_coding) {
    after_head_ = State::kChunkSize;
  } else if (role_ == Role::kClient && !head_.content_length) {
    head_.keep_alive = false;
    after_head_ = State::kBodyUntilClose;
  } else {
    if (body_left_ > limits_.body_bytes_max) return fail(kPayloadTooLarge, "http: body too large");
    after_head_ = body_left_ > 0 ? State::kBodyOfLength : State::kMessageEnd;
  }
  return Event::kHead;
}

Event Parser::read_body(std::string_view* input) {
  const uint64_t allowed = limits_.body_bytes_max - body_taken_;
  const uint64_t wanted = state_ == State::kBodyUntilClose ? allowed : body_left_;
  const size_t size = static_cast<size_t>(std::min<uint64_t>(wanted, input->size()));
  if (size == 0) return input->empty() ? Event::kNeedMore : fail(kPayloadTooLarge, "http: body too large");
  body_taken_ += size;
  body_ = input->substr(0, size);
  input->remove_prefix(size);
  if (state_ != State::kBodyUntilClose) {
    body_left_ -= size;
    if (body_left_ == 0) state_ = state_ == State::kChunkData ? State::kChunkEnd : State::kMessageEnd;
  }
  return Event::kBody;
}

// True: `line_` holds a line without its CR LF. False: more bytes are needed, or the state is kFailed.
bool Parser::take_line(std::string_view* input, size_t bytes_max, int too_long_status) {
  while (!input->empty()) {
    const char c = input->front();
    input->remove_prefix(1);
    const bool after_cr = !line_.empty() && line_.back() == '\r';
    if (after_cr != (c == '\n')) {
      fail(kBadRequest, "line end other than CR LF in a chunked body");
      return false;
    }
    if (c == '\n') {
      line_.pop_back();
      return true;
    }
    if (line_.size() >= bytes_max) {
      fail(too_long_status, "line too long in a chunked body");
      return false;
    }
    line_.push_back(c);
  }
  return false;
}

Event Parser::read_chunk_size(std::string_view* input) {
  if (!take_line(input, limits_.chunk_line_bytes_max, kBadRequest)) return outcome();
  const std::optional<uint64_t> size = parse_chunk_size(line_);
  const bool clean = !has_control_char(line_);
  line_.clear();
  if (!size || !clean) return fail(kBadRequest, "malformed chunk size");
  if (*size > limits_.body_bytes_max - body_taken_) return fail(kPayloadTooLarge, "http: body too large");
  body_left_ = *size;
  trailer_bytes_ = 0;
  state_ = *size == 0 ? State::kTrailers : State::kChunkData;
  return Event::kNeedMore;
}

Event Parser::read_chunk_end(std::string_view* input) {
  if (!take_line(input, 1, kBadRequest)) return outcome();
  if (!line_.empty()) return fail(kBadRequest, "chunk longer than its size");
  state_ = State::kChunkSize;
  return Event::kNeedMore;
}

// Trailer fields are checked for form and dropped.
Event Parser::read_trailers(std::string_view* input) {
  if (!take_line(input, limits_.head_bytes_max, kFieldsTooLarge)) return outcome();
  const std::string line = std::exchange(line_, std::string());
  if (line.empty()) {
    state_ = State::kMessageEnd;
    return Event::kNeedMore;
  }
  trailer_bytes_ += line.size() + 2;
  if (trailer_bytes_ > limits_.head_bytes_max) return fail(kFieldsTooLarge, "trailers too large");
  const size_t colon = line.find(':');
  const bool named = colon != line.npos && colon > 0 && std::all_of(line.begin(), line.begin() + colon, is_token_char);
  if (!named || has_control_char(line)) return fail(kBadRequest, "malformed trailer");
  return Event::kNeedMore;
}

Event Parser::finish() {
  switch (state_) {
    case State::kBetween:
    case State::kClosed:
      return Event::kNeedMore;
    case State::kBodyUntilClose:
      state_ = State::kClosed;
      return Event::kEnd;
    case State::kStartBody:
    case State::kMessageEnd:
      if (state_ == State::kStartBody && after_head_ != State::kMessageEnd && after_head_ != State::kBodyUntilClose) break;
      state_ = State::kClosed;
      return Event::kEnd;
    case State::kFailed:
      return Event::kError;
    default:
      break;
  }
  return fail(kBadRequest, "unexpected EOF");
}

Event Parser::outcome() const { return state_ == State::kFailed ? Event::kError : Event::kNeedMore; }

Event Parser::fail(int http_status, std::string text) {
  const bool too_much = http_status == kPayloadTooLarge || http_status == kFieldsTooLarge;
  error_ = base::Status(too_much ? base::Code::kResourceExhausted : base::Code::kInvalidArgument, std::move(text));
  error_status_ = http_status;
  state_ = State::kFailed;
  line_.clear();
  return Event::kError;
}

}  // namespace http1
