// One ordered keyspace of byte strings on disk: LevelDB in production, a sorted map in tests. Any thread reads, one thread
// writes at a time. Contract of write: all changes of a list or none, and after a power cut what is found is what some prefix
// of the writes made, at least all that were synced.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"

namespace storage {

// Changes applied together or not at all, in order; a later change of a key wins.
class Changes {
 public:
  virtual ~Changes() = default;
  using Visit = std::function<void(std::string_view key, std::string_view value, bool is_erase)>;
  virtual void for_each(const Visit& visit) const = 0;
  virtual size_t bytes() const = 0;  // keys and values
  virtual bool empty() const = 0;
};

// Changes that own their bytes.
class WriteBatch final : public Changes {
 public:
  void put(std::string_view key, std::string_view value) { add(key, value, false); }
  void erase(std::string_view key) { add(key, {}, true); }
  // Keeps the memory.
  void clear() {
    flat_.clear();
    bytes_ = 0;
  }
  void for_each(const Visit& visit) const override;
  size_t bytes() const override { return bytes_; }
  bool empty() const override { return flat_.empty(); }

 private:
  void add(std::string_view key, std::string_view value, bool is_erase);
  std::string flat_;  // per change: u32 key size, u32 value size, u8 is_erase, key, value
  size_t bytes_ = 0;
};

// A frozen view of the keyspace; holds disk space while it lives, and must not outlive the engine. Any thread.
class EngineSnapshot {
 public:
  virtual ~EngineSnapshot() = default;
};

// Forward iteration in byte order. One thread at a time. Views die at the next next() or seek().
class EngineIterator {
 public:
  virtual ~EngineIterator() = default;
  virtual void seek(std::string_view key) = 0;                   // to the first key >= `key`
  virtual void seek_to_last_before(std::string_view limit) = 0;  // to the last key < `limit`
  virtual bool valid() const = 0;
  virtual void next() = 0;
  // To the row of `key`; false: there is none, or status() says why. For rows that never change once they are written,
  // whichever copy of them is at hand. Costs little for a key close behind the last one. Then only what tells of the value may
  // be asked, and find() and seek().
  virtual bool find(std::string_view key);
  virtual std::string_view key() const = 0;
  virtual std::string_view value() const = 0;
  // Of the whole value, also where value() is an outline (Engine::iterate_outlines): its size, the checksum crc32c `crc`
  // extended by it, and itself. Errors of the last as status().
  virtual size_t value_bytes() const { return value().size(); }
  virtual uint32_t extend_crc(uint32_t crc) const;
  base::Status read_value(std::string* into) const {
    into->resize(value_bytes());
    return copy_value(into->data());
  }
  // REQUIRES: room for value_bytes().
  virtual base::Status copy_value(char* to) const {
    value().copy(to, std::string_view::npos);
    return {};
  }
  // kDataLoss when a block is damaged: names the file and the offset. Look at it when valid() turns false, as it does there.
  virtual base::Status status() const = 0;
};

// REQUIRES of each key: it does not begin with the byte 0xff.
class Engine {
 public:
  virtual ~Engine() = default;
  // true: found, *value filled. kDataLoss as above. `snapshot` null: now.
  virtual base::Result<bool> get(std::string_view key, std::string* value, const EngineSnapshot* snapshot = nullptr) const = 0;
  // As get(), for a row that never changes and is known to be there: like EngineIterator::find, it may find an erased one.
  virtual base::Result<bool> find(std::string_view key, std::string* value, const EngineSnapshot* snapshot) const {
    return get(key, value, snapshot);
  }
  virtual std::unique_ptr<EngineIterator> iterate(const EngineSnapshot* snapshot = nullptr) const = 0;
  // For who needs few of the long values or none: an engine that keeps them apart does not read them. value() is then the rest:
  // of a wire::KeyValue all fields but `value`.
  virtual std::unique_ptr<EngineIterator> iterate_outlines(const EngineSnapshot* snapshot = nullptr) const {
    return iterate(snapshot);
  }
  virtual std::shared_ptr<const EngineSnapshot> snapshot() const = 0;
  // Durable when it returns if `sync`. An error means the state on disk is unknown: the caller must stop.
  virtual base::Status write(const Changes& changes, bool sync) = 0;
  // Puts rows that are there for good once the next write() is: a power cut before that takes them back. So what belongs to one
  // write need not be in memory at once. REQUIRES: puts of ascending keys, above all that begin with their first byte.
  virtual base::Status write_ahead(const Changes& changes) { return write(changes, true); }
  // Between these two a power cut leaves what some prefix of the writes made, whatever was synced; after end_bulk() all of it
  // is durable. For much that can be done again from the start: half the bytes go to disk. Errors as with write(). By default
  // nothing changes.
  virtual base::Status begin_bulk() { return {}; }
  virtual base::Status end_bulk() { return {}; }
  // Bytes on disk, about; cheap enough to call for each commit.
  virtual uint64_t size_bytes() const = 0;
  // Bytes on disk, about, of the rows in [begin, limit); of what is only in memory yet, none.
  virtual uint64_t range_bytes(std::string_view begin, std::string_view limit) const = 0;
  // Brings what is in memory to disk and rewrites [begin, limit), so that what was erased there takes no space. Blocks for as
  // long as that many bytes take: from the thread that writes, slice by slice (slices.h). Reads go on beside it. An empty
  // range: only what is in memory. An error means as with write().
  virtual base::Status compact(std::string_view begin, std::string_view limit) = 0;
  // Whether revisions were replaced, as by a received snapshot, and lists are slower until compact() has covered them.
  virtual bool has_replaced_revisions() const { return false; }
  // Of size_bytes(), what long values take that are kept apart, dead and alive.
  virtual uint64_t apart_bytes() const { return 0; }
  // How much garbage may remain in the value files.
  enum class GcLevel : uint8_t {
    kBusy,  // as much as is live: under writes, collecting more would cost more than it reclaims
    kIdle,  // a quarter of the live bytes
    kFull,  // almost none
  };
  // Does one step of garbage collection, a few megabytes. False: there is nothing to do, or the disk is too full. From
  // the thread that writes. Errors as with write().
  virtual base::Result<bool> collect_value_garbage(GcLevel /*level*/) { return false; }
  // Whether the last such step has found the disk too full.
  virtual bool lacks_room_for_values() const { return false; }

  // --- leaving no erased byte in any file; from the thread that writes ---
  // The order: mark_value_garbage(), compact() for all slices, collect_value_garbage() to its end, remove_old_files().
  // Makes each value file that has garbage now due for collection, however little that is.
  virtual void mark_value_garbage() {}
  // Whether an iterator or a snapshot still keeps files that those steps have replaced.
  virtual bool has_old_readers() const { return false; }
  // Deletes the replaced files that nobody reads, and what recycled files still hold of their past. Errors as with write().
  virtual base::Status remove_old_files() { return {}; }

  // For damage that only the reader of a row can see. The engine treats it like a failed checksum. Any thread.
  virtual void report_damage(const base::Status& /*damage*/) const {}
};

}  // namespace storage
