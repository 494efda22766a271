// Heads are read as Go's net/http reads them: a bare line feed ends a line too, an empty line behind a body is no request, and
// the host in an absolute target counts. Where a message ends is for nobody to argue about: framing stays strict.
#include "http1/parser.h"

#include <absl/strings/ascii.h>

#include <algorithm>

#include "base/bytes.h"
#include "base/text/scheme.h"
#include "base/text/trimmed.h"
#include "base/verify.h"
#include "http1/token.h"

namespace http1 {
namespace {

constexpr size_t kBlankBytesMax = 4;    // behind a body; as many as Go passes over
constexpr size_t kIdleHeadBytesMax = 16 << 10;  // an idle connection does not keep a longer one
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

bool is_control_char(char c) { return (static_cast<uint8_t>(c) < 0x20 && c != '\t') || c == 0x7f; }
bool has_control_char(std::string_view s) { return std::any_of(s.begin(), s.end(), is_control_char); }

// Removes the text up to the first space from `line`, with that space, and returns it.
std::string_view take_word(std::string_view* line) {
  const std::string_view word = line->substr(0, line->find(' '));
  line->remove_prefix(std::min(word.size() + 1, line->size()));
  return word;
}

// The four forms of RFC 9112 3.2: a path, a URL, a host for CONNECT, and an asterisk.
bool is_request_target(std::string_view method, std::string_view target) {
  if (target.empty() || target.find('\t') != target.npos) return false;
  if (target.starts_with('/') || target == "*") return true;
  if (method != "CONNECT") {
    const std::optional<base::SchemeCut> url = base::cut_scheme(target);
    if (!url || !absl::ascii_isalpha(target.front()) || !is_word_with("+-.", url->scheme)) return false;
    target = url->rest;
  }
  const std::string_view authority = target.substr(0, target.find_first_of("/?"));
  return authority.empty() || is_word_with("-._~%!$&'()*+,;=:@[]", authority);  // RFC 3986 3.2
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

Parser::Parser(Role role, Limits limits) : role_(role), limits_(limits) {}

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
      if (head_bytes_ > kIdleHeadBytesMax) {
        (void)std::exchange(head_, Head());
        line_.shrink_to_fit();
      }
      for (; blanks_left_ > 0 && !input->empty(); --blanks_left_) {
        if (input->front() != '\r' && input->front() != '\n') break;
        input->remove_prefix(1);
      }
      if (input->empty()) return Event::kNeedMore;
      head_ = Head();
      head_bytes_ = 0;
      body_taken_ = 0;
      state_ = State::kStartLine;
      return Event::kNeedMore;
    case State::kStartLine:
    case State::kFields:
      return read_head_line(input);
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
      blanks_left_ = role_ == Role::kServer && (head_.method == "POST" || body_taken_ > 0) ? kBlankBytesMax : 0;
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

// A control character is refused before its line ends, because a peer that speaks TLS may never send a line feed.
Event Parser::read_head_line(std::string_view* input) {
  for (;;) {
    if (input->empty()) return Event::kNeedMore;
    if (head_bytes_++ == limits_.head_bytes_max) return fail(kFieldsTooLarge, "header too large");
    const char c = input->front();
    input->remove_prefix(1);
    if (c == '\n') break;
    if (line_.ends_with('\r')) return fail(kBadRequest, "carriage return within a line of the header");
    if (c != '\r' && is_control_char(c)) return fail(kBadRequest, "malformed header: control character");
    line_.push_back(c);
  }
  if (line_.ends_with('\r')) line_.pop_back();
  const Event event = parse_head_line(line_);
  line_.clear();
  return event;
}

Event Parser::parse_head_line(std::string_view line) {
  if (state_ == State::kFields) return line.empty() ? finish_head() : parse_field(line);
  if (line.empty()) return fail(kBadRequest, "empty line before the message");
  state_ = State::kFields;
  return role_ == Role::kServer ? parse_request_line(line) : parse_status_line(line);
}

// "GET /path HTTP/1.1"
Event Parser::parse_request_line(std::string_view line) {
  if (line == "PRI * HTTP/2.0") return fail(kBadRequest, "no HTTP/2 on this port");
  head_.method = take_word(&line);
  head_.target = take_word(&line);
  if (!is_token(head_.method)) return fail(kBadRequest, "malformed header: invalid method");
  if (!is_request_target(head_.method, head_.target)) return fail(kBadRequest, "malformed header: invalid URL");
  return parse_version(line);
}

// "HTTP/1.1 200 OK"; the phrase is optional.
Event Parser::parse_status_line(std::string_view line) {
  if (parse_version(take_word(&line)) == Event::kError) return Event::kError;
  line = base::trimmed(line, " ");
  const std::string_view code = take_word(&line);
  const std::optional<uint64_t> status = parse_length(code);
  if (!status || code.size() != 3) return fail(kBadRequest, "malformed header: invalid status code");
  head_.status = static_cast<int>(*status);
  head_.reason = line;
  return Event::kNeedMore;
}

Event Parser::parse_version(std::string_view text) {
  const bool is_version = text.size() == 8 && text.starts_with("HTTP/") && absl::ascii_isdigit(text[5]) && text[6] == '.' &&
                          absl::ascii_isdigit(text[7]);
  if (!is_version) return fail(kBadRequest, "malformed header: invalid HTTP version");
  if (text != "HTTP/1.0" && text != "HTTP/1.1") return fail(kVersionNotSupported, "unsupported HTTP version");
  head_.version_minor = text.back() - '0';
  return Event::kNeedMore;
}

// "Name: value"
Event Parser::parse_field(std::string_view line) {
  if (line.front() == ' ' || line.front() == '\t') return fail(kBadRequest, "folded header field");
  const size_t colon = line.find(':');
  if (colon == line.npos || !is_token(line.substr(0, colon))) return fail(kBadRequest, "malformed header: invalid field name");
  if (head_.fields.size() == limits_.fields_max) return fail(kFieldsTooLarge, "too many header fields");
  head_.fields.emplace_back(line.substr(0, colon), base::trimmed(line.substr(colon + 1), " \t"));
  absl::AsciiStrToLower(&head_.fields.back().first);
  return Event::kNeedMore;
}

Event Parser::finish_head() {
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
      if (value != head_.find(name)) return fail(kBadRequest, "different Content-Lengths");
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
  const bool named = colon != line.npos && is_token(line.substr(0, colon));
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
