// One key and its versions. A generation is a run of versions that starts with a put and ends with a tombstone, if it has
// ended. Most keys have one version, which is in the record itself (56 bytes and the key); what came before hangs off it.
// Source: etcd mvcc/key_index.go; wire-and-disk 6.6.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "mvcc/key_hasher.h"
#include "mvcc/revision.h"

namespace mvcc {

// Rows of one transaction.
inline constexpr int64_t kSubMax = (int64_t{1} << 30) - 1;

struct Version {
  int64_t main = 0;
  uint32_t sub : 30 = 0;
  uint32_t tombstone : 1 = 0;
  uint32_t has_lease : 1 = 0;
  uint32_t size = 0;  // bytes of the row's value: the encoded pair

  Revision revision() const { return {main, static_cast<int64_t>(sub)}; }
};
static_assert(sizeof(Version) == 16);
// REQUIRES: revision.sub <= kSubMax.
Version make_version(Revision revision, size_t size, bool tombstone, bool has_lease);

// A version with what a reader wants to know of it.
struct Located {
  Version version;
  int64_t create_revision = 0;
  int64_t key_version = 0;  // 1 for the put that created the key
};

struct KeyRecord {
  struct Generation {
    int64_t created;
    int64_t key_version;  // of its last put
    uint32_t end;         // position behind its tombstone in the history
  };
  // In one piece with its versions, which follow it: most keys that have one have a single older version.
  struct History {
    uint32_t size;                    // versions
    uint32_t room;                    // for so many
    std::vector<Generation>* closed;  // generations that lie in the versions with their tombstone; null: none

    Version* begin() { return reinterpret_cast<Version*>(this + 1); }
    const Version* begin() const { return reinterpret_cast<const Version*>(this + 1); }
    std::span<const Generation> generations() const {
      return closed == nullptr ? std::span<const Generation>() : std::span<const Generation>(*closed);
    }
    // Moves `old`, which may be null, to one with another room.
    static History* make(History* old, uint32_t room);
    static void free(History* history);
  };

  Version newest;
  int64_t created = 0;         // of newest's generation; 0 for a tombstone whose puts are unknown
  int64_t key_version = 0;     // of the last put of newest's generation
  int64_t lease = 0;           // of the newest version; the caller of put() or restore() sets it
  History* history = nullptr;  // versions older than `newest`, ascending
  uint32_t hot = 0;            // slot in HotValues, 0: none
  uint32_t key_bytes = 0;

  static KeyRecord* make(std::string_view key);
  static void free(KeyRecord* record);
  KeyRecord(const KeyRecord&) = delete;
  KeyRecord& operator=(const KeyRecord&) = delete;

  std::string_view key() const { return {reinterpret_cast<const char*>(this + 1), key_bytes}; }
  bool empty() const { return newest.main == 0; }  // made and nothing put yet
  bool live() const { return !newest.tombstone && !empty(); }
  bool is_newest(const Version& version) const { return version.revision() == newest.revision(); }

  // REQUIRES: version.revision() above all it has. A put after a tombstone, or into an empty record, starts a generation.
  void put(const Version& version);
  // REQUIRES: live().
  void bury(const Version& tombstone);
  // The first version found of a key when rows are read back: the generation began before.
  void restore(const Version& version, int64_t create_revision, int64_t put_version);
  // Whether `version` may be what happened to the key next, as its row says it: for a put, with what it says of its generation.
  bool is_followed_by(const Version& version, int64_t create_revision, int64_t put_version) const;

  // The version that a read at `at` sees.
  std::optional<Located> find(int64_t at) const;
  // The version that a read sees just before the row `next` is written, which may be in the middle of a transaction.
  std::optional<Located> find_before(Revision next) const;
  // The version at `position`, counted from the oldest, even if a later one has the same main revision. A tombstone has create
  // revision 0 and version 0.
  Located locate(size_t position) const;
  size_t versions() const { return empty() ? 0 : 1 + (history != nullptr ? history->size : 0); }

  // What Compact(at) makes of the record: versions [0, dropped) go, and `kept` (if any) is the newest one that stays at or
  // below `at`. Positions count from the oldest.
  struct Cut {
    size_t dropped = 0;
    std::optional<size_t> kept;
  };
  Cut cut(int64_t at) const;
  const Version& version(size_t position) const;
  // Forgets the `count` oldest versions. REQUIRES: count < versions(); who drops all erases the record.
  void drop_oldest(size_t count);

 private:
  KeyRecord() = default;
  ~KeyRecord() { History::free(history); }
  void push_newest();
  void close_generation();
  Cut cut_generation(size_t begin, size_t end, int64_t at) const;
};

// The lease of a version, or 0. nullopt: only its row has it. `record` may be null.
inline std::optional<int64_t> known_lease(const KeyRecord* record, const Version& version) {
  if (!version.has_lease) return 0;
  return record != nullptr && record->is_newest(version) ? std::optional(record->lease) : std::nullopt;
}

}  // namespace mvcc
