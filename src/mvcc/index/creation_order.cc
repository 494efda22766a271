#include "mvcc/index/creation_order.h"

namespace mvcc {
namespace {

KeyIndex::Cursor first_live(const KeyIndex& index, std::string_view key) {
  KeyIndex::Cursor cursor = index.lower_bound(key);
  if (cursor.valid() && !cursor.record().live()) cursor.next_live();
  return cursor;
}

}  // namespace

const KeyRecord* first_created(const KeyIndex& index, std::string_view prefix) {
  const KeyRecord* first = nullptr;
  for (KeyIndex::Cursor at = first_live(index, prefix); at.valid(); at.next_live()) {
    const KeyRecord& record = at.record();
    if (!record.key().starts_with(prefix)) break;
    if (first == nullptr || record.created < first->created) first = &record;
  }
  return first;
}

const KeyRecord* QueuePosition::step(const KeyIndex& index, size_t keys_max) {
  KeyIndex::Cursor at = first_live(index, next_);
  for (size_t keys = 0; at.valid() && at.record().key().starts_with(prefix_); at.next_live(), ++keys) {
    const KeyRecord& record = at.record();
    if (record.created >= created_ && keys < keys_max) continue;
    next_ = record.key();
    return record.created < created_ ? &record : nullptr;
  }
  at_front_ = true;
  return nullptr;
}

}  // namespace mvcc
