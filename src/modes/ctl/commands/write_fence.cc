#include "modes/ctl/commands/write_fence.h"

#include <algorithm>

#include "base/verify.h"

namespace ctl {

void require_mod_revision(const std::string& key, etcdserverpb::Compare::CompareResult relation, int64_t revision,
                          etcdserverpb::TxnRequest& request) {
  etcdserverpb::Compare& compare = *request.add_compare();
  compare.set_key(key);
  compare.set_target(etcdserverpb::Compare::MOD);
  compare.set_result(relation);
  compare.set_mod_revision(revision);
}

void WriteFence::guard(etcdserverpb::TxnRequest& request) const {
  VERIFY(request.failure().empty());
  if (!is_set()) return;
  if (request.compare_size() > 1) request.mutable_compare()->RemoveLast();
  require_mod_revision(key_, etcdserverpb::Compare::EQUAL, revision_, request);
  etcdserverpb::RangeRequest& current = *request.add_failure()->mutable_request_range();
  current.set_key(key_);
  current.set_keys_only(true);
}

etcdserverpb::TxnRequest WriteFence::breaking_request() const {
  VERIFY(is_set());
  etcdserverpb::TxnRequest request;
  guard(request);
  etcdserverpb::PutRequest& put = *request.add_success()->mutable_request_put();
  put.set_key(key_);
  put.set_ignore_value(true);
  put.set_ignore_lease(true);
  return request;
}

// Responses may be out of order, so the revision only rises.
void WriteFence::observe(const etcdserverpb::TxnRequest& request, const etcdserverpb::TxnResponse& response) {
  if (!response.succeeded()) {
    if (request.failure().empty() || response.responses().empty() || request.failure(0).request_range().key() != key_) return;
    const auto& found = response.responses(0).response_range().kvs();
    if (found.empty()) {
      *this = WriteFence();
    } else {
      revision_ = std::max(revision_, found[0].mod_revision());
    }
    return;
  }
  const std::string* last_put = nullptr;
  for (const etcdserverpb::RequestOp& operation : request.success()) {
    if (operation.has_request_put()) {
      last_put = &operation.request_put().key();
      if (*last_put == key_) revision_ = std::max(revision_, response.header().revision());
    } else if (operation.request_delete_range().key() == key_) {
      *this = WriteFence();
    }
  }
  if (is_set() || last_put == nullptr) return;
  key_ = *last_put;
  revision_ = response.header().revision();
}

}  // namespace ctl
