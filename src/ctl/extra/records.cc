#include "ctl/extra/records.h"

#include <nlohmann/json.hpp>

#include "base/bytes.h"
#include "cli/line_reader.h"
#include "ctl/extra/readable.h"

namespace ctl {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr size_t kChunkBytes = 1 << 20;

Status wrong(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }

// The text of `name` or the bytes of `name`_base64, of which there must be one.
Status take_bytes(const nlohmann::json& record, const std::string& name, std::string& out) {
  const auto text = record.find(name), coded = record.find(name + "_base64");
  if ((text == record.end()) == (coded == record.end())) {
    return wrong("it needs \"" + name + "\" or \"" + name + "_base64\"" + (text == record.end() ? "" : ", not both"));
  }
  const auto& value = text == record.end() ? *coded : *text;
  if (!value.is_string()) return wrong("\"" + name + "\" must be a text");
  out = value.get<std::string>();
  if (text != record.end()) return Status();
  std::optional<std::string> bytes = base::base64_decode(out);
  if (!bytes) return wrong("\"" + name + "_base64\" is not base64");
  out = std::move(*bytes);
  return Status();
}

}  // namespace

void append_record(std::string& out, const mvccpb::KeyValue& pair) {
  out += '{';
  append_json_bytes(out, "key", pair.key());
  out += ',';
  append_json_bytes(out, "value", pair.value());
  if (pair.lease() != 0) out += ",\"lease\":\"" + base::hex(static_cast<uint64_t>(pair.lease())) + "\"";
  out += "}\n";
}

Result<mvccpb::KeyValue> parse_record(std::string_view line) {
  const nlohmann::json record = nlohmann::json::parse(line, nullptr, false);
  if (!record.is_object()) {
    if (cli::is_utf16(line)) return wrong("it is UTF-16 and must be UTF-8");
    return wrong(is_text(line) ? "it is no JSON object" : "it is no UTF-8");
  }
  mvccpb::KeyValue pair;
  if (Status status = take_bytes(record, "key", *pair.mutable_key()); !status.ok()) return status;
  if (Status status = take_bytes(record, "value", *pair.mutable_value()); !status.ok()) return status;
  if (pair.key().empty()) return wrong("its key is empty");
  if (const auto lease = record.find("lease"); lease != record.end()) {
    const std::optional<uint64_t> id = lease->is_string() ? base::parse_hex(lease->get<std::string>()) : std::nullopt;
    if (!id) return wrong("\"lease\" must be an id in hexadecimal");
    pair.set_lease(static_cast<int64_t>(*id));
  }
  return pair;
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
    buffer_.resize(searched + kChunkBytes);
    in_.read(buffer_.data() + searched, kChunkBytes);
    buffer_.resize(searched + static_cast<size_t>(in_.gcount()));
    ended_ = !in_.good();
  }
}

}  // namespace ctl
