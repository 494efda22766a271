#include "storage/leveldb/leveldb_records.h"

#include <optional>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/varint.h"

namespace storage {
namespace {

constexpr size_t kHeaderBytes = 7;  // u32 masked crc of type and data, u16 length, u8 type
constexpr uint64_t kSearchChecksumBytesMax = 1ULL << 30;

enum FragmentType : uint8_t { kFull = 1, kFirst = 2, kMiddle = 3, kLast = 4 };

struct Fragment {
  FragmentType type;
  std::string_view data;
  size_t end;
};

// The valid fragment at `at`, if there is one.
std::optional<Fragment> fragment_at(std::string_view file, size_t at) {
  const size_t block_left = kRecordBlockBytes - at % kRecordBlockBytes;
  if (at + kHeaderBytes > file.size() || block_left < kHeaderBytes) return std::nullopt;
  const char* header = file.data() + at;
  const size_t length = static_cast<unsigned char>(header[4]) | static_cast<size_t>(static_cast<unsigned char>(header[5])) << 8;
  const auto type = static_cast<uint8_t>(header[6]);
  if (type < kFull || type > kLast || kHeaderBytes + length > block_left || at + kHeaderBytes + length > file.size()) return {};
  if (unmasked_crc(base::load_le32(header)) != base::crc32c(file.substr(at + 6, 1 + length))) return std::nullopt;
  return Fragment{static_cast<FragmentType>(type), file.substr(at + kHeaderBytes, length), at + kHeaderBytes + length};
}

// Skips the padding of up to 6 bytes at the end of a block.
size_t skip_trailer(size_t at) {
  const size_t block_left = kRecordBlockBytes - at % kRecordBlockBytes;
  return block_left < kHeaderBytes ? at + block_left : at;
}

class EditReader {
 public:
  explicit EditReader(std::string_view in) : in_(in) {}

  bool apply(Manifest& manifest) {
    while (!in_.empty()) {
      uint64_t number = 0;
      Manifest::Table table;
      switch (take_varint()) {
        case 1:
          manifest.order = take_bytes();
          break;
        case 2:
          manifest.log_number = take_varint();
          break;
        case 3:
          take_varint();
          break;  // next file number
        case 4:
          manifest.last_sequence = take_varint();
          break;
        case 5:
          take_varint(), take_bytes();
          break;  // compaction pointer: level, key
        case 6:
          take_varint();  // level
          number = take_varint();
          if (ok_) manifest.tables.erase(number);
          break;
        case 7:
          table.level = take_varint();
          number = take_varint();
          table.bytes = take_varint();
          table.first = take_key();
          table.last = take_key();
          if (ok_) manifest.tables[number] = std::move(table);
          break;
        case 9:
          manifest.previous_log_number = take_varint();
          break;
        default:
          ok_ = false;
      }
      if (!ok_) return false;
    }
    return true;
  }

 private:
  uint64_t take_varint() {
    uint64_t v;
    if (base::take_strict_varint(&in_, &v)) return v;
    in_ = {};
    ok_ = false;
    return 0;
  }
  std::string_view take_bytes() {
    const uint64_t n = take_varint();
    if (n > in_.size()) {
      ok_ = false;
      in_ = {};
      return {};
    }
    const std::string_view bytes = in_.substr(0, n);
    in_.remove_prefix(n);
    return bytes;
  }
  std::string_view take_key() {
    const std::string_view key = take_bytes();
    ok_ = ok_ && key.size() >= kKeyTailBytes;
    return ok_ ? key.substr(0, key.size() - kKeyTailBytes) : std::string_view();
  }

  std::string_view in_;
  bool ok_ = true;
};

}  // namespace

bool RecordReader::next() {
  start_ = skip_trailer(at_);
  joined_.clear();
  for (size_t at = start_;;) {
    at = skip_trailer(at);
    if (at >= file_.size()) {
      // Padding at the end is normal. Only an unfinished record or a partial header is a break.
      broken_ = at != start_;
      return false;
    }
    const std::optional<Fragment> fragment = fragment_at(file_, at);
    const bool is_first = at == start_;
    const bool fits = fragment.has_value() && is_first == (fragment->type == kFull || fragment->type == kFirst);
    if (!fits) {
      broken_ = true;
      return false;
    }
    joined_.append(fragment->data);
    at = fragment->end;
    if (fragment->type == kFull || fragment->type == kLast) {
      at_ = at;
      return true;
    }
  }
}

bool RecordReader::has_later_record(const std::function<bool(std::string_view)>& plausible) const {
  uint64_t checksum_bytes_left = kSearchChecksumBytesMax;
  for (size_t at = start_ + 1; at + kHeaderBytes <= file_.size();) {
    const std::optional<Fragment> fragment = fragment_at(file_, at);
    if (fragment.has_value()) {
      // A first fragment at the end of a block may be too short for `plausible` to judge.
      const bool is_start = fragment->type == kFull || fragment->type == kFirst;
      const bool is_stub = fragment->data.size() < kBatchHeaderBytes && fragment->end % kRecordBlockBytes == 0;
      if (is_start && (is_stub || plausible(fragment->data))) return true;
      at = skip_trailer(fragment->end);
      continue;
    }
    // Bound the checksum work: crafted bytes could look like headers of long fragments everywhere.
    const auto type = static_cast<uint8_t>(file_[at + 6]);
    if (type >= kFull && type <= kLast) {
      const uint64_t cost = static_cast<unsigned char>(file_[at + 5]) << 8;
      if (cost > checksum_bytes_left) return false;
      checksum_bytes_left -= cost;
    }
    ++at;
  }
  return false;
}

bool Manifest::apply(std::string_view edit) { return EditReader(edit).apply(*this); }

std::string leveldb_file_name(uint64_t number, std::string_view suffix) {
  std::string digits = std::to_string(number);
  return std::string(digits.size() < 6 ? 6 - digits.size() : 0, '0') + digits + std::string(suffix);
}

}  // namespace storage
