// Compares a key index with one rebuilt from the rows, for `etcdutl check` and for tests. The comparison covers the store's
// revisions, every key, every version (revision, size, tombstone and lease flags, create revision, version number) and the
// leases. While a compaction is unfinished, the versions that it erases are ignored. Blocking; O(rows).
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>

#include "base/status.h"
#include "mvcc/index/store_image.h"

namespace mvcc {

class Store;

// kDataLoss describes the first difference. `from_rows` comes from StoreImage::read.
base::Status compare_images(const StoreImage& image, const StoreImage& from_rows);

// Returns the lease that a key is attached to, or 0.
using LeaseOfKey = std::function<int64_t(std::string_view key)>;

// The same for the in-memory index of a running store. If `lease_of` is given, it is checked for every live key.
// REQUIRES: no write transaction is open.
base::Status compare_with_rows_for_test(const Store& store, const LeaseOfKey& lease_of = nullptr);

}  // namespace mvcc
