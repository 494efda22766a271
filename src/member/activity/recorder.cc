#include "member/activity/recorder.h"

#include <algorithm>
#include <format>
#include <limits>
#include <memory>
#include <numeric>
#include <utility>

#include "base/brief_log.h"
#include "base/debug/process_metrics.h"
#include "base/verify.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "member/alarms.h"
#include "member/backup_service.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/integrity/self_repair.h"
#include "member/maintenance/maintainer.h"
#include "member/metrics.h"
#include "peer/transport.h"

namespace member {
namespace {

constexpr base::Duration kSampleSpanMin = std::chrono::seconds(1);
constexpr base::Duration kSampleSpanMax = 2 * ActivityLog::kSampleInterval;
constexpr base::Duration kProcessMeasurementLead = std::chrono::seconds(1);  // before the sample ends
constexpr base::Duration kPauseReportedMin = std::chrono::seconds(3);        // The peers' streams may have timed out.
constexpr base::Duration kReconnectionTime = std::chrono::seconds(5);
constexpr std::string_view kMethodsWithFailures[] = {"/etcdserverpb.KV/Range", "/etcdserverpb.KV/Put",
                                                     "/etcdserverpb.KV/DeleteRange", "/etcdserverpb.KV/Txn",
                                                     "/etcdserverpb.Lease/LeaseGrant"};

template <class Number>
uint32_t saturated(Number value) {
  return static_cast<uint32_t>(std::clamp<double>(static_cast<double>(value), 0, std::numeric_limits<uint32_t>::max()));
}

uint64_t observations_in(std::span<const uint64_t> counts) {
  return std::accumulate(counts.begin(), counts.end(), uint64_t{0});
}

void add_bucket_counts(const base::metrics::Histogram& histogram, std::vector<uint64_t>& counts) {
  counts.resize(histogram.bounds().size() + 1);
  for (size_t i = 0; i < counts.size(); ++i) counts[i] += histogram.bucket(i);
}

}  // namespace

uint32_t p99_us_between(std::span<const double> bounds, std::span<const uint64_t> before, std::span<const uint64_t> after) {
  double rank = 0.99 * static_cast<double>(observations_in(after) - observations_in(before));
  if (rank == 0) return 0;
  double lower = 0;
  for (size_t i = 0; i < bounds.size(); ++i) {
    const auto count = static_cast<double>(after[i] - (before.empty() ? 0 : before[i]));
    if (rank <= count) return saturated(1e6 * (lower + (bounds[i] - lower) * rank / count) + 0.5);
    rank -= count;
    lower = bounds[i];
  }
  return saturated(1e6 * lower + 0.5);
}

base::Instant ActivityRecorder::now() const { return parts_.environment.loop.clock().now(); }

void ActivityRecorder::start() {
  is_running_ = true;
  last_ = read_metrics();
  measure_process();
  record_repairs();
  activity_.add(now(), {historypb::Event::START, parts_.config.name + " started", ""});
  poll();
}

void ActivityRecorder::on_ready() {
  view_ = current_view();
  viewed_at_ = now();
  // The first leader counts as an election.
  ClusterView before = *view_;
  before.leader = base::kNoNode;
  before.term = 0;
  for (ActivityLog::Event& event : events_between(before, *view_)) activity_.add(now(), std::move(event));
}

void ActivityRecorder::stop(const std::string& damage) {
  if (!std::exchange(is_running_, false)) return;
  finish_sample();
  if (damage.empty()) return;
  activity_.add(now(), {historypb::Event::REPAIR, parts_.config.name + " closed for a repair: " + damage, ""});
}

historypb::MemberHistory ActivityRecorder::report(base::Duration range) {
  if (is_running_) record_changes();
  const Reading reading = read_metrics();
  const std::optional<ActivityLog::Sample> unfinished = is_running_ ? sample_until(reading) : std::nullopt;
  historypb::MemberHistory out = activity_.report(reading.at, range, unfinished ? &*unfinished : nullptr);
  out.set_cluster_id(parts_.membership.cluster_id());
  out.set_id(parts_.consensus.id().value());
  out.set_has_backup(parts_.maintainer.backup() != nullptr);
  return out;
}

void ActivityRecorder::poll() {
  if (!is_running_) return;
  record_repairs();
  record_changes();
  const base::Duration left = last_.at + ActivityLog::kSampleInterval - now();
  if (left <= kProcessMeasurementLead && !std::exchange(is_process_measured_, true)) measure_process();
  if (left <= base::Duration::zero()) finish_sample();
  parts_.environment.loop.after(kPollInterval, [this] { poll(); });
}

// --- events ---

// The repairs are read from the data directory, so they include those of earlier processes.
void ActivityRecorder::record_repairs() {
  const datadir::PastRepairs& repairs = parts_.repair.past();
  if (std::exchange(repairs_recorded_, repairs.total) == repairs.total) return;
  const std::string& name = parts_.config.name;
  const int64_t unix_ms = parts_.environment.loop.clock().unix_ns() / 1'000'000;
  for (const datadir::RepairRecord& repair : repairs.recent) {
    const std::chrono::milliseconds age(unix_ms - std::clamp<int64_t>(repair.unix_ms, 0, unix_ms));
    activity_.add(now() - age, {historypb::Event::REPAIR, name + " was repaired from " + repair.source + ": " + repair.cause,
                                "repair of " + name + " at " + std::to_string(repair.unix_ms)});
  }
}

// After this process has been frozen, the peers seem lost, although they were there all the time.
void ActivityRecorder::record_own_pause() {
  const base::Instant began = std::exchange(viewed_at_, now());
  if (now() - began < kPauseReportedMin) return;
  const auto seconds = std::chrono::round<std::chrono::seconds>(now() - began);
  const std::string text = std::format("{} did not run for {} s", parts_.config.name, seconds.count());
  base::log::notice(text);
  activity_.add(began, {historypb::Event::CONNECTION, text, ""});
  reconnected_by_ = now() + kReconnectionTime;
}

void ActivityRecorder::record_changes() {
  if (!view_) return;
  record_own_pause();
  ClusterView view = current_view();
  for (ActivityLog::Event& event : events_between(*view_, view)) {
    base::log::notice(event.text);
    activity_.add(now(), std::move(event));
  }
  view_ = std::move(view);
}

ClusterView ActivityRecorder::current_view() {
  ClusterView view{{}, parts_.leader(), parts_.consensus.term().value(), parts_.alarms.all()};
  if (view.leader == base::kNoNode && view_) view.term = view_->term;
  const peer::Transport* const peers = parts_.environment.peers;
  for (const auto& [id, member] : parts_.membership.members()) {
    // The kernel keeps the streams of a frozen member open, and only its silence shows.
    const bool is_reached = id == parts_.consensus.id() || (peers != nullptr && peers->reaches(id) && peers->is_linked(id));
    if (is_reached) ever_reached_.insert(id);
    const bool was_lost = view_ && view_->members.contains(id) && view_->members.at(id).is_lost;
    const bool may_be_lost = ever_reached_.contains(id) && (was_lost || now() >= reconnected_by_);
    view.members[id] = {member.name, member.is_learner, !is_reached && may_be_lost};
  }
  return view;
}

// --- samples ---

// Reading /proc takes milliseconds if there are many connections, so a worker does it.
void ActivityRecorder::measure_process() {
  const Environment& environment = parts_.environment;
  base::Worker& worker = environment.side_workers.empty() ? environment.helper : *environment.side_workers.front();
  const auto figures = std::make_shared<base::metrics::ProcessFigures>();
  const auto on_measured = [this, figures] {
    const std::chrono::duration<double> elapsed = now() - measured_at_.value_or(now());
    if (elapsed >= kSampleSpanMin) cpu_permille_ = saturated(1000 * (figures->cpu_seconds - cpu_seconds_) / elapsed.count());
    cpu_seconds_ = figures->cpu_seconds;
    memory_kib_ = saturated(figures->resident_bytes >> 10);
    measured_at_ = now();
  };
  worker.submit([figures] { *figures = base::metrics::read_process_figures(); }, on_measured);
}

ActivityRecorder::Reading ActivityRecorder::read_metrics() const {
  Reading reading;
  reading.at = now();
  for (const auto& [labels, histogram] : parts_.environment.metrics.request_durations()) {
    const std::string_view type = labels.first;
    if (type == "Range" || type == "ReadonlyTxn") add_bucket_counts(*histogram, reading.reads);
    if (type == "Put" || type == "DeleteRange" || type == "Txn") add_bucket_counts(*histogram, reading.writes);
  }
  add_bucket_counts(parts_.environment.metrics.wal_fsync_duration, reading.syncs);
  // The histograms follow etcd, which counts a write that fails at apply as good, and omits most refusals.
  for (const std::string_view path : kMethodsWithFailures) {
    const GrpcMethodMetrics* const method = parts_.environment.metrics.grpc_method(path);
    VERIFY(method != nullptr);
    for (const base::metrics::Counter* ended : std::span(method->handled).subspan(1)) reading.failures += ended->value();
  }
  return reading;
}

std::optional<ActivityLog::Sample> ActivityRecorder::sample_until(const Reading& reading) const {
  const base::Duration span = reading.at - last_.at;
  if (span < kSampleSpanMin || span > kSampleSpanMax) return std::nullopt;
  const Metrics& metrics = parts_.environment.metrics;
  ActivityLog::Sample sample;
  sample.begin = last_.at;
  sample.end = reading.at;
  sample.reads = saturated(observations_in(reading.reads) - observations_in(last_.reads));
  sample.writes = saturated(observations_in(reading.writes) - observations_in(last_.writes));
  sample.failures = saturated(reading.failures - last_.failures);
  if (!metrics.request_durations().empty()) {
    const std::vector<double>& bounds = metrics.request_durations().begin()->second->bounds();
    sample.read_p99_us = p99_us_between(bounds, last_.reads, reading.reads);
    sample.write_p99_us = p99_us_between(bounds, last_.writes, reading.writes);
  }
  sample.sync_p99_us = p99_us_between(metrics.wal_fsync_duration.bounds(), last_.syncs, reading.syncs);
  sample.store_kib = saturated(parts_.db_size_bytes() >> 10);
  sample.memory_kib = memory_kib_;
  sample.cpu_permille = cpu_permille_;
  BackupService* const backup = parts_.maintainer.backup();
  const std::optional<browsepb::BackupState> state = backup != nullptr ? backup->state() : std::nullopt;
  if (state) sample.backup_lag_ms = saturated(state->behind_ms());
  return sample;
}

void ActivityRecorder::finish_sample() {
  Reading reading = read_metrics();
  if (const std::optional<ActivityLog::Sample> sample = sample_until(reading)) activity_.add(*sample);
  last_ = std::move(reading);
  is_process_measured_ = false;
}

}  // namespace member
