// The rows of bucket `stamps`. A row for each revision would cost a fifth of a put, so 64 revisions share one. Pure.
//
//   'k' | u64be revision / 64      the stamps of those revisions, ascending
//   'k' | 0xff                     the tail: varint latest time | varint n | n clock conflicts | varint row number | stamps
//
//   stamp      u8 revision % 64, 0x40: has a time, 0x80: new author | time | author
//   time       zigzag varint of the milliseconds after the row's previous time, or after 1970
//   author     new: u8 kind | varint length | name        otherwise: u8 position among the row's new authors
//   conflict   varint earlier time | varint later time | varint revision
//
// Reading stops at the first malformed byte, because no result of a request depends on these rows.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "wire/stamp.h"

namespace mvcc {

inline constexpr int64_t kStampsPerRow = 64;
inline constexpr size_t kAuthorBytesMax = 1024;  // a longer name is not kept
inline constexpr std::string_view kStampTailKey = "k\xff";

std::string stamp_row_key(int64_t number);
// -1: the key of the tail, or of no row of stamps.
int64_t stamp_row_number(std::string_view key);

struct PlacedStamp {
  int64_t offset = 0;  // revision % kStampsPerRow
  wire::Stamp stamp;
};
// The authors point into `row`.
std::vector<PlacedStamp> parse_stamp_row(std::string_view row);

class StampRowBuilder {
 public:
  StampRowBuilder() = default;
  // With those stamps of `row` whose offsets are bits of `kept`.
  StampRowBuilder(std::string_view row, uint64_t kept);

  // REQUIRES: the offsets ascend.
  void add(int64_t offset, const wire::Stamp& stamp);
  void clear();
  const std::string& bytes() const { return bytes_; }

 private:
  struct Author {
    wire::AuthorKind kind;
    size_t at, size;  // of its name in bytes_
  };

  std::string bytes_;
  std::vector<Author> authors_;
  int64_t last_ms_ = 0;
};

// The write of `revision` has the time `earlier_ms`, although one before it has `later_ms`.
struct ClockConflict {
  int64_t earlier_ms = 0, later_ms = 0, revision = 0;
};

// What changes with every write.
struct StampTail {
  int64_t latest_ms = 0;  // since the last conflict
  std::vector<ClockConflict> conflicts;
  int64_t number = 0;  // of the newest row, which is here until a revision of a later one is stamped
  StampRowBuilder row;

  static StampTail parse(std::string_view bytes);
  std::string encode() const;
};

}  // namespace mvcc
