#include "mvcc/index/index_compare.h"

#include <algorithm>
#include <optional>
#include <string>

#include "base/bytes.h"
#include "base/verify.h"
#include "mvcc/store.h"
#include "storage/backend.h"

namespace mvcc {
namespace {

constexpr size_t kKeyBytesShown = 64;

base::Status mismatch_error(const std::string& what, const std::string& in_index, const std::string& in_rows) {
  return base::Status(base::Code::kDataLoss, what + ": the index has " + in_index + ", the rows have " + in_rows);
}

std::string describe_key(std::string_view key) {
  key = key.substr(0, kKeyBytesShown);
  const bool is_text = std::all_of(key.begin(), key.end(), [](char c) { return c >= ' ' && c <= '~'; });
  return is_text ? "key \"" + std::string(key) + "\"" : "key 0x" + base::hex_bytes(key);
}

// Walks over all versions of an index in key order, except those that a compaction at `compacted` erases.
class VersionIterator {
 public:
  VersionIterator(const KeyIndex& index, int64_t compacted) : at_(index.begin()), compacted_(compacted) { enter_record(); }

  bool valid() const { return at_.valid(); }
  std::string_view key() const { return at_.record().key(); }
  Located version() const { return at_.record().locate(position_); }
  void next() {
    if (++position_ < at_.record().versions()) return;
    at_.next();
    enter_record();
  }

 private:
  void enter_record() {
    for (; at_.valid(); at_.next()) {
      position_ = at_.record().cut(compacted_).dropped;
      if (position_ < at_.record().versions()) return;
    }
  }

  KeyIndex::Cursor at_;
  const int64_t compacted_;
  size_t position_ = 0;
};

bool is_same_version(const Located& a, const Located& b) {
  return a.version.revision() == b.version.revision() && a.version.tombstone == b.version.tombstone &&
         a.version.has_lease == b.version.has_lease && a.version.size == b.version.size &&
         a.create_revision == b.create_revision && a.key_version == b.key_version;
}

std::string describe_version(const Located& located) {
  const Version& version = located.version;
  const std::string revision = std::to_string(version.main) + "/" + std::to_string(version.revision().sub);
  const std::string size = std::to_string(version.size) + " bytes";
  if (version.tombstone) return "a tombstone at " + revision + " (" + size + ")";
  return "a put at " + revision + " (" + size + ", created at " + std::to_string(located.create_revision) + ", version " +
         std::to_string(located.key_version) + (version.has_lease ? ", leased)" : ")");
}

struct Revisions {
  int64_t current, compacted, finished;
  friend bool operator==(const Revisions&, const Revisions&) = default;

  static Revisions of(const StoreImage& image) {
    return {std::max(image.newest, image.compact_revision()), image.compact_revision(), image.finished_compact};
  }
  std::string describe() const {
    return "current " + std::to_string(current) + ", compacted " + std::to_string(compacted) + ", erased up to " +
           std::to_string(finished);
  }
};

base::Status compare_leases(const LeaseOfKey& lease_of, const StoreImage& from_rows) {
  for (KeyIndex::Cursor at = from_rows.index.begin(); at.valid(); at.next()) {
    if (!at.record().live()) continue;
    const std::string_view key = at.record().key();
    const int64_t found = lease_of(key), expected = at.record().lease;
    if (found != expected) {
      return mismatch_error(describe_key(key), "lease " + std::to_string(found), "lease " + std::to_string(expected));
    }
  }
  return {};
}

base::Status compare_index(const KeyIndex& index, const Revisions& revisions, const StoreImage& from_rows) {
  const Revisions expected = Revisions::of(from_rows);
  if (revisions != expected) return mismatch_error("revisions", revisions.describe(), expected.describe());
  const int64_t unfinished = expected.compacted > expected.finished ? expected.compacted : -1;
  VersionIterator actual(index, unfinished), rebuilt(from_rows.index, unfinished);
  for (; actual.valid() || rebuilt.valid(); actual.next(), rebuilt.next()) {
    if (!rebuilt.valid() || (actual.valid() && actual.key() < rebuilt.key())) {
      return mismatch_error(describe_key(actual.key()), describe_version(actual.version()), "none");
    }
    if (!actual.valid() || rebuilt.key() < actual.key()) {
      return mismatch_error(describe_key(rebuilt.key()), "none", describe_version(rebuilt.version()));
    }
    if (!is_same_version(actual.version(), rebuilt.version())) {
      return mismatch_error(describe_key(actual.key()), describe_version(actual.version()),
                            describe_version(rebuilt.version()));
    }
  }
  if (index.totals() == from_rows.index.totals()) {
    return compare_leases([&index](std::string_view key) { return index.find(key)->lease; }, from_rows);
  }
  const auto describe = [](const KeyIndex::Totals& totals) {
    return std::to_string(totals.live) + " with " + std::to_string(totals.bytes) + " bytes";
  };
  return mismatch_error("live keys", describe(index.totals()), describe(from_rows.index.totals()));
}

}  // namespace

base::Status compare_images(const StoreImage& image, const StoreImage& from_rows) {
  return compare_index(image.index, Revisions::of(image), from_rows);
}

base::Status compare_with_rows_for_test(const Store& store, const LeaseOfKey& lease_of) {
  VERIFY(store.is_present(store.current_revision()));
  const base::Result<std::unique_ptr<StoreImage>> from_rows = StoreImage::read(*store.backend().view());
  if (!from_rows.ok()) return from_rows.status();
  const Revisions revisions{store.current_revision(), store.compact_revision(), store.finished_compact_revision()};
  if (base::Status same = compare_index(store.index(), revisions, **from_rows); !same.ok()) return same;
  return lease_of ? compare_leases(lease_of, **from_rows) : base::Status();
}

}  // namespace mvcc
