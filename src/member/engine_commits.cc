#include "member/engine_commits.h"

#include <optional>
#include <string>
#include <utility>

#include "base/bytes.h"
#include "base/failpoint/failpoint.h"
#include "member/metrics.h"
#include "storage/keyspace.h"

namespace member {
namespace {

using base::Index;
using base::Result;
using base::Status;
using storage::Bucket;

Result<uint64_t> read_meta_number(const storage::Backend& backend, std::string_view key) {
  Result<std::optional<std::string>> row = storage::read_row(backend, Bucket::kMeta, key);
  if (!row.ok()) return row.status();
  if (!row->has_value()) return uint64_t{0};
  if ((*row)->size() != 8) return Status(base::Code::kDataLoss, "the store's meta row " + std::string(key) + " is corrupt");
  return base::load_be64((*row)->data());
}

// The result of one commit on the commit thread.
struct CommitResult {
  Status status;
  base::Duration took{0};
};

}  // namespace

Status EngineCommits::recover() {
  Result<uint64_t> index = read_meta_number(parts_.backend, "consistent_index");
  if (!index.ok()) return index.status();
  Result<uint64_t> term = read_meta_number(parts_.backend, "term");
  if (!term.ok()) return term.status();
  std::string last_request;
  if (Result<bool> found = parts_.backend.get(storage::kLastRequestKey, &last_request); !found.ok()) return found.status();
  index_ = durable_index_ = Index(*index);
  term_ = base::Term(*term);
  last_request_ = datadir::parse_last_request(last_request, index_, term_);
  last_data_ = nullptr;
  return {};
}

void EngineCommits::set_applied(Index index, base::Term term, const std::shared_ptr<const std::string>& data) {
  index_ = index;
  term_ = term;
  index_dirty_ = true;
  if (data == nullptr || data->empty()) return;
  last_request_ = {index};
  last_data_ = data;
}

void EngineCommits::schedule() {
  if (parts_.backend.commit_running() || !has_uncommitted()) return;
  if (parts_.may_write_ahead()) return write_ahead();
  if (!parts_.may_commit()) return;
  const base::Instant now = parts_.environment.loop.clock().now();
  if (parts_.backend.commit_due(now) || parts_.backend.must_wait() || parts_.awaits_commit()) {
    (void)begin();
    return;
  }
  const base::Instant when = parts_.backend.commit_deadline(now).value_or(now + parts_.backend.commit_interval());
  if (timer_ != base::kNoTimer && timer_at_ <= when) return;
  cancel_timer();
  timer_at_ = when;
  timer_ = parts_.environment.loop.at(when, [this] {
    timer_ = base::kNoTimer;
    if (!parts_.backend.commit_running() && has_uncommitted() && parts_.may_commit()) (void)begin();
  });
}

void EngineCommits::cancel_timer() {
  if (timer_ != base::kNoTimer) parts_.environment.loop.cancel(std::exchange(timer_, base::kNoTimer));
}

void EngineCommits::write_ahead() {
  const std::shared_ptr<storage::Commit> part = parts_.backend.begin_ahead();
  if (part == nullptr) return;
  auto status = std::make_shared<Status>();
  parts_.environment.engine_writer().submit(
      [this, part, status] {
        *status = parts_.backend.run(*part);
        if (status->ok() && parts_.follow) parts_.follow(*part);
      },
      [this, part, status] {
        if (!status->ok()) {
          base::fatal("store: the state of the disk is unknown after a failed write: " + status->to_string());
        }
        parts_.backend.finish_commit(part, *status);
        parts_.on_written_ahead();
      });
}

void EngineCommits::put_index() {
  if (!index_dirty_) return;
  parts_.flush();
  std::string number;
  base::append_be64(number, index_.value());
  storage::put_row(parts_.backend, Bucket::kMeta, "consistent_index", number);
  number.clear();
  base::append_be64(number, term_.value());
  storage::put_row(parts_.backend, Bucket::kMeta, "term", number);
  if (last_request_) {
    if (last_data_ != nullptr) last_request_ = datadir::LastRequest::of(last_request_->index, *std::exchange(last_data_, {}));
    parts_.backend.put(storage::kLastRequestKey, datadir::encode_last_request(*last_request_, index_, term_));
  }
  index_dirty_ = false;
}

void EngineCommits::request_commit() {
  index_dirty_ = true;
  parts_.backend.hurry();
  schedule();
}

std::shared_ptr<const storage::View> EngineCommits::applied_view() {
  put_index();
  schedule();
  return parts_.backend.view();
}

bool EngineCommits::begin() {
  FAILPOINT(commitBeforePreCommitHook);
  put_index();
  FAILPOINT(commitAfterPreCommitHook);
  std::shared_ptr<storage::Commit> commit = parts_.backend.begin_commit(index_.value());
  if (commit == nullptr) return false;
  cancel_timer();
  held_ = std::move(commit);
  held_term_ = term_;
  on_saved();
  return true;
}

void EngineCommits::on_saved() {
  if (held_ == nullptr || (waits_for_wal_ && Index(held_->tag()) > parts_.saved_index())) return;
  run(std::exchange(held_, nullptr), held_term_);
}

void EngineCommits::run(std::shared_ptr<storage::Commit> commit, base::Term term) {
  auto result = std::make_shared<CommitResult>();
  const base::Clock& clock = parts_.environment.loop.clock();
  parts_.environment.engine_writer().submit(
      [this, commit, result, &clock] {
        const base::Instant before = clock.now();
        result->status = parts_.backend.run(*commit);
        result->took = clock.now() - before;
        if (result->status.ok() && parts_.follow) parts_.follow(*commit);
      },
      [this, commit, result, term] {
        Metrics& metrics = parts_.environment.metrics;
        metrics.backend_commit_duration.observe_ns(result->took.count());
        metrics.backend_commit_write_duration.observe_ns(result->took.count());
        metrics.backend_rebalance_duration.observe(0);
        metrics.backend_spill_duration.observe(0);
        if (!result->status.ok()) {
          base::fatal("store: the state of the disk is unknown after a failed write: " + result->status.to_string());
        }
        durable_index_ = Index(commit->tag());
        parts_.backend.finish_commit(commit, result->status);
        parts_.on_committed(durable_index_, term);
      });
}

void EngineCommits::stop() { cancel_timer(); }

}  // namespace member
