// The requests of one optimistic transaction of `benchmark stm`: a read of each key, then a commit, until one succeeds. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "rpc.pb.h"

namespace cli::benchmark {

enum class Isolation {
  kReadCommitted,         // compares nothing
  kRepeatableReads,       // what was read is unchanged at the commit
  kSerializable,          // ... and was read as of one revision
  kSerializableSnapshot,  // ... and what is written was not written since
};

class OptimisticTxn {
 public:
  // Reads all `keys`, and puts `value`, which must outlive this, into the first `writes` of them.
  OptimisticTxn(Isolation isolation, std::vector<std::string> keys, size_t writes, std::string_view value)
      : isolation_(isolation), keys_(std::move(keys)), writes_(writes), value_(value) {}

  etcdserverpb::TxnRequest next_request() const { return is_reading() ? read_request() : commit_request(); }
  // Takes the response to next_request(). True: the transaction is committed.
  bool advance(const etcdserverpb::TxnResponse& response);

 private:
  bool is_reading() const { return mod_revisions_.size() < keys_.size(); }
  bool pins_revision() const { return isolation_ >= Isolation::kSerializable; }
  etcdserverpb::TxnRequest read_request() const;
  etcdserverpb::TxnRequest commit_request() const;
  void record_read(const etcdserverpb::TxnResponse& response, int position);

  const Isolation isolation_;
  const std::vector<std::string> keys_;
  const size_t writes_;
  const std::string_view value_;
  std::vector<int64_t> mod_revisions_;  // of the keys read so far in this attempt
  int64_t revision_ = 0;                // at which the first key was read
};

}  // namespace cli::benchmark
