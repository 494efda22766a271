#include "mvcc/index/key_record.h"

#include <algorithm>
#include <cstring>
#include <new>
#include <utility>

#include "base/verify.h"

namespace mvcc {

Version make_version(Revision revision, size_t size, bool tombstone, bool has_lease) {
  VERIFY(revision.sub <= kSubMax);
  Version version;
  version.main = revision.main;
  version.sub = static_cast<uint32_t>(revision.sub) & uint32_t{kSubMax};
  version.tombstone = tombstone;
  version.has_lease = has_lease;
  version.size = static_cast<uint32_t>(size);
  return version;
}

KeyRecord* KeyRecord::make(std::string_view key) {
  VERIFY(key.size() <= UINT32_MAX);
  auto* record = new (::operator new(sizeof(KeyRecord) + key.size())) KeyRecord();
  record->key_bytes = static_cast<uint32_t>(key.size());
  if (!key.empty()) std::memcpy(reinterpret_cast<char*>(record + 1), key.data(), key.size());
  return record;
}

void KeyRecord::free(KeyRecord* record) {
  record->~KeyRecord();
  ::operator delete(record);
}

KeyRecord::History* KeyRecord::History::make(History* old, uint32_t room) {
  void* bytes = ::operator new(sizeof(History) + room * sizeof(Version));
  auto* history = new (bytes) History{0, room, nullptr};
  if (old != nullptr) {
    history->size = old->size;
    history->closed = std::exchange(old->closed, nullptr);
    std::copy(old->begin(), old->begin() + old->size, history->begin());
    free(old);
  }
  return history;
}

void KeyRecord::History::free(History* history) {
  if (history == nullptr) return;
  delete history->closed;
  ::operator delete(history);
}

void KeyRecord::push_newest() {
  if (history == nullptr) {
    history = History::make(nullptr, 1);
  } else if (history->size == history->room) {
    history = History::make(history, 2 * history->room);
  }
  history->begin()[history->size++] = newest;
}

void KeyRecord::close_generation() {
  if (history->closed == nullptr) history->closed = new std::vector<Generation>();
  history->closed->push_back({created, key_version, history->size});
}

void KeyRecord::put(const Version& v) {
  VERIFY(!v.tombstone && v.revision() > newest.revision());
  if (empty()) {
    created = v.main;
    key_version = 1;
  } else {
    push_newest();
    if (newest.tombstone) {
      close_generation();
      created = v.main;
      key_version = 1;
    } else {
      ++key_version;
    }
  }
  newest = v;
}

void KeyRecord::bury(const Version& tombstone) {
  VERIFY(live() && tombstone.tombstone && tombstone.revision() > newest.revision());
  push_newest();
  newest = tombstone;
  lease = 0;
}

void KeyRecord::restore(const Version& v, int64_t create_revision, int64_t put_version) {
  VERIFY(empty());
  newest = v;
  created = create_revision;
  key_version = put_version;
}

bool KeyRecord::is_followed_by(const Version& v, int64_t create_revision, int64_t put_version) const {
  if (v.revision() <= newest.revision()) return false;
  if (v.tombstone) return live();
  return live() ? create_revision == created && put_version == key_version + 1 : put_version == 1;
}

const Version& KeyRecord::version(size_t position) const {
  return history != nullptr && position < history->size ? history->begin()[position] : newest;
}

std::optional<Located> KeyRecord::find(int64_t at) const { return find_before({at, kSubMax + 1}); }

std::optional<Located> KeyRecord::find_before(Revision next) const {
  if (newest.revision() < next) {
    if (newest.tombstone || empty()) return std::nullopt;
    return Located{newest, created, key_version};
  }
  if (history == nullptr) return std::nullopt;
  const Version* const versions = std::as_const(*history).begin();
  const Version* const above =
      std::partition_point(versions, versions + history->size, [next](const Version& v) { return v.revision() < next; });
  if (above == versions) return std::nullopt;
  const size_t position = static_cast<size_t>(above - versions) - 1;
  if (versions[position].tombstone) return std::nullopt;
  return locate(position);
}

Located KeyRecord::locate(size_t position) const {
  const Version& v = version(position);
  if (v.tombstone) return Located{v, 0, 0};
  if (history == nullptr) return Located{v, created, key_version};
  const std::span<const Generation> closed = history->generations();
  const auto g = std::partition_point(closed.begin(), closed.end(), [&](const Generation& c) { return c.end <= position; });
  // Counted from the last put of the generation: after a compaction its beginning is gone.
  if (g != closed.end()) return Located{v, g->created, g->key_version - static_cast<int64_t>(g->end - 2 - position)};
  const size_t puts_after = history->size - position - (newest.tombstone ? 1 : 0);
  return Located{v, created, key_version - static_cast<int64_t>(puts_after)};
}

KeyRecord::Cut KeyRecord::cut(int64_t at) const {
  const size_t count = versions();
  size_t begin = 0;
  if (history != nullptr) {
    for (const Generation& g : history->generations()) {
      if (history->begin()[g.end - 1].main >= at) return cut_generation(begin, g.end, at);
      begin = g.end;
    }
  }
  if (newest.tombstone && newest.main < at) return {count, std::nullopt};
  return cut_generation(begin, count, at);
}

// In the oldest generation that stays, the newest version at or below `at` stays, and all behind it.
KeyRecord::Cut KeyRecord::cut_generation(size_t begin, size_t end, int64_t at) const {
  size_t low = begin, high = end;
  while (low < high) {
    const size_t middle = low + (high - low) / 2;
    if (version(middle).main <= at) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  if (low == begin) return {begin, std::nullopt};
  return {low - 1, low - 1};
}

void KeyRecord::drop_oldest(size_t count) {
  if (count == 0) return;
  VERIFY(history != nullptr && count <= history->size);
  if (count == history->size) {
    History::free(std::exchange(history, nullptr));
    return;
  }
  std::copy(history->begin() + count, history->begin() + history->size, history->begin());
  history->size -= static_cast<uint32_t>(count);
  if (history->room > 2 * history->size) history = History::make(history, history->size);
  if (history->closed == nullptr) return;
  std::vector<Generation>& closed = *history->closed;
  std::erase_if(closed, [count](const Generation& g) { return g.end <= count; });
  for (Generation& g : closed) g.end -= static_cast<uint32_t>(count);
  if (closed.empty()) delete std::exchange(history->closed, nullptr);
}

}  // namespace mvcc
