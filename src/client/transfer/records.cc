#include "client/transfer/records.h"

#include <algorithm>
#include <charconv>

#include "base/bytes.h"
#include "base/json/writer.h"
#include "base/text/take.h"
#include "base/text/trimmed.h"
#include "base/text/utf16.h"
#include "base/text/utf8.h"
#include "wire/json_scanner.h"
#include "wire/json_tokens.h"

namespace client {

using base::Code;
using base::Result;
using base::Status;

namespace {

using Kind = wire::JsonToken::Kind;

constexpr size_t kLineSourceReadBytes = 1 << 20;
constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";

Status invalid_record(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }

struct Field {
  Kind kind = Kind::kNull;
  std::string text;  // of a string or a number
};

// The fields of a line that an import reads or checks.
struct Record {
  std::optional<Field> key, key_base64, value, value_base64, lease;
  std::optional<Field> create_revision, mod_revision, version, camel_case_revision;  // of etcd's JSON
  std::optional<Field> kvs, flags;

  // Null for another name.
  std::optional<Field>* find(std::string_view name) {
    static constexpr std::pair<std::string_view, std::optional<Field> Record::*> kFields[] = {
        {"key", &Record::key},
        {"value", &Record::value},
        {"key_base64", &Record::key_base64},
        {"value_base64", &Record::value_base64},
        {"lease", &Record::lease},
        {"create_revision", &Record::create_revision},
        {"mod_revision", &Record::mod_revision},
        {"version", &Record::version},
        {"createRevision", &Record::camel_case_revision},
        {"modRevision", &Record::camel_case_revision},
        {"kvs", &Record::kvs},
        {"flags", &Record::flags}};
    const auto* const found = std::ranges::find(kFields, name, [](const auto& field) { return field.first; });
    return found == std::end(kFields) ? nullptr : &(this->*found->second);
  }
};

// False if the line is not one JSON object. Of two fields with one name, the last counts.
bool parse_line(std::string_view line, Record& record) {
  base::take_prefix(line, kByteOrderMark);
  std::string_view rest = line;
  if (wire::JsonScanner().scan(&rest) != wire::JsonScanner::Got::kDocument || !base::trimmed(rest, " \t\r\n").empty()) {
    return false;
  }
  wire::JsonTokens tokens(line);
  wire::JsonToken token;
  if (!tokens.read(&token) || token.kind != Kind::kObject) return false;
  while (tokens.peek() != '}') {
    if (!tokens.read(&token)) return false;
    std::optional<Field>* const field = record.find(token.text);
    if (!tokens.read_value(&token)) return false;
    if (field != nullptr) *field = Field{token.kind, std::string(token.kind == Kind::kString ? token.text : token.raw)};
  }
  return true;
}

// Takes the field `name` as text, or `name`_base64 as bytes. Exactly one of them must be present.
Status take_bytes_field(std::optional<Field>& text, const std::optional<Field>& encoded, const std::string& name,
                        std::string& out) {
  if (text.has_value() == encoded.has_value()) {
    return invalid_record("it needs \"" + name + "\" or \"" + name + "_base64\"" + (text ? ", not both" : ""));
  }
  if ((text ? text : encoded)->kind != Kind::kString) return invalid_record("\"" + name + "\" must be a string");
  std::optional<std::string> bytes = text ? std::move(text->text) : base::base64_decode(encoded->text);
  if (!bytes) return invalid_record("\"" + name + "_base64\" is not base64");
  out = std::move(*bytes);
  return Status();
}

// The bytes of a field that holds canonical base64; a missing or null field holds none.
std::optional<std::string> decode_field(const std::optional<Field>& field) {
  if (!field || field->kind == Kind::kNull) return std::string();
  if (field->kind != Kind::kString) return std::nullopt;
  std::optional<std::string> bytes = base::base64_decode(field->text);
  if (bytes && base::base64_encode(*bytes) != field->text) bytes.reset();
  return bytes;
}

// Whether key and value can be base64 and stand beside a field of etcd's JSON, in either spelling.
bool looks_encoded(const Record& record, std::string_view line) {
  if (!record.create_revision && !record.mod_revision && !record.version && !record.camel_case_revision) return false;
  // Lists of our REST API have the same fields with plain text, but the value comes before the revisions.
  const size_t revisions = line.find("\"create_revision\":");
  const bool is_rest_entry = record.create_revision && record.mod_revision && record.version &&
                             record.version->kind == Kind::kNumber && line.find("\"value\":") < revisions;
  if (is_rest_entry || record.value_base64) return false;
  return record.key && decode_field(record.key) && decode_field(record.value);
}

// Whether a lease of etcd's JSON stands for none.
bool is_no_lease(const Field& lease) {
  if (lease.kind != Kind::kNumber) return lease.kind == Kind::kNull || lease.text == "0";
  double id = 1;
  (void)std::from_chars(lease.text.data(), lease.text.data() + lease.text.size(), id);
  return id == 0;
}

Result<mvccpb::KeyValue> parse_encoded(const Record& record) {
  std::optional<std::string> key = decode_field(record.key), value = decode_field(record.value);
  if (!key || !value) return invalid_record(std::string(key ? "\"value\"" : "\"key\"") + " is not base64");
  if (record.value_base64) return invalid_record("it has \"value_base64\", so its other fields are not base64");
  if (key->empty()) return invalid_record("its key is empty");
  mvccpb::KeyValue pair;
  pair.set_key(std::move(*key));
  pair.set_value(std::move(*value));
  // jq rounds 64-bit ids, so only the presence of a lease is kept.
  if (record.lease && !is_no_lease(*record.lease)) pair.set_lease(1);
  return pair;
}

}  // namespace

void begin_record(base::JsonWriter& json, const mvccpb::KeyValue& pair) {
  json.begin_object().bytes_field("key", pair.key()).bytes_field("value", pair.value());
  if (pair.lease() != 0) json.field("lease", base::hex(static_cast<uint64_t>(pair.lease())));
}

void append_record(std::string& out, const mvccpb::KeyValue& pair) {
  base::JsonWriter json(base::kTerminalJson, std::move(out));
  begin_record(json, pair);
  out = json.end_object().take() + "\n";
}

std::optional<RecordEncoding> parse_record_encoding(std::string_view name) {
  if (name.empty()) return RecordEncoding::kUnknown;
  if (name == "text") return RecordEncoding::kText;
  if (name == "base64") return RecordEncoding::kBase64;
  return std::nullopt;
}

Result<mvccpb::KeyValue> parse_record(std::string_view line, RecordEncoding encoding) {
  Record record;
  if (!parse_line(line, record)) {
    if (base::is_utf16(line)) return invalid_record("it is UTF-16 and must be UTF-8");
    const std::string_view text = base::trimmed(line);
    if (text == "{" || text == "[") return invalid_record("each record must be one line of JSON, as `jq -c` prints it");
    return invalid_record(base::valid_utf8(line) ? "it is not a JSON object" : "it is not UTF-8");
  }
  if (record.kvs) {
    return invalid_record(
        "it is a whole response of `etcdctl get -w json`: pipe it through `jq -c '.kvs[]'` and use --encoding=base64");
  }
  if (encoding == RecordEncoding::kUnknown && record.flags && decode_field(record.value)) {
    return invalid_record(
        "the value looks like base64, as `consul kv export` prints it: rename it to \"value_base64\", or use "
        "--encoding=text to store it as it is");
  }
  if (encoding == RecordEncoding::kBase64) return parse_encoded(record);
  if (encoding == RecordEncoding::kUnknown && looks_encoded(record, line)) {
    return invalid_record(
        "key and value look like base64, as `etcdctl get -w json` prints them: use --encoding=base64 to decode them, "
        "or --encoding=text to store them as they are");
  }
  mvccpb::KeyValue pair;
  Status status = take_bytes_field(record.key, record.key_base64, "key", *pair.mutable_key());
  if (status.ok()) status = take_bytes_field(record.value, record.value_base64, "value", *pair.mutable_value());
  if (!status.ok()) return status;
  if (pair.key().empty()) return invalid_record("its key is empty");
  if (record.lease) {
    const std::optional<uint64_t> id = record.lease->kind == Kind::kString ? base::parse_hex(record.lease->text) : std::nullopt;
    if (!id) return invalid_record("\"lease\" must be an id in hexadecimal");
    pair.set_lease(static_cast<int64_t>(*id));
  }
  return pair;
}

bool is_blank_line(std::string_view line) {
  base::take_prefix(line, kByteOrderMark);
  return line.find_first_not_of(" \t\r") == std::string_view::npos;
}

Status error_at_line(uint64_t number, const Status& error) {
  return Status(error.code(), "line " + std::to_string(number) + ": " + std::string(error.text()));
}

ImportChoice choose_for_import(const mvccpb::KeyValue& pair, std::string_view prefix, bool with_leased) {
  if (!pair.key().starts_with(prefix)) return ImportChoice::kOutsidePrefix;
  return pair.lease() != 0 && !with_leased ? ImportChoice::kLeased : ImportChoice::kImport;
}

bool is_imported_already(const mvccpb::KeyValue& pair, const mvccpb::KeyValue& stored) {
  return stored.value() == pair.value() && stored.lease() == 0;
}

Result<bool> LineSource::next(std::string_view& line) {
  size_t searched = at_;
  for (;;) {
    const size_t end = buffer_.find('\n', searched);
    if (end != std::string::npos || (ended_ && at_ < buffer_.size())) {
      line = std::string_view(buffer_).substr(at_, end == std::string::npos ? end : end - at_);
      at_ = end == std::string::npos ? buffer_.size() : end + 1;
      return true;
    }
    if (ended_) return false;
    buffer_.erase(0, at_);
    at_ = 0;
    searched = buffer_.size();
    if (searched > kLineBytesMax) return Status(Code::kResourceExhausted, "the line is too long");
    buffer_.resize(searched + kLineSourceReadBytes);
    in_.read(buffer_.data() + searched, kLineSourceReadBytes);
    buffer_.resize(searched + static_cast<size_t>(in_.gcount()));
    ended_ = !in_.good();
  }
}

}  // namespace client
