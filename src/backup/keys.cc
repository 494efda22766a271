#include "backup/keys.h"

#include "base/bytes.h"
#include "base/key_file.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "datadir/sha256.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr size_t kKeyBytes = 32;

std::string decode_hex(std::string_view digits) {
  std::string bytes;
  for (size_t i = 0; i + 1 < digits.size(); i += 2) {
    const std::optional<uint64_t> byte = base::parse_hex(digits.substr(i, 2));
    if (!byte) return {};
    bytes += static_cast<char>(*byte);
  }
  return bytes;
}

}  // namespace

Result<Keys> Keys::parse(std::string_view text) {
  const Result<std::string> decoded = base::decode_key_text(text, "it");
  if (!decoded.ok()) return decoded.status();
  Keys keys;
  size_t line_number = 0;
  for (const std::string& raw : base::split(*decoded, '\n')) {
    ++line_number;
    const std::string_view line = base::trimmed(raw);
    if (line.empty() || line[0] == '#') continue;
    Key key;
    if (line.size() == 2 * kKeyBytes) key.bytes = decode_hex(line);
    if (key.bytes.size() != kKeyBytes) {
      return Status(Code::kInvalidArgument, "line " + std::to_string(line_number) + " is not a key of 64 hexadecimal digits");
    }
    datadir::Sha256 digest;
    digest.add("etcd backup key");
    digest.add(key.bytes);
    key.id = base::load_be32(digest.finish().data()) | 1;  // never 0
    keys.keys_.push_back(std::move(key));
  }
  if (keys.keys_.empty()) return Status(Code::kInvalidArgument, "it contains no key");
  return keys;
}

Result<Keys> Keys::read(const std::string& path) {
  if (path.empty()) return Keys();
  const Result<std::string> text = base::read_key_bytes(path);
  if (!text.ok()) return text.status();
  Result<Keys> keys = parse(*text);
  if (!keys.ok()) return Status(keys.status().code(), "key file " + path + ": " + std::string(keys.status().text()));
  return keys;
}

const Key* Keys::find(uint32_t id) const {
  for (const Key& key : keys_) {
    if (key.id == id) return &key;
  }
  return nullptr;
}

}  // namespace backup
