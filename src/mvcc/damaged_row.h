// Rows that pass their checksums, but are missing, malformed, or not what the index describes. These functions report such a
// row to the engine, so that it leads to a repair like any other damage. Errors are kDataLoss, with recovery advice. Any
// thread.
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
// For callers that cannot fail, such as the application of an entry. Ends the process on damage.
wire::KeyValue parse_stored_pair_or_stop(const Store& store, int64_t main, std::string_view bytes);

}  // namespace mvcc
