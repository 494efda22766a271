// Writes old states of keys back, in transactions that compare the modification revision of each key. A key that fails its
// comparison is left out, and the others are sent again. Owner: the loop of the caller.
#pragma once

#include <array>
#include <asio.hpp>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "client/undo/cluster_api.h"
#include "client/undo/history.h"
#include "net/wake.h"

namespace client {

enum class SkipReason : uint8_t {
  kWrittenSince,
  kLeased,         // the lease has ended, or a restore leaves leased keys alone
  kDenied,         // the user may not write the key
  kTooLarge,       // with its comparison, the put exceeds the limit of a request
  kLeaseAlive,     // it was deleted, and its lease lives
  kEarlierChange,  // only its newer changes are reverted; this adds to what else is counted for the key
};
inline constexpr size_t kSkipReasons = 6;
// In the JSON output of an undo.
inline constexpr std::array<const char*, kSkipReasons> kUndoSkipNames = {"written_since", "lease_ended", "denied",
                                                                         "too_large",     "lease_alive", "earlier_change"};

struct RevertCounts {
  uint64_t restored = 0, removed = 0;
  uint64_t unchanged = 0;  // had their old state already
  uint64_t unstamped = 0;  // changes, not keys: their stamps do not tell whether they are chosen
  std::array<uint64_t, kSkipReasons> skips = {};

  uint64_t& skipped(SkipReason reason) { return skips[static_cast<size_t>(reason)]; }
  uint64_t skipped(SkipReason reason) const { return skips[static_cast<size_t>(reason)]; }
  uint64_t total() const;
};

// Follows an undo or a restore. Its counts are valid after an error too.
class RevertObserver {
 public:
  virtual ~RevertObserver() = default;
  // The key is about to get its old value. Null: the key is absent.
  virtual void on_planned(std::string_view /*key*/, const std::string* /*now*/, const std::string* /*old*/) {}
  virtual void on_skipped(std::string_view /*key*/, SkipReason /*reason*/) {}
  // A restore has applied a transaction. They may complete out of order.
  virtual void on_written(int64_t /*revision*/) {}
  // An error from these two stops the work. The first may be called for each key.
  virtual base::Status on_progress() { return {}; }
  virtual base::Status before_transaction() { return on_progress(); }

  void skip(std::string_view key, SkipReason reason) {
    ++counts.skipped(reason);
    on_skipped(key, reason);
  }
  RevertCounts counts;
};

struct KeyRevert {
  static constexpr int64_t kDeletedSince = -1;  // no key has this revision

  std::string key;
  int64_t expected_revision = 0;     // 0: the key must be absent
  std::optional<std::string> value;  // nullopt: the key is to be deleted
  int64_t lease = 0;
  std::optional<SkipReason> lease_skip = {};  // set if its lease forbids the write
};

struct WriteOptions {
  bool dry_run = false;
  size_t txn_ops_max = 128;  // at least 1
};

class GuardedWriter {
 public:
  using Batch = std::vector<KeyRevert>;
  using OnApplied = std::function<void(const Batch& batch, int64_t revision)>;
  GuardedWriter(const asio::any_io_executor& executor, ClusterApi& cluster, const WriteOptions& options,
                RevertObserver& observer, OnApplied on_applied = nullptr);

  // Reads the keys, and counts and drops those that have their old state or cannot get it.
  enum class Announce : uint8_t { kNo, kYes };  // whether on_planned() is called for the others
  asio::awaitable<base::Status> compare(Batch& batch, Announce announce);

  // Whether flush() must be called before `revert` is added. No key may be added twice.
  bool is_full_for(const KeyRevert& revert) const;
  void add(KeyRevert revert);
  // Sends the added keys as one transaction, unless the cluster refuses that, and waits only for room. All three return the
  // first error of any transaction, after which nothing more is sent.
  asio::awaitable<base::Status> flush();
  // Waits for all that was flushed. REQUIRES: one of these two is the last call before the destructor.
  asio::awaitable<base::Status> drain();
  asio::awaitable<base::Status> finish();  // flushes first

 private:
  struct Attempt {
    Batch batch;
    bool is_compared = false;
    int pauses = 0;
  };
  asio::awaitable<void> send(Batch batch);
  asio::awaitable<base::Status> try_once(Attempt attempt, std::vector<Attempt>& pending);
  base::Status narrow_down(Attempt attempt, const base::Status& refusal, std::vector<Attempt>& pending);
  void count_applied(const Batch& batch);

  const asio::any_io_executor executor_;
  ClusterApi& cluster_;
  const bool is_dry_run_;
  RevertObserver& observer_;
  const OnApplied on_applied_;
  LiveHistory live_;
  KeyReader reader_;
  size_t keys_max_, bytes_max_;  // of a transaction; lowered when the cluster refuses one
  Batch added_;
  size_t added_bytes_ = 0;
  size_t in_flight_ = 0;
  net::Wake one_ended_;
  base::Status failure_;
};

}  // namespace client
