#include "wire/watch.h"

#include <cstring>

#include "base/varint.h"
#include "base/verify.h"
#include "wire/reader.h"

namespace wire {
namespace {

using base::kVarintBytesMax;
using base::put_varint;
using base::varint_size;

void append_varint_field(uint32_t field, uint64_t value, std::string& out) {
  if (value == 0) return;
  char bytes[2 * kVarintBytesMax];
  char* at = put_varint(put_varint(bytes, varint_tag(field)), value);
  out.append(bytes, static_cast<size_t>(at - bytes));
}

char* write_bytes_field(char* at, uint32_t field, std::string_view value) {
  at = put_varint(put_varint(at, bytes_tag(field)), value.size());
  if (!value.empty()) std::memcpy(at, value.data(), value.size());
  return at + value.size();
}

size_t bytes_field_size(size_t size) { return 1 + varint_size(size) + size; }

// Fields of mvccpb.Event and WatchResponse.
constexpr uint32_t kEventType = 1, kEventPair = 2, kEventPrev = 3, kResponseEvents = 11;
constexpr uint64_t kTypeDelete = 1;
constexpr uint32_t kPairKey = 1, kPairModRevision = 3;  // of mvccpb.KeyValue

// The pair of a deletion: key and mod_revision.
size_t deleted_pair_size(size_t key_bytes, int64_t mod_revision) {
  return bytes_field_size(key_bytes) + 1 + varint_size(static_cast<uint64_t>(mod_revision));
}

}  // namespace

void append_watch_header(const ResponseHeader& header, std::string& out) {
  char tag[2 * kVarintBytesMax];
  char* at = put_varint(put_varint(tag, bytes_tag(1)), encoded_size(header));
  out.append(tag, static_cast<size_t>(at - tag));
  append(header, out);
}

void append_watch_fields(const WatchHead& head, std::string& out) {
  append_varint_field(2, static_cast<uint64_t>(head.watch_id), out);
  append_varint_field(3, head.created, out);
  append_varint_field(4, head.canceled, out);
  append_varint_field(5, static_cast<uint64_t>(head.compact_revision), out);
  if (!head.cancel_reason.empty()) {
    out += static_cast<char>(bytes_tag(6));
    char size[kVarintBytesMax];
    out.append(size, static_cast<size_t>(put_varint(size, head.cancel_reason.size()) - size));
    out += head.cancel_reason;
  }
  append_varint_field(7, head.fragment, out);
}

void append(const WatchHead& head, std::string& out) {
  append_watch_header(head.header, out);
  append_watch_fields(head, out);
}

size_t watch_event_size(bool is_delete, size_t pair_bytes, size_t prev_pair_bytes) {
  return bytes_field_size((is_delete ? 2 : 0) + bytes_field_size(pair_bytes) +
                          (prev_pair_bytes > 0 ? bytes_field_size(prev_pair_bytes) : 0));
}

void append_watch_event(bool is_delete, std::string_view pair, const std::string_view* prev_pair, std::string& out) {
  append_watch_event_with_room(is_delete, pair, prev_pair != nullptr ? prev_pair->size() : 0, out);
  if (prev_pair != nullptr) prev_pair->copy(out.data() + out.size() - prev_pair->size(), prev_pair->size());
}

void append_watch_event_with_room(bool is_delete, std::string_view pair, size_t prev_pair_bytes, std::string& out) {
  const size_t event =
      (is_delete ? 2 : 0) + bytes_field_size(pair.size()) + (prev_pair_bytes > 0 ? bytes_field_size(prev_pair_bytes) : 0);
  const size_t before = out.size();
  out.resize(before + bytes_field_size(event));
  char* at = out.data() + before;
  at = put_varint(put_varint(at, bytes_tag(kResponseEvents)), event);
  if (is_delete) at = put_varint(put_varint(at, varint_tag(kEventType)), kTypeDelete);
  at = write_bytes_field(at, kEventPair, pair);
  if (prev_pair_bytes > 0) at = put_varint(put_varint(at, bytes_tag(kEventPrev)), prev_pair_bytes) + prev_pair_bytes;
  VERIFY(at == out.data() + out.size());
}

size_t deletion_event_size(size_t key_bytes, int64_t mod_revision, size_t prev_pair_bytes) {
  return watch_event_size(true, deleted_pair_size(key_bytes, mod_revision), prev_pair_bytes);
}

void put_deletion_before(char* prev_pair, size_t prev_pair_bytes, std::string_view key, int64_t mod_revision) {
  const size_t pair = deleted_pair_size(key.size(), mod_revision);
  const size_t event = 2 + bytes_field_size(pair) + bytes_field_size(prev_pair_bytes);
  char* at = prev_pair + prev_pair_bytes - bytes_field_size(event);
  at = put_varint(put_varint(at, bytes_tag(kResponseEvents)), event);
  at = put_varint(put_varint(at, varint_tag(kEventType)), kTypeDelete);
  at = put_varint(put_varint(at, bytes_tag(kEventPair)), pair);
  at = write_bytes_field(at, kPairKey, key);
  at = put_varint(put_varint(at, varint_tag(kPairModRevision)), static_cast<uint64_t>(mod_revision));
  at = put_varint(put_varint(at, bytes_tag(kEventPrev)), prev_pair_bytes);
  VERIFY(at == prev_pair);
}

std::string_view first_watch_event(std::string_view events) {
  VERIFY(!events.empty());
  const char* at = events.data() + 1;
  const char* const end = events.data() + events.size();
  uint64_t size;
  VERIFY(base::take_varint(&at, end, &size) && size <= static_cast<size_t>(end - at));
  return {events.data(), static_cast<size_t>(at - events.data()) + size};
}

}  // namespace wire
