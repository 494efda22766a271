#include "client/transfer/records.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/json/document.h"
#include "base/json/writer.h"
#include "base/text/take.h"
#include "base/text/trimmed.h"
#include "base/text/utf16.h"
#include "base/text/utf8.h"
#include "wire/json_scanner.h"

namespace client {

using base::Code;
using base::Result;
using base::Status;

namespace {

using Record = nlohmann::json;

constexpr size_t kLineSourceReadBytes = 1 << 20;
constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";

Status invalid_record(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }

// Drops what no check reads, because the tree of a long line can take a hundred times its bytes.
bool is_needed(int depth, Record::parse_event_t event, Record& parsed) {
  constexpr std::string_view kFields[] = {"key",         "key_base64",      "value",        "value_base64",
                                          "lease",       "create_revision", "mod_revision", "createRevision",
                                          "modRevision", "version",         "kvs",          "flags"};
  if (depth == 0) return event != Record::parse_event_t::array_start;
  if (depth > 1) return false;
  if (event != Record::parse_event_t::key) return true;
  return std::ranges::find(kFields, parsed.get_ref<const std::string&>()) != std::end(kFields);
}

// The scanner rejects a long line that is nested too deeply at once. The parser would need ten bytes for each bracket.
Record parse_line(std::string_view line) {
  std::string_view rest = line;
  base::take_prefix(rest, kByteOrderMark);
  if (rest.size() > wire::kJsonDepthMax && wire::JsonScanner().scan(&rest) == wire::JsonScanner::Got::kError) return nullptr;
  return base::parse_json(line, is_needed);
}

// Reads `name` as text or `name`_base64 as bytes. Exactly one of them must be present.
Status read_bytes_field(const Record& record, const std::string& name, std::string& out) {
  const auto text = record.find(name), encoded = record.find(name + "_base64");
  if ((text == record.end()) == (encoded == record.end())) {
    return invalid_record("it needs \"" + name + "\" or \"" + name + "_base64\"" + (text == record.end() ? "" : ", not both"));
  }
  const auto& value = text == record.end() ? *encoded : *text;
  if (!value.is_string()) return invalid_record("\"" + name + "\" must be a string");
  out = value.get<std::string>();
  if (text != record.end()) return Status();
  std::optional<std::string> bytes = base::base64_decode(out);
  if (!bytes) return invalid_record("\"" + name + "_base64\" is not base64");
  out = std::move(*bytes);
  return Status();
}

// The bytes of a field that holds canonical base64; a missing or null field holds none.
std::optional<std::string> decode_field(const Record& record, const char* name) {
  const auto field = record.find(name);
  if (field == record.end() || field->is_null()) return std::string();
  if (!field->is_string()) return std::nullopt;
  const std::string text = field->get<std::string>();
  std::optional<std::string> bytes = base::base64_decode(text);
  return bytes && base::base64_encode(*bytes) == text ? bytes : std::nullopt;
}

// Whether key and value can be base64 and stand beside a field of etcd's JSON, in either spelling.
bool looks_encoded(const Record& record, std::string_view line) {
  constexpr const char* kFields[] = {"create_revision", "mod_revision", "version", "createRevision", "modRevision"};
  if (std::ranges::none_of(kFields, [&record](const char* name) { return record.contains(name); })) return false;
  // Lists of our REST API have the same fields with plain text, but the value comes before the revisions.
  const size_t revisions = line.find("\"create_revision\":");
  const bool is_rest_entry = record.contains("create_revision") && record.contains("mod_revision") &&
                             record.contains("version") && record["version"].is_number() && line.find("\"value\":") < revisions;
  if (is_rest_entry || record.contains("value_base64")) return false;
  return record.contains("key") && decode_field(record, "key") && decode_field(record, "value");
}

Result<mvccpb::KeyValue> parse_encoded(const Record& record) {
  std::optional<std::string> key = decode_field(record, "key"), value = decode_field(record, "value");
  if (!key || !value) return invalid_record(std::string(key ? "\"value\"" : "\"key\"") + " is not base64");
  if (record.contains("value_base64")) return invalid_record("it has \"value_base64\", so its other fields are not base64");
  if (key->empty()) return invalid_record("its key is empty");
  mvccpb::KeyValue pair;
  pair.set_key(std::move(*key));
  pair.set_value(std::move(*value));
  // jq rounds 64-bit ids, so only the presence of a lease is kept.
  const auto lease = record.find("lease");
  if (lease != record.end() && !lease->is_null() && *lease != 0 && *lease != "0") pair.set_lease(1);
  return pair;
}

}  // namespace

void append_record(std::string& out, const mvccpb::KeyValue& pair) {
  base::JsonWriter json(base::kTerminalJson, std::move(out));
  json.begin_object().bytes_field("key", pair.key()).bytes_field("value", pair.value());
  if (pair.lease() != 0) json.field("lease", base::hex(static_cast<uint64_t>(pair.lease())));
  out = json.end_object().take() + "\n";
}

std::optional<RecordEncoding> parse_record_encoding(std::string_view name) {
  if (name.empty()) return RecordEncoding::kUnknown;
  if (name == "text") return RecordEncoding::kText;
  if (name == "base64") return RecordEncoding::kBase64;
  return std::nullopt;
}

Result<mvccpb::KeyValue> parse_record(std::string_view line, RecordEncoding encoding) {
  const Record record = parse_line(line);
  if (!record.is_object()) {
    if (base::is_utf16(line)) return invalid_record("it is UTF-16 and must be UTF-8");
    const std::string_view text = base::trimmed(line);
    if (text == "{" || text == "[") return invalid_record("each record must be one line of JSON, as `jq -c` prints it");
    return invalid_record(base::valid_utf8(line) ? "it is not a JSON object" : "it is not UTF-8");
  }
  if (record.contains("kvs")) {
    return invalid_record(
        "it is a whole response of `etcdctl get -w json`: pipe it through `jq -c '.kvs[]'` and use --encoding=base64");
  }
  if (encoding == RecordEncoding::kUnknown && record.contains("flags") && decode_field(record, "value")) {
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
  if (Status status = read_bytes_field(record, "key", *pair.mutable_key()); !status.ok()) return status;
  if (Status status = read_bytes_field(record, "value", *pair.mutable_value()); !status.ok()) return status;
  if (pair.key().empty()) return invalid_record("its key is empty");
  if (const auto lease = record.find("lease"); lease != record.end()) {
    const std::optional<uint64_t> id = lease->is_string() ? base::parse_hex(lease->get<std::string>()) : std::nullopt;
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
