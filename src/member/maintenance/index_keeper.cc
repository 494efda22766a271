#include "member/maintenance/index_keeper.h"

#include <utility>

#include "base/verify.h"
#include "mvcc/store.h"
#include "mvcc/task.h"

namespace member {
namespace {

IndexOptions g_options;

IndexOptions options_within(size_t key_bytes_max) {
  IndexOptions options = g_options;
  options.run_key_bytes = std::min(options.run_key_bytes, key_bytes_max);
  return options;
}

constexpr auto kPostponementDelay = std::chrono::seconds(1);
constexpr int kPostponementsMax = 10;

}  // namespace

void set_index_options_for_test(const IndexOptions& options) { g_options = options; }

class IndexKeeper::Task final : public mvcc::Task {
 public:
  // kRows leaves out the merge, because a compaction is waiting. kRemoval also discards a chain that has to go.
  enum class Kind : uint8_t { kRows, kRowsAndMerge, kRemoval };
  Task(IndexKeeper& keeper, Kind kind) : keeper_(keeper), kind_(kind) { ++keeper_.tasks_; }
  ~Task() override { --keeper_.tasks_; }

  bool wants_read() const override { return started_; }
  void read() override {
    IndexFiles& files = keeper_.files_;
    files.remove_unused();
    if (damaged_) files.discard_damaged(damaged_->number, damaged_->damage);
    if (discards_) files.discard();
    more_ = files.step() || (kind_ == Kind::kRowsAndMerge && files.begin_merge());
  }
  bool step() override {
    if (!started_) return begin();
    if (more_) return false;
    if (kind_ != Kind::kRemoval) {
      // The chain now has every row that the compactions scheduled so far can erase, or it was discarded.
      VERIFY(keeper_.files_.survives_compaction(compact_revision_));
      keeper_.has_saved_ = true;
      keeper_.rows_ = rows_;
    }
    if (discards_) keeper_.has_saved_ = false;
    const bool has_rebuilt = kind_ != Kind::kRemoval && !keeper_.rebuild_cause_.ok() && !keeper_.files_.empty();
    if (has_rebuilt) keeper_.parts_.on_rebuilt(keeper_.rebuild_cause_);
    // A rebuild that cannot write its files is not retried: the index is only a cache.
    if (kind_ != Kind::kRemoval) keeper_.rebuild_cause_ = {};
    if (base::Status damage = keeper_.files_.take_damage(); !damage.ok()) {
      keeper_.rebuild_cause_ = std::move(damage);
      keeper_.has_saved_ = false;
    }
    // The commit writes the seal, and schedule_work() follows it.
    const bool has_more_to_do = keeper_.reported_damage_ || !keeper_.rebuild_cause_.ok() || keeper_.files_.has_unused();
    if (has_rebuilt || has_more_to_do || keeper_.is_starting_over()) keeper_.parts_.request_commit();
    if (keeper_.is_starting_over() && !keeper_.must_discard_ && !keeper_.files_.has_unused())
      keeper_.loop_.post(std::exchange(keeper_.on_started_over_, nullptr));
    return true;
  }
  const base::Status& status() const override { return status_; }

 private:
  bool begin() {
    started_ = true;
    compact_revision_ = keeper_.store_.compact_revision();
    rows_ = keeper_.store_.statistics().rows;
    if (kind_ == Kind::kRemoval) {
      damaged_ = std::exchange(keeper_.reported_damage_, std::nullopt);
      discards_ = std::exchange(keeper_.must_discard_, false);
    } else {
      keeper_.begin_rows();
    }
    return false;
  }

  IndexKeeper& keeper_;
  const Kind kind_;
  std::optional<DamagedFile> damaged_;
  int64_t compact_revision_ = -1;
  uint64_t rows_ = 0;
  bool started_ = false, more_ = true, discards_ = false;
  const base::Status status_;
};

IndexKeeper::IndexKeeper(Parts parts, std::string dir, size_t key_bytes_max)
    : parts_(std::move(parts)),
      options_(options_within(key_bytes_max)),
      files_(store_.backend(), parts_.environment.files, std::move(dir), options_) {}

IndexKeeper::~IndexKeeper() { loop_.cancel(timer_); }

std::unique_ptr<mvcc::StoreImage> IndexKeeper::load() {
  std::unique_ptr<mvcc::StoreImage> image = files_.load();
  load_damage_ = files_.take_damage();
  return image;
}

uint64_t IndexKeeper::unsaved_rows() const {
  if (!has_saved_ && files_.empty()) return store_.versions();
  return store_.statistics().rows - rows_ + (has_saved_ ? 0 : files_.rows_behind());
}

void IndexKeeper::begin_rows() {
  files_.begin_rows(store_.backend().view(), /*is_mid_transaction=*/!store_.is_present(store_.current_revision()));
}

void IndexKeeper::schedule_work() {
  if (!load_damage_.ok()) parts_.on_rebuilt(std::exchange(load_damage_, {}));
  if (tasks_ > 0 || parts_.consensus.stopping()) return;
  if (reported_damage_ || is_starting_over()) return parts_.run_task(std::make_unique<Task>(*this, Task::Kind::kRemoval));
  const bool writes = !rebuild_cause_.ok() || files_.needs_urgent_merge() ||
                      (store_.versions() >= options_.rows_min && unsaved_rows() >= options_.run_rows);
  if (!writes && !files_.has_unused()) return;
  // Watchers that are catching up on these rows have priority for a limited time.
  if (writes && postponements_ < kPostponementsMax && parts_.are_watchers_busy()) {
    if (timer_ != base::kNoTimer) return;
    timer_ = loop_.after(kPostponementDelay, [this] {
      timer_ = base::kNoTimer;
      ++postponements_;
      schedule_work();
    });
    return;
  }
  postponements_ = 0;
  parts_.run_task(std::make_unique<Task>(*this, writes ? Task::Kind::kRowsAndMerge : Task::Kind::kRemoval));
}

void IndexKeeper::rebuild(uint32_t number, const base::Status& damage) {
  reported_damage_ = DamagedFile{number, damage};
  schedule_work();
}

void IndexKeeper::start_over(std::function<void()> done) {
  VERIFY(!is_starting_over());
  on_started_over_ = std::move(done);
  must_discard_ = true;
  schedule_work();
}

std::unique_ptr<mvcc::Task> IndexKeeper::prepare_compaction() {
  if (files_.survives_compaction(store_.compact_revision())) return nullptr;
  return std::make_unique<Task>(*this, Task::Kind::kRows);
}

void IndexKeeper::discard() {
  files_.discard();
  (void)files_.take_damage();
  rebuild_cause_ = {};
  has_saved_ = false;
  rows_ = store_.statistics().rows;
}

std::function<void(const std::shared_ptr<const storage::View>&)> IndexKeeper::begin_replacement() {
  if (store_.versions() < options_.run_rows) return nullptr;
  ++tasks_;
  return [this](const std::shared_ptr<const storage::View>& view) { files_.rewrite(view); };
}

std::unique_ptr<mvcc::StoreImage> IndexKeeper::finish_replacement() {
  --tasks_;
  std::unique_ptr<mvcc::StoreImage> image = files_.load_rewritten();
  (void)files_.take_damage();
  rebuild_cause_ = {};
  has_saved_ = image != nullptr;
  rows_ = store_.statistics().rows;
  return image;
}

void IndexKeeper::finish() {
  const uint64_t rows = unsaved_rows();
  const bool is_worth_saving = store_.versions() >= options_.rows_min && rows >= options_.rows_min;
  // A compaction that is still queued would make the next start reject the chain.
  const bool is_outdated = !files_.survives_compaction(store_.compact_revision());
  if ((!is_worth_saving && !is_outdated) || rows > options_.stop_rows_max) return;
  begin_rows();
  while (files_.step()) {
  }
  files_.finish();
}

}  // namespace member
