// The inspecting step of steps.h.
#include <asio.hpp>

#include "base/log.h"
#include "datadir/repair/log_repair.h"
#include "lifecycle/steps.h"

namespace lifecycle {

datadir::WaitForLock StepContext::wait_for_store() const {
  static constexpr auto kPause = std::chrono::milliseconds(50);
  static constexpr auto kLogAfter = std::chrono::seconds(10);
  return [this, began = base::RealClock().now(), logged = false]() mutable {
    const base::Duration took = base::RealClock().now() - began;
    if (!logged && took >= kLogAfter) {
      logged = true;
      base::log::info("db file is flocked by another process, or taking too long",
                      {{"path", config.member_dir()}, base::log::Field::duration("took", took.count()), base::log::shown()});
    }
    asio::io_context loop;
    asio::steady_timer(loop, kPause).wait();
    return !stop.stop_requested();
  };
}

Event inspect(const cluster::Config& config, io::Disk& disk, const base::Clock& clock, const datadir::WaitForLock& wait,
              const base::Status& open_error) {
  if (!datadir::is_store_suspect(config, disk, open_error)) return Event(std::in_place_type<event::Inspected>);
  base::Result<datadir::DirectoryState> directory = datadir::classify_directory(config, disk, wait, open_error);
  if (datadir::repair_log_if_damaged(config, disk, clock, wait, directory)) return event::Done();
  // Opening reports what keeps the directory from being examined.
  return directory.ok() ? event::Inspected{std::move(*directory)} : event::Inspected();
}

}  // namespace lifecycle
