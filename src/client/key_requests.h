// Builds the requests that several clients share: a prefix, a page of keys, an entry in a lock queue. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>

#include "rpc.pb.h"

namespace client {

// The range end for all keys that start with `prefix`; "\0" (unbounded) if there is none.
std::string prefix_range_end(const std::string& prefix);
// Selects the keys that start with `prefix`, or all keys if it is empty.
template <class Request>
void set_prefix(const std::string& prefix, Request& request) {
  request.set_key(prefix.empty() ? std::string(1, '\0') : prefix);
  request.set_range_end(prefix_range_end(prefix));
}

// How many keys make a page of about 4 MiB, estimated from the last page. REQUIRES: `last` is not empty.
int64_t keys_per_page(const etcdserverpb::RangeResponse& last, int64_t keys_max);

// Selects the oldest key under `prefix` by create revision, or with DESCEND the newest.
void select_by_age(const std::string& prefix, etcdserverpb::RangeRequest::SortOrder order, etcdserverpb::RangeRequest& request);
// Queues for a lock or an election: puts `key` unless it exists. The last response holds the oldest key under `prefix`.
etcdserverpb::TxnRequest queue_request(const std::string& prefix, const std::string& key, const std::string& value,
                                       int64_t lease);

}  // namespace client
