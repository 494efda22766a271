#include "client/key_requests.h"

#include <algorithm>

#include "base/text/prefix.h"

namespace client {

std::string prefix_range_end(const std::string& prefix) {
  const std::string end = base::end_of_prefix(prefix);
  return end.empty() ? std::string(1, '\0') : end;
}

int64_t keys_per_page(const etcdserverpb::RangeResponse& last, int64_t keys_max) {
  constexpr size_t kPageBytes = 4 << 20;
  const size_t pair_bytes = last.ByteSizeLong() / static_cast<size_t>(last.kvs_size()) + 1;
  return std::clamp<int64_t>(static_cast<int64_t>(kPageBytes / pair_bytes), 1, keys_max);
}

void select_by_age(const std::string& prefix, etcdserverpb::RangeRequest::SortOrder order,
                   etcdserverpb::RangeRequest& request) {
  set_prefix(prefix, request);
  request.set_sort_target(etcdserverpb::RangeRequest::CREATE);
  request.set_sort_order(order);
  request.set_limit(1);
}

etcdserverpb::TxnRequest queue_request(const std::string& prefix, const std::string& key, const std::string& value,
                                       int64_t lease) {
  etcdserverpb::TxnRequest request;
  etcdserverpb::Compare& compare = *request.add_compare();
  compare.set_key(key);
  compare.set_target(etcdserverpb::Compare::CREATE);
  compare.set_result(etcdserverpb::Compare::EQUAL);
  compare.set_create_revision(0);
  etcdserverpb::PutRequest& put = *request.add_success()->mutable_request_put();
  put.set_key(key);
  put.set_value(value);
  put.set_lease(lease);
  select_by_age(prefix, etcdserverpb::RangeRequest::ASCEND, *request.add_success()->mutable_request_range());
  request.add_failure()->mutable_request_range()->set_key(key);
  select_by_age(prefix, etcdserverpb::RangeRequest::ASCEND, *request.add_failure()->mutable_request_range());
  return request;
}

}  // namespace client
