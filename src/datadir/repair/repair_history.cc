#include "datadir/repair/repair_history.h"

#include <algorithm>

#include "base/json/document.h"

namespace datadir {
namespace {

using std::chrono::milliseconds;

constexpr size_t kHistoryBytesMax = 256u << 10;
constexpr base::Duration kBackoffWindow = std::chrono::hours(1);
constexpr base::Duration kBackoffUnitMin = milliseconds(250);
constexpr size_t kBackoffDoublingsMax = 5;

std::string history_path(const std::string& member_dir) { return member_dir + "/repairs.json"; }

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

void RepairHistory::add(RepairRecord repair) {
  ++total;
  recent.push_back(std::move(repair));
  if (recent.size() > kRepairsListedMax) recent.erase(recent.begin());
}

size_t RepairHistory::count_within(base::Duration span, int64_t now_unix_ms) const {
  const auto is_within = [&](const RepairRecord& repair) { return milliseconds(now_unix_ms - repair.unix_ms) < span; };
  return static_cast<size_t>(std::ranges::count_if(recent, is_within));
}

base::Duration RepairHistory::backoff(int64_t now_unix_ms, const FailedRepairs& failed) const {
  const base::Duration after_failure = failed.cost ? doubled(*failed.cost, failed.closings) : base::Duration(0);
  const size_t count = count_within(kBackoffWindow, now_unix_ms);
  if (count == 0) return after_failure;
  const RepairRecord& last = recent.back();
  const base::Duration delay = doubled(milliseconds(last.took_ms), static_cast<int>(std::min(count - 1, kBackoffDoublingsMax)));
  // The clock may have been set back.
  const auto passed = std::clamp<base::Duration>(milliseconds(now_unix_ms - last.unix_ms), base::Duration(0), delay);
  return std::max(after_failure, delay - passed);
}

RepairHistory load_repair_history(io::Disk& disk, const std::string& member_dir) {
  RepairHistory history;
  const base::Result<std::string> bytes = io::read_file(disk, history_path(member_dir), kHistoryBytesMax);
  if (!bytes.ok()) return history;
  const nlohmann::json file = base::parse_json(*bytes);
  const auto recent = file.find("recent");
  if (recent == file.end() || !recent->is_array()) return history;
  for (const nlohmann::json& item : *recent) {
    const auto replays = item.find("replays_log");
    history.add({number_in(item, "unix_ms"), number_in(item, "took_ms"), base::string_field(item, "cause"),
                 base::string_field(item, "source"), replays != item.end() && *replays == true});
  }
  history.total = std::max(history.total, static_cast<uint64_t>(number_in(file, "total")));
  return history;
}

base::Status save_repair_history(io::Disk& disk, const std::string& member_dir, const RepairHistory& history) {
  nlohmann::json recent = nlohmann::json::array();
  for (const RepairRecord& repair : history.recent) {
    recent.push_back({{"unix_ms", repair.unix_ms},
                      {"took_ms", repair.took_ms},
                      {"cause", repair.cause},
                      {"source", repair.source},
                      {"replays_log", repair.replays_log}});
  }
  const nlohmann::json file{{"total", history.total}, {"recent", std::move(recent)}};
  return io::write_file_durably(disk, history_path(member_dir), base::dump_json(file, 2) + "\n");
}

}  // namespace datadir
