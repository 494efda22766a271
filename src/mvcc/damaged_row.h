// Rows that pass their checksums, but are missing, malformed, or not what the index describes. These functions report such a
// row to the engine, so that it leads to a repair like any other damage. Their errors are kDataLoss, with recovery advice.
// Also the error that clients get for any row that cannot be read. Any thread.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/status.h"
#include "wire/codec.h"

namespace mvcc {

class Store;

base::Status report_damaged_row(const Store& store, int64_t main);
// `bytes` is a row that was read for revision `main`; the result points into it.
base::Result<wire::KeyValue> parse_stored_pair(const Store& store, int64_t main, std::string_view bytes);

// The error of a request that needs a row which cannot be read; `key` is empty if it is unknown. The code is kUnavailable, so
// that clients repeat a read at another member. Ok and base::NoWait::error() are returned unchanged.
base::Status unreadable(const base::Status& cause, std::string_view key = {});
// For an entry whose effects depend on that row. Going on without it would make this member differ from the others.
[[noreturn]] void stop_applying(const base::Status& error);

}  // namespace mvcc
