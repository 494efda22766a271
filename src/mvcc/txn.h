// A transaction on a store: compares decide the path, the path is checked, then it is executed (wire-and-disk 5.5). Used by
// request.cc.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <string_view>
#include <vector>

#include "mvcc/deferred_reply.h"
#include "mvcc/request.h"
#include "mvcc/store.h"
#include "wire/codec.h"

namespace mvcc {

// Runs the reads that only the response to one request needs. If the answer may be deferred, it runs them as long as they are
// short together, and defers the others.
class ResponseReads {
 public:
  // Enough for one pair of the default maximum size, so that a guarded update with a get never waits for a slot.
  static constexpr size_t kInlineUnitsMax = 4096;

  ResponseReads(const Store& store, Answer answer) : store_(store), answer_(answer) {}

  struct Read {
    std::vector<std::string_view> pairs;  // valid as long as the ResponseReads
    bool more = false;
    int64_t count = 0;
    std::unique_ptr<RangeReader> deferred;  // if set, the above are empty
  };
  // Reads at `revision`. If `write` has written that revision, its rows so far count and its later ones do not.
  Read read(const wire::RangeRequest& request, int64_t revision, const Store::WriteTxn* write, RangeReader::Layout layout);
  // The pairs that a put or a delete is about to replace.
  Read read_previous(std::string_view key, std::string_view range_end, const Store::WriteTxn& write,
                     RangeReader::Layout layout);
  // The error of the first read that failed. That read and all later ones are empty, so that the writes can go on.
  const base::Status& status() const { return status_; }

 private:
  base::Result<bool> fits_inline(RangeReader& reader);

  const Store& store_;
  const Answer answer_;
  size_t units_ = 0, bytes_ = 0;  // spent inline
  std::vector<PairBytes> pairs_;
  base::Status status_;
};

class Txn {
 public:
  Txn(const Store& store, const wire::TxnRequest& request, Answer answer, Rules rules = Rules::kSince37)
      : store_(store),
        request_(request),
        answer_(answer),
        rules_(rules),
        revision_(store.current_revision()),
        reads_(store, answer) {}

  // Decides and checks. An error: the transaction fails and nothing was touched. REQUIRES: first, and once.
  base::Status prepare();
  // That error is of a compare that could not be read, so other members may decide otherwise.
  bool is_undecided() const { return !undecided_.ok(); }
  // Runs the path. `write` null: REQUIRES that it only reads. An error with `write`: its writes are done, see Rules.
  base::Result<Reply> run(Store::WriteTxn* write);

  // The parts of it that requests outside of transactions need too.
  static base::Status check_put(const Store& store, const wire::PutRequest& request);

 private:
  bool holds(const wire::Compare& compare);
  // Evaluates the compares, and gives `response` one entry for each operation of the chosen branch.
  void lay_out(const wire::TxnRequest& request, wire::TxnResponse& response);
  base::Status admit_range(const wire::RangeRequest& request, bool is_top_level);
  int64_t now(const Store::WriteTxn* write) const { return write != nullptr ? write->revision() : revision_; }
  void answer_range(const wire::RangeRequest& request, const Store::WriteTxn* write, wire::RangeResponse* out);
  void answer_put(const wire::PutRequest& request, Store::WriteTxn& write, wire::PutResponse* out);
  void answer_delete(const wire::DeleteRangeRequest& request, Store::WriteTxn& write, wire::DeleteRangeResponse* out);
  void keep_deferred(ResponseReads::Read& read);

  const Store& store_;
  const wire::TxnRequest& request_;
  Answer answer_;
  const Rules rules_;
  const int64_t revision_;
  base::Status unread_;  // why the ranges of kUpTo36 that would fail are not read
  base::Status undecided_;
  // prepare() lays it out, which records the chosen branches; run() fills it in.
  wire::TxnResponse response_;
  uint64_t branches_ = 0;         // for Reply::branches
  bool reuses_any_pair_ = false;  // a put in a chosen branch has ignore_value or ignore_lease
  ResponseReads reads_;
  DeferredReply::Readers deferred_;
  size_t operations_ = 0;  // begun so far, on all levels
};

// What a put needs of the pair it replaces, and does: in and out of transactions.
struct PutOutcome {
  PairBytes prev;  // if asked for and there
  size_t bytes_read = 0;
  base::Status unread;  // why `prev` could not be read; the put is done
};
PutOutcome run_put(const Store& store, Store::WriteTxn& write, const wire::PutRequest& request, Answer answer);

}  // namespace mvcc
