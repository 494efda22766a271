#include "cli/progress_line.h"

#include <unistd.h>

#include <utility>

#include "net/timer_wait.h"

namespace cli {
namespace {

// Leaves the cursor at the start of the line, so that log output overwrites the progress text.
constexpr std::string_view kEraseLine = "\r\x1b[K";
constexpr auto kInitialDelay = std::chrono::seconds(1);
constexpr auto kInterval = std::chrono::milliseconds(200);

std::string with_commas(uint64_t number) {
  std::string out = std::to_string(number);
  for (size_t at = out.size(); at > 3;) out.insert(at -= 3, ",");
  return out;
}

}  // namespace

ProgressLine::ProgressLine(std::ostream& err, std::string activity)
    : err_(err),
      activity_(std::move(activity)),
      is_terminal_(::isatty(STDERR_FILENO) != 0),
      next_draw_(began_ + kInitialDelay) {}

ProgressLine::~ProgressLine() {
  ended_.set_value();
  if (ticker_.joinable()) ticker_.join();
  if (draws_ > 0) err_ << kEraseLine << std::flush;
}

std::function<void(uint64_t, uint64_t)> ProgressLine::progress() {
  if (!is_terminal_) return nullptr;
  return [this](uint64_t done, uint64_t total) { show(done, total); };
}

void ProgressLine::show(uint64_t done, uint64_t total) {
  const uint64_t percent = total == 0 ? 100 : done * 100 / total;
  if (is_terminal_ && percent_.exchange(percent) != percent) draw(std::to_string(percent) + " %");
}

void ProgressLine::count(uint64_t done, std::string_view unit) {
  if (due()) draw(with_commas(done) + " " + std::string(unit));
}

void ProgressLine::count_read(uint64_t bytes) {
  if (!due()) return;
  draw(after_percent(with_commas(bytes / 1'000'000) + " MB read"));
}

void ProgressLine::count_seconds(asio::io_context& loop) {
  if (!is_terminal_) return;
  timer_ = std::make_unique<asio::steady_timer>(loop, kInitialDelay);
  net::on_expiry(*timer_, lifetime_, [this, &loop] {
    draw_seconds();
    count_seconds(loop);
  });
}

void ProgressLine::count_seconds() {
  if (!is_terminal_) return;
  ticker_ = std::thread([this, ended = ended_.get_future()] {
    for (uint64_t seen = draws_; ended.wait_for(kInitialDelay) == std::future_status::timeout; seen = draws_) {
      if (draws_ == seen) draw_seconds();
    }
  });
}

std::string ProgressLine::after_percent(const std::string& text) const {
  return percent_ == UINT64_MAX ? text : std::to_string(percent_) + " %, " + text;
}

void ProgressLine::draw_seconds() {
  draw(after_percent(std::to_string(std::chrono::duration_cast<std::chrono::seconds>(Clock::now() - began_).count()) + " s"));
}

bool ProgressLine::due() {
  if (!is_terminal_) return false;
  const Clock::time_point now = Clock::now();
  if (now < next_draw_) return false;
  next_draw_ = now + kInterval;
  return true;
}

void ProgressLine::draw(const std::string& progress_text) {
  const std::scoped_lock hold(draw_mutex_);
  ++draws_;
  err_ << std::string(kEraseLine) + activity_ + " " + progress_text + "\r" << std::flush;  // one write
}

class CountingDisk::CountingFile final : public io::ForwardingFile {
 public:
  CountingFile(std::unique_ptr<io::File> file, CountingDisk& disk) : ForwardingFile(std::move(file)), disk_(disk) {}
  base::Result<size_t> read_at(uint64_t offset, char* into, size_t n) const override {
    base::Result<size_t> got = ForwardingFile::read_at(offset, into, n);
    const uint64_t total = disk_.bytes_ += got.ok() ? *got : 0;
    if (std::this_thread::get_id() == disk_.owner_) disk_.on_read_(total);
    return got;
  }

 private:
  CountingDisk& disk_;
};

std::unique_ptr<io::File> CountingDisk::wrap(std::unique_ptr<io::File> file) {
  return std::make_unique<CountingFile>(std::move(file), *this);
}

}  // namespace cli
