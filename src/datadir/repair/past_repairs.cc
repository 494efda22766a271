#include "datadir/repair/past_repairs.h"

#include <algorithm>

#include "base/json/document.h"
#include "cluster/paths.h"

namespace datadir {
namespace {

using std::chrono::milliseconds;

constexpr size_t kRepairsBytesMax = 256u << 10;
constexpr base::Duration kBackoffWindow = std::chrono::hours(1);
constexpr base::Duration kBackoffUnitMin = milliseconds(250);
constexpr size_t kBackoffDoublingsMax = 5;

base::Duration doubled(base::Duration took, int times) {
  base::Duration pause = std::max(took, kBackoffUnitMin);
  for (int i = 0; i < times && pause < kRepairBackoffMax; ++i) pause *= 2;
  return std::min(pause, kRepairBackoffMax);
}

// 0 for anything but a number that is safe to convert to nanoseconds.
int64_t number_in(const nlohmann::json& object, const char* name) {
  constexpr uint64_t kNumberMax = INT64_MAX / 1'000'000;
  const auto found = object.find(name);
  const bool is_valid = found != object.end() && found->is_number_unsigned() && found->get<uint64_t>() <= kNumberMax;
  return is_valid ? found->get<int64_t>() : 0;
}

}  // namespace

void PastRepairs::add(RepairRecord repair) {
  ++total;
  recent.push_back(std::move(repair));
  if (recent.size() > kRepairsListedMax) recent.erase(recent.begin());
}

size_t PastRepairs::count_within(base::Duration span, int64_t now_unix_ms) const {
  const auto is_within = [&](const RepairRecord& repair) { return milliseconds(now_unix_ms - repair.unix_ms) < span; };
  return static_cast<size_t>(std::ranges::count_if(recent, is_within));
}

base::Duration PastRepairs::backoff(int64_t now_unix_ms, const FailedRepairs& failed) const {
  const int doublings = failed.closings + std::min(failed.local_faults, static_cast<int>(kBackoffDoublingsMax));
  const base::Duration after_failure = failed.cost ? doubled(*failed.cost, doublings) : base::Duration(0);
  const size_t count = count_within(kBackoffWindow, now_unix_ms);
  if (count == 0) return after_failure;
  const RepairRecord& last = recent.back();
  const base::Duration delay = doubled(milliseconds(last.took_ms), static_cast<int>(std::min(count - 1, kBackoffDoublingsMax)));
  // The clock may have been set back.
  const auto passed = std::clamp<base::Duration>(milliseconds(now_unix_ms - last.unix_ms), base::Duration(0), delay);
  return std::max(after_failure, delay - passed);
}

PastRepairs load_past_repairs(io::Disk& disk, const std::string& member_dir) {
  PastRepairs past;
  const base::Result<std::string> bytes = io::read_file(disk, cluster::Paths{member_dir}.repairs(), kRepairsBytesMax);
  if (!bytes.ok()) return past;
  const nlohmann::json file = base::parse_json(*bytes);
  const auto recent = file.find("recent");
  if (recent == file.end() || !recent->is_array()) return past;
  for (const nlohmann::json& item : *recent) {
    past.add({number_in(item, "unix_ms"), number_in(item, "took_ms"), base::string_field(item, "cause"),
              base::string_field(item, "source")});
  }
  past.total = std::max(past.total, static_cast<uint64_t>(number_in(file, "total")));
  return past;
}

base::Status save_past_repairs(io::Disk& disk, const std::string& member_dir, const PastRepairs& past) {
  nlohmann::json recent = nlohmann::json::array();
  for (const RepairRecord& repair : past.recent) {
    recent.push_back(
        {{"unix_ms", repair.unix_ms}, {"took_ms", repair.took_ms}, {"cause", repair.cause}, {"source", repair.source}});
  }
  const nlohmann::json file{{"total", past.total}, {"recent", std::move(recent)}};
  return io::write_file_durably(disk, cluster::Paths{member_dir}.repairs(), base::dump_json(file, 2) + "\n");
}

}  // namespace datadir
