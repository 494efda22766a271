#include "lifecycle/export_limits.h"

#include <algorithm>
#include <optional>
#include <utility>

namespace lifecycle {
namespace {

constexpr uint64_t kExportBytesPerMs = 500;
// The manual promises five minutes and an hour. The difference is for the wait until the next check, and for the copy.
constexpr base::Duration kBusyExportPause = std::chrono::minutes(4), kIdleExportPause = std::chrono::minutes(55);
constexpr uint64_t kBusyEntriesMin = 100;
// It promises five seconds for a stop. The difference is for the last sync, and for closing the store.
constexpr base::Duration kExportAtStopMax = std::chrono::seconds(4);
constexpr base::Duration kSpeedSample = std::chrono::milliseconds(500);

}  // namespace

base::Duration export_cost(uint64_t bytes) { return std::chrono::milliseconds(bytes / kExportBytesPerMs); }

bool is_export_due(base::Duration age, uint64_t entries_behind, uint64_t bytes) {
  const base::Duration pause = entries_behind >= kBusyEntriesMin ? kBusyExportPause : kIdleExportPause;
  return entries_behind > 0 && age >= std::max(pause, export_cost(bytes));
}

datadir::WriteCheck limit_export_at_stop(const base::Clock& clock, datadir::MemberDatabase database) {
  return [&clock, database = std::move(database), deadline = clock.now() + kExportAtStopMax,
          began = std::optional<base::Instant>()](uint64_t done, uint64_t total) mutable -> base::Status {
    const base::Instant now = clock.now();
    if (!began) began = now;
    const base::Duration took = now - *began;
    const double steps_left = static_cast<double>(total - done) / static_cast<double>(std::max<uint64_t>(done, 1));
    if (now > deadline || (took >= kSpeedSample && took * steps_left > deadline - now)) {
      return {base::Code::kDeadlineExceeded,
              "the store is too large to write it during a stop; run `etcdutl migrate` before you start Go etcd"};
    }
    // The first half of the work only measures the file.
    return database.check_room(total / 2, std::min(total / 2, total - done));
  };
}

}  // namespace lifecycle
