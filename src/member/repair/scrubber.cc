#include "member/repair/scrubber.h"

#include <algorithm>
#include <deque>
#include <utility>

#include "base/log.h"
#include "io/overlay_disk.h"
#include "member/metrics.h"
#include "storage/damage.h"
#include "storage/leveldb/leveldb_log.h"
#include "storage/leveldb/leveldb_table.h"
#include "storage/wal/reader.h"

namespace member {
namespace {

using base::Result;
using base::Status;

// The first pass comes early, or a member that restarts daily would never make one.
constexpr int kFirstPassDivisor = 24;
constexpr base::Duration kScrubRetryPause = std::chrono::milliseconds(300);
constexpr int kScrubTriesMax = 10;  // then a step that keeps failing in different ways is skipped
constexpr uint64_t kScrubValueStepBytes = 1u << 20;
constexpr uint64_t kScrubRowCostBytes = 256;  // added for each row, whose cost is CPU time

}  // namespace

// The steps that remain. A step that fails stays at the front, until skip().
class Scrubber::Pass {
 public:
  Pass(const cluster::Config& config, io::Disk& disk, const storage::LevelDbEngine& store)
      : disk_(disk), store_(store), store_dir_(config.member_dir() + "/store"), wal_dir_(config.effective_wal_dir()) {}

  // On the worker. Returns the bytes that it has read.
  Result<uint64_t> step() {
    const Step now = steps_.front();
    Result<uint64_t> bytes = run(now);
    if (bytes.ok()) skip();
    return bytes;
  }
  void skip() { steps_.pop_front(); }
  bool done() const { return steps_.empty(); }
  bool is_at_log() const { return steps_.front().kind == Kind::kListSegments || steps_.front().kind == Kind::kSegment; }

 private:
  enum class Kind { kManifest, kTable, kValueFiles, kValues, kListSegments, kSegment };
  struct Step {
    Kind kind;
    std::string name;  // a path; for kValues, the first row
  };

  Result<uint64_t> run(const Step& step) {
    switch (step.kind) {
      case Kind::kManifest:
        return list_tables();
      case Kind::kTable:
        return check_table(step.name);
      case Kind::kValueFiles:
        return find_value_files();
      case Kind::kValues:
        return read_values(step.name);
      case Kind::kListSegments:
        return list_segments();
      case Kind::kSegment:
        break;
    }
    return check_segment(step.name);
  }

  // The checks of a start. The overlay keeps their writes in memory.
  Result<storage::LevelDbFiles> read_manifest() const {
    io::OverlayDisk unchanged(disk_);
    return storage::check_leveldb(unchanged, store_dir_);
  }

  Result<uint64_t> list_tables() {
    const Result<storage::LevelDbFiles> files = read_manifest();
    if (!files.ok()) return files.status();
    if (files->order.empty()) return Status(base::Code::kDataLoss, "the files of " + store_dir_ + " are missing");
    for (const std::string& path : files->tables) steps_.push_back({Kind::kTable, path});
    return uint64_t{0};
  }

  Result<uint64_t> check_table(const std::string& path) const {
    const Result<io::FileInfo> info = disk_.stat(path);
    const Status checked = info.ok() ? storage::check_table(disk_, path).status() : info.status();
    if (checked.ok()) return info->size_bytes;
    const Result<storage::LevelDbFiles> files = read_manifest();
    if (!files.ok()) return files.status();
    if (std::ranges::count(files->tables, path) > 0) return checked;
    return uint64_t{0};  // LevelDB has compacted it away.
  }

  Result<uint64_t> find_value_files() {
    if (Status found = store_.check_value_files_exist(); !found.ok()) return found;
    if (store_.apart_bytes() > 0) steps_.push_back({Kind::kValues, std::string(1, '\0')});
    return uint64_t{0};
  }

  // Each step has an iterator of its own, so that the pass keeps no old data on disk.
  Result<uint64_t> read_values(const std::string& first) {
    const std::unique_ptr<storage::EngineIterator> row = store_.iterate();
    uint64_t bytes = 0;
    for (row->seek(first); row->valid(); row->next()) {
      if (bytes >= kScrubValueStepBytes) {
        steps_.push_back({Kind::kValues, std::string(row->key())});
        return bytes;
      }
      bytes += row->value().size() + kScrubRowCostBytes;
    }
    return row->status().ok() ? Result<uint64_t>(bytes) : row->status();
  }

  Result<uint64_t> list_segments() {
    const Result<std::vector<std::string>> names = disk_.list(wal_dir_);
    if (!names.ok()) return names.status();
    for (const std::string& name : *names) {
      if (!name.ends_with(".wal")) continue;
      newest_segment_ = io::join(wal_dir_, name);
      steps_.push_back({Kind::kSegment, newest_segment_});
    }
    if (newest_segment_.empty()) return Status(base::Code::kDataLoss, "wal: no segment in " + wal_dir_);
    return uint64_t{0};
  }

  Result<uint64_t> check_segment(const std::string& path) const {
    const Result<std::unique_ptr<io::File>> file = disk_.open(path, io::OpenMode::kRead);
    if (file.status().code() == base::Code::kNotFound) return uint64_t{0};  // purged
    if (!file.ok()) return file.status();
    storage::wal::LogReader reader({{path, file->get()}});
    if (Status read = reader.read_all([](uint32_t, std::string_view) { return Status(); }); !read.ok()) return read;
    if (reader.torn_bytes() > 0 && path != newest_segment_) {
      return Status(base::Code::kDataLoss, "wal: incomplete record in " + reader.position());
    }
    return reader.end_offset();
  }

  io::Disk& disk_;
  const storage::LevelDbEngine& store_;
  const std::string store_dir_, wal_dir_;
  std::deque<Step> steps_{{Kind::kManifest, {}}, {Kind::kValueFiles, {}}, {Kind::kListSegments, {}}};
  std::string newest_segment_;
};

Scrubber::Scrubber(const cluster::Config& config, const Environment& environment, const storage::LevelDbEngine* store,
                   std::function<void(const Outcome&)> done)
    : config_(config), environment_(environment), store_(store), done_(std::move(done)) {}

void Scrubber::start() {
  if (store_ == nullptr || config_.scrub_interval <= base::Duration(0)) return;
  after(config_.scrub_interval / kFirstPassDivisor, &Scrubber::begin_pass);
}

void Scrubber::stop() {
  stopped_ = true;
  environment_.loop.cancel(timer_);
}

void Scrubber::after(base::Duration pause, void (Scrubber::*next)()) {
  timer_ = environment_.loop.after(pause, [this, next] { (this->*next)(); });
}

void Scrubber::begin_pass() {
  pass_ = std::make_shared<Pass>(config_, environment_.files, *store_);
  began_ = environment_.loop.clock().now();
  outcome_ = {};
  step();
}

void Scrubber::step() {
  if (pass_->done() || !outcome_.store.ok()) return finish_pass();
  const auto bytes = std::make_shared<Result<uint64_t>>(uint64_t{0});
  base::Worker& worker = environment_.side_workers.empty() ? environment_.helper : *environment_.side_workers.back();
  worker.submit([pass = pass_, bytes] { *bytes = pass->step(); },
                [this, bytes] {
                  if (!stopped_) finish_step(*bytes);
                });
}

void Scrubber::finish_step(const Result<uint64_t>& bytes) {
  failures_ = bytes.status() == suspected_ ? failures_ + 1 : 1;
  suspected_ = bytes.status();
  const bool is_confirmed = !bytes.ok() && failures_ >= kScrubConfirmations;
  if (!bytes.ok() && !is_confirmed && ++tries_ < kScrubTriesMax) return after(kScrubRetryPause, &Scrubber::step);
  failures_ = tries_ = 0;
  if (bytes.ok()) {
    environment_.metrics.scrub_read_bytes.add(*bytes);
    const auto pause = std::chrono::microseconds(static_cast<int64_t>(*bytes * 1'000'000 / kScrubBytesPerSecond));
    return after(pause, &Scrubber::step);
  }
  if (!is_confirmed || !storage::is_unreadable(suspected_)) {
    base::log::warn("the scrub skipped a file", {{"error", suspected_}});
  } else if (pass_->is_at_log()) {
    outcome_.log = suspected_;
  } else {
    outcome_.store = suspected_;
  }
  pass_->skip();
  step();
}

void Scrubber::finish_pass() {
  pass_.reset();
  const base::Clock& clock = environment_.loop.clock();
  const base::Duration took = clock.now() - began_;
  const bool is_damaged = !outcome_.store.ok() || !outcome_.log.ok();
  base::log::info("finished a scrub", {{"found-damage", is_damaged}, base::log::Field::duration("took", took.count())});
  const int64_t unix_seconds = clock.unix_ns() / 1'000'000'000;
  environment_.metrics.scrub_last.set(static_cast<double>(unix_seconds));
  after(std::max(config_.scrub_interval - took, kScrubRetryPause), &Scrubber::begin_pass);
  done_(outcome_);
}

}  // namespace member
