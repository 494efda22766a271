#include "modes/benchmark/stm.h"

namespace cli::benchmark {

etcdserverpb::TxnRequest OptimisticTxn::read_request() const {
  etcdserverpb::TxnRequest request;
  etcdserverpb::RangeRequest& range = *request.add_success()->mutable_request_range();
  range.set_key(keys_[mod_revisions_.size()]);
  if (pins_revision()) {
    if (mod_revisions_.empty()) return request;  // A linearizable read picks the revision.
    range.set_revision(revision_);
  }
  range.set_serializable(true);
  return request;
}

etcdserverpb::TxnRequest OptimisticTxn::commit_request() const {
  using etcdserverpb::Compare;
  etcdserverpb::TxnRequest request;
  const auto require = [&request](const std::string& key, Compare::CompareResult result, int64_t mod_revision) {
    Compare& compare = *request.add_compare();
    compare.set_key(key);
    compare.set_target(Compare::MOD);
    compare.set_result(result);
    compare.set_mod_revision(mod_revision);
  };
  for (size_t i = 0; i < keys_.size(); ++i) {
    if (isolation_ != Isolation::kReadCommitted) require(keys_[i], Compare::EQUAL, mod_revisions_[i]);
    if (pins_revision()) request.add_failure()->mutable_request_range()->set_key(keys_[i]);
  }
  for (size_t i = 0; i < writes_; ++i) {
    if (isolation_ == Isolation::kSerializableSnapshot) require(keys_[i], Compare::LESS, revision_ + 1);
    etcdserverpb::PutRequest& put = *request.add_success()->mutable_request_put();
    put.set_key(keys_[i]);
    put.set_value(std::string(value_));
  }
  return request;
}

// A missing response counts as an absent key.
void OptimisticTxn::record_read(const etcdserverpb::TxnResponse& response, int position) {
  const auto& range = position < response.responses_size() ? response.responses(position).response_range()
                                                           : etcdserverpb::RangeResponse::default_instance();
  if (mod_revisions_.empty()) revision_ = (range.has_header() ? range.header() : response.header()).revision();
  mod_revisions_.push_back(range.kvs().empty() ? 0 : range.kvs(0).mod_revision());
}

bool OptimisticTxn::advance(const etcdserverpb::TxnResponse& response) {
  if (is_reading()) {
    record_read(response, 0);
    return false;
  }
  if (response.succeeded()) return true;
  mod_revisions_.clear();
  for (int i = 0; pins_revision() && is_reading(); ++i) record_read(response, i);
  return false;
}

}  // namespace cli::benchmark
