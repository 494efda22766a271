#include "modes/benchmark/report.h"

#include <absl/strings/ascii.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cmath>
#include <format>

#include "base/json/writer.h"
#include "base/log.h"
#include "base/metrics.h"
#include "cli/text.h"

namespace cli::benchmark {
namespace {

constexpr size_t kReserveMax = 16 << 20;  // results; more find room as they come
constexpr int kBuckets = 10;              // and one for the slowest
constexpr uint64_t kBarCells = 40;

constexpr std::array<size_t, 8> kLevelsPerMille = {100, 250, 500, 750, 900, 950, 990, 999};

// The latency in seconds at each level. No result serves two levels, so the top levels of a short run are 0.
std::map<size_t, double> latency_by_level(const std::vector<int64_t>& ascending_ns) {
  std::map<size_t, double> latencies;
  size_t index = 0;
  for (const size_t level : kLevelsPerMille) {
    index = std::max(index + 1, (ascending_ns.size() * level + 999) / 1000);
    latencies[level] = index < ascending_ns.size() ? static_cast<double>(ascending_ns[index]) / 1e9 : 0;
  }
  return latencies;
}

// Milliseconds with four digits.
std::string perfdash_ms(double seconds) { return base::metrics::number_text(std::round(seconds * 1000 * 10000) / 10000); }

}  // namespace

std::string time_with_unit(double seconds) {
  const char* unit = "s";
  double value = seconds;
  for (const char* smaller : {"ms", "µs", "ns"}) {
    if (value == 0 || value >= 0.99995) break;  // It rounds to 1.000 or more.
    value *= 1000;
    unit = smaller;
  }
  return std::format("{:.{}f} {}", value, value == 0 ? 0 : value < 9.9995 ? 3 : value < 99.995 ? 2 : 1, unit);
}

Report::Report(ReportOptions options, size_t expected) : options_(options) {
  took_ns_.reserve(std::min(expected, kReserveMax));
}

void Report::add_to_second(int64_t second, base::Duration took) {
  Second& at = seconds_[second];
  at.min = at.count == 0 ? took : std::min(at.min, took);
  at.max = std::max(at.max, took);
  at.sum += took;
  ++at.count;
}

void Report::sort() {
  if (!sorted_) std::sort(took_ns_.begin(), took_ns_.end());
  sorted_ = true;
}

std::string Report::number(double value) const {
  return options_.precise ? base::metrics::number_text(value) : std::format("{:.{}f}", value, options_.units ? 1 : 4);
}

base::Duration Report::percentile(double percent) {
  if (took_ns_.empty()) return base::Duration(0);
  sort();
  const auto rank = static_cast<size_t>(std::ceil(percent * static_cast<double>(took_ns_.size()) / 100));
  return base::Duration(took_ns_[std::clamp<size_t>(rank, 1, took_ns_.size()) - 1]);
}

Report::Numbers Report::numbers(base::Duration total) {
  if (took_ns_.empty()) return {};
  sort();
  const double count = static_cast<double>(took_ns_.size());
  double sum = 0, squares = 0;
  for (size_t i = 0; i < took_ns_.size(); ++i) sum += at(i);
  for (size_t i = 0; i < took_ns_.size(); ++i) squares += (at(i) - sum / count) * (at(i) - sum / count);
  return {at(took_ns_.size() - 1), std::sqrt(squares / count), count / std::chrono::duration<double>(total).count()};
}

std::string Report::summary(double total) const {
  double sum = 0, squares = 0;
  for (size_t i = 0; i < took_ns_.size(); ++i) sum += at(i);
  const double average = sum / static_cast<double>(took_ns_.size());
  for (size_t i = 0; i < took_ns_.size(); ++i) squares += (at(i) - average) * (at(i) - average);
  const double deviation = std::sqrt(squares / static_cast<double>(took_ns_.size()));
  const double slowest = at(took_ns_.size() - 1), fastest = at(0);
  std::string out = "\nSummary:\n  Total:\t" + seconds(total) + ".\n";
  if (shows_latency()) {
    out += std::format("  Slowest:\t{}.\n  Fastest:\t{}.\n  Average:\t{}.\n  Stddev:\t{}.\n", seconds(slowest),
                       seconds(fastest), seconds(average), seconds(deviation));
  }
  return out + "  Requests/sec:\t" + number(static_cast<double>(took_ns_.size()) / total) + "\n";
}

std::string Report::histogram() const {
  const double fastest = at(0), slowest = at(took_ns_.size() - 1);
  std::array<double, kBuckets + 1> limits{};
  std::array<uint64_t, kBuckets + 1> counts{};
  for (int i = 0; i < kBuckets; ++i) limits[static_cast<size_t>(i)] = fastest + (slowest - fastest) / kBuckets * i;
  limits[kBuckets] = slowest;
  size_t bucket = 0;
  for (size_t i = 0; i < took_ns_.size(); ++i) {
    while (bucket < kBuckets && at(i) > limits[bucket]) ++bucket;
    ++counts[bucket];
  }
  const uint64_t most = *std::max_element(counts.begin(), counts.end());
  std::string out = "\nResponse time histogram:\n";
  for (size_t i = 0; i < limits.size(); ++i) {
    out += options_.units ? std::format("  {:<8} [{:>{}}] |", seconds(limits[i]), counts[i], std::to_string(most).size())
                          : std::format("  {} [{}]\t|", number(limits[i]), counts[i]);
    for (uint64_t cell = counts[i] * kBarCells / most; cell > 0; --cell) out += "∎";
    out += "\n";
  }
  return out;
}

std::string Report::percentiles() const {
  std::string out = "\nLatency distribution:\n";
  for (const auto& [level, latency] : latency_by_level(took_ns_)) {
    if (latency > 0) out += std::format("  {:g}% in {}.\n", static_cast<double>(level) / 10, seconds(latency));
  }
  return out;
}

std::string Report::time_series() const {
  std::string out =
      "\nSample in one second (unix latency throughput):\n"
      "UNIX-SECOND,MIN-LATENCY-MS,AVG-LATENCY-MS,MAX-LATENCY-MS,AVG-THROUGHPUT\n";
  if (seconds_.empty()) return out;
  const int64_t last = seconds_.rbegin()->first;
  for (int64_t second = seconds_.begin()->first; second <= last; ++second) {
    const auto found = seconds_.find(second);
    const Second at = found == seconds_.end() ? Second{} : found->second;
    const int64_t average = at.count == 0 ? 0 : at.sum.count() / at.count;
    using base::log::duration_text;
    out += std::to_string(second) + "," + duration_text(at.min.count()) + "," + duration_text(average) + "," +
           duration_text(at.max.count()) + "," + std::to_string(at.count) + "\n";
  }
  return out;
}

std::string Report::text(base::Duration total) {
  sort();
  std::string out;
  if (!took_ns_.empty()) {
    out = summary(std::chrono::duration<double>(total).count());
    if (shows_latency()) out += histogram() + percentiles();
    if (options_.sample) out += time_series() + "\n";
  }
  if (!errors_.empty()) out += "\nError distribution:\n";
  for (const auto& [text, count] : errors_) out += "  [" + std::to_string(count) + "]\t" + text + "\n";
  return out;
}

std::string Report::perfdash(std::string_view operation) {
  sort();
  std::string name(operation);
  absl::AsciiStrToUpper(&name);
  base::JsonWriter json;
  json.indent(2).begin_object().field("version", "v1");
  json.key("dataItems").begin_array().begin_object();
  json.key("data").begin_object();
  const std::map<size_t, double> latencies = latency_by_level(took_ns_);
  for (const size_t percent : {50u, 90u, 99u}) {
    json.key("Perc" + std::to_string(percent)).raw(perfdash_ms(latencies.at(10 * percent)));
  }
  json.end_object();
  json.key("labels").begin_object().field("Operation", name).end_object();
  json.field("unit", "ms");
  return json.end_object().end_array().end_object().take();
}

}  // namespace cli::benchmark
