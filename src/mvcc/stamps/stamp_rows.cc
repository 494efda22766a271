#include "mvcc/stamps/stamp_rows.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/varint.h"
#include "storage/keyspace.h"
#include "wire/reader.h"

namespace mvcc {
namespace {

static_assert(kStampTailKey.front() == static_cast<char>(storage::Bucket::kStamps));

constexpr uint64_t kOffsetBits = kStampsPerRow - 1, kHasTime = 0x40, kIsNewAuthor = 0x80;

// Unsigned, so that the difference of any two times wraps instead of overflowing.
uint64_t zigzag(uint64_t difference) { return difference << 1U ^ (0 - (difference >> 63U)); }
uint64_t unzigzag(uint64_t bits) { return bits >> 1U ^ (0 - (bits & 1U)); }

}  // namespace

std::string stamp_row_key(int64_t number) {
  std::string key(1, static_cast<char>(storage::Bucket::kStamps));
  base::append_be64(key, static_cast<uint64_t>(number));
  return key;
}

int64_t stamp_row_number(std::string_view key) {
  if (key.size() != 1 + sizeof(uint64_t) || key.front() != static_cast<char>(storage::Bucket::kStamps)) return -1;
  const uint64_t number = base::load_be64(key.data() + 1);
  return number < INT64_MAX / kStampsPerRow ? static_cast<int64_t>(number) : -1;
}

std::vector<PlacedStamp> parse_stamp_row(std::string_view row) {
  std::vector<PlacedStamp> stamps;
  std::vector<wire::Stamp> authors;
  uint64_t time = 0;
  while (!row.empty()) {
    const auto head = static_cast<uint8_t>(row.front());
    wire::Reader in(row.substr(1), 0);
    if ((head & kHasTime) != 0) time += unzigzag(in.take_varint());
    uint64_t author = in.take_varint();  // A kind and a position are below 128.
    if ((head & kIsNewAuthor) != 0) {
      authors.push_back({0, static_cast<wire::AuthorKind>(author), in.take_bytes()});
      author = authors.size() - 1;
    }
    const auto offset = static_cast<int64_t>(head & kOffsetBits);
    if (!in.ok() || author >= authors.size() || (!stamps.empty() && offset <= stamps.back().offset)) break;
    stamps.push_back({offset, authors[author]});
    if ((head & kHasTime) != 0) stamps.back().stamp.unix_ms = static_cast<int64_t>(time);
    row.remove_prefix(row.size() - in.left());
  }
  return stamps;
}

StampRowBuilder::StampRowBuilder(std::string_view row, uint64_t kept) {
  for (const auto& [offset, stamp] : parse_stamp_row(row)) {
    if ((kept >> static_cast<uint64_t>(offset) & 1U) != 0) add(offset, stamp);
  }
}

void StampRowBuilder::add(int64_t offset, const wire::Stamp& stamp) {
  const auto known = std::ranges::find_if(authors_, [&](const Author& author) {
    return author.kind == stamp.kind && std::string_view(bytes_).substr(author.at, author.size) == stamp.author;
  });
  const bool is_new = known == authors_.end();
  bytes_ +=
      static_cast<char>(static_cast<uint64_t>(offset) | (stamp.unix_ms != 0 ? kHasTime : 0) | (is_new ? kIsNewAuthor : 0));
  if (stamp.unix_ms != 0) {
    base::append_varint(bytes_, zigzag(static_cast<uint64_t>(stamp.unix_ms) - static_cast<uint64_t>(last_ms_)));
    last_ms_ = stamp.unix_ms;
  }
  if (!is_new) {
    bytes_ += static_cast<char>(known - authors_.begin());
    return;
  }
  base::append_varint(bytes_, static_cast<uint64_t>(stamp.kind));
  base::append_varint(bytes_, stamp.author.size());
  authors_.push_back({stamp.kind, bytes_.size(), stamp.author.size()});
  bytes_ += stamp.author;
}

void StampRowBuilder::clear() {
  bytes_.clear();
  authors_.clear();
  last_ms_ = 0;
}

StampTail StampTail::parse(std::string_view bytes) {
  wire::Reader in(bytes, 0);
  StampTail tail;
  tail.latest_ms = in.take_int64();
  for (uint64_t left = in.take_varint(); left > 0 && in.ok(); --left) {
    tail.conflicts.push_back({in.take_int64(), in.take_int64(), in.take_int64()});
  }
  tail.number = in.take_int64();
  if (!in.ok() || tail.latest_ms < 0 || stamp_row_number(stamp_row_key(tail.number)) < 0) return {};
  tail.row = StampRowBuilder(bytes.substr(bytes.size() - in.left()), UINT64_MAX);
  return tail;
}

std::string StampTail::encode() const {
  std::string bytes;
  const auto append = [&bytes](auto... numbers) { (base::append_varint(bytes, static_cast<uint64_t>(numbers)), ...); };
  append(latest_ms, conflicts.size());
  for (const ClockConflict& conflict : conflicts) append(conflict.earlier_ms, conflict.later_ms, conflict.revision);
  append(number);
  return bytes + row.bytes();
}

}  // namespace mvcc
