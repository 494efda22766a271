#include "member/maintenance/index_keeper.h"

#include <utility>

#include "member/maintenance/maintainer.h"
#include "member/node.h"
#include "member/watch/watchers.h"
#include "mvcc/store.h"
#include "mvcc/task.h"

namespace member {
namespace {

IndexOptions g_options;
constexpr uint64_t kStopRowsMax = 500'000;  // about a second: a stop takes no longer for the next start's sake

constexpr auto kPostponedFor = std::chrono::seconds(1);
constexpr int kPostponedMax = 10;

}  // namespace

void set_index_options_for_test(const IndexOptions& options) { g_options = options; }

class IndexKeeper::Task final : public mvcc::Task {
 public:
  // kRows: a compaction waits for them, the rest can wait for it.
  enum class What : uint8_t { kRows, kRowsAndMerge, kRemoval };
  Task(IndexKeeper& keeper, What what) : keeper_(keeper), what_(what) { ++keeper_.tasks_; }
  ~Task() override { --keeper_.tasks_; }

  bool wants_read() const override { return begun_; }
  void read() override {
    IndexFiles& files = keeper_.files_;
    files.remove_unused();
    more_ = files.step() || (what_ == What::kRowsAndMerge && files.begin_merge());
  }
  bool step() override {
    if (!begun_) return begin();
    if (more_) return false;
    if (what_ != What::kRemoval) {
      keeper_.revision_ = revision_;
      keeper_.rows_ = rows_;
    }
    if (keeper_.files_.has_unused()) keeper_.node_.commits().renew();
    return true;
  }
  const base::Status& status() const override { return status_; }

 private:
  bool begin() {
    begun_ = true;
    revision_ = keeper_.node_.store().current_revision();
    rows_ = keeper_.node_.store().statistics().rows;
    if (what_ != What::kRemoval) keeper_.files_.begin_rows(keeper_.node_.backend().view());
    return false;
  }

  IndexKeeper& keeper_;
  const What what_;
  int64_t revision_ = 0;
  uint64_t rows_ = 0;
  bool begun_ = false, more_ = true;
  const base::Status status_;
};

IndexKeeper::IndexKeeper(Node& node)
    : node_(node),
      options_(g_options),
      files_(node.backend(), node.environment().files, node.config().member_dir(), options_) {}

IndexKeeper::~IndexKeeper() { node_.environment().loop.cancel(timer_); }

uint64_t IndexKeeper::rows_behind() const {
  if (revision_ < 0 && files_.empty()) return node_.store().versions();
  return node_.store().statistics().rows - rows_ + (revision_ < 0 ? files_.rows_behind() : 0);
}

void IndexKeeper::look() {
  if (tasks_ > 0 || node_.stopping()) return;
  const bool writes =
      files_.has_far_too_many() || (node_.store().versions() >= options_.rows_min && rows_behind() >= options_.run_rows);
  if (!writes && !files_.has_unused()) return;
  // Watchers that wait for what these rows were go first, for a while.
  if (writes && postponed_ < kPostponedMax && node_.watchers().is_busy()) {
    if (timer_ != base::kNoTimer) return;
    timer_ = node_.environment().loop.after(kPostponedFor, [this] {
      timer_ = base::kNoTimer;
      ++postponed_;
      look();
    });
    return;
  }
  postponed_ = 0;
  node_.maintainer().run(std::make_unique<Task>(*this, writes ? Task::What::kRowsAndMerge : Task::What::kRemoval));
}

std::unique_ptr<mvcc::Task> IndexKeeper::prepare_compaction() {
  if (files_.empty() || revision_ >= node_.store().compact_revision()) return nullptr;
  return std::make_unique<Task>(*this, Task::What::kRows);
}

void IndexKeeper::forget() {
  files_.forget();
  revision_ = -1;
  rows_ = node_.store().statistics().rows;
}

void IndexKeeper::finish() {
  const uint64_t rows = rows_behind();
  if (node_.store().versions() < options_.rows_min || rows < options_.rows_min || rows > kStopRowsMax) return;
  files_.begin_rows(node_.backend().view());
  while (files_.step()) {
  }
  files_.finish();
}

}  // namespace member
