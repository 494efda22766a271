// Key-value pairs as JSON lines, for export and import: {"key":"a","value":"b"}. Bytes that are not valid UTF-8 are in
// "key_base64" or "value_base64" instead. "lease" is present if the key had one. Pure.
#pragma once

#include <cstdint>
#include <istream>
#include <optional>
#include <string>
#include <string_view>

#include "base/json/writer.h"
#include "base/status.h"
#include "rpc.pb.h"

namespace client {

// Leaves the object open.
void begin_record(base::JsonWriter& json, const mvccpb::KeyValue& pair);
// Appends the record and a newline.
void append_record(std::string& out, const mvccpb::KeyValue& pair);

// How "key" and "value" are encoded. etcd's own JSON (etcdctl get -w json, the gateway) has base64 in those two fields.
enum class RecordEncoding {
  kUnknown,  // text, but a record that looks like etcd's JSON is refused
  kText,
  kBase64,  // a missing "value" is an empty one, and "lease" is a decimal number, as in etcd's JSON
};
// "text", "base64", or "" for kUnknown.
std::optional<RecordEncoding> parse_record_encoding(std::string_view name);
// Ignores other fields. Errors say what is wrong with the line.
base::Result<mvccpb::KeyValue> parse_record(std::string_view line, RecordEncoding encoding = RecordEncoding::kUnknown);

// --- the rules of an import ---

// Such a line is skipped. It may have a byte order mark.
bool is_blank_line(std::string_view line);
// `error`, with the number of the line before its text.
base::Status error_at_line(uint64_t number, const base::Status& error);

// A key that had a lease would never expire, so it is left out unless `with_leased`.
enum class ImportChoice { kImport, kOutsidePrefix, kLeased };
ImportChoice choose_for_import(const mvccpb::KeyValue& pair, std::string_view prefix, bool with_leased);
// Whether the put of `pair` can be skipped. It would also detach a lease, which would otherwise delete the key.
bool is_imported_already(const mvccpb::KeyValue& pair, const mvccpb::KeyValue& stored);

// The lines of a stream, none longer than kLineBytesMax.
class LineSource {
 public:
  static constexpr size_t kLineBytesMax = 64 << 20;

  explicit LineSource(std::istream& in) : in_(in) {}
  // The next line without its newline, valid until the next call. False at the end of the input. Errors: kResourceExhausted.
  base::Result<bool> next(std::string_view& line);

 private:
  std::istream& in_;
  std::string buffer_;
  size_t at_ = 0;
  bool ended_ = false;
};

}  // namespace client
