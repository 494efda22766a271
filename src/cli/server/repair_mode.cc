#include "cli/server/repair_mode.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "cli/server/notify.h"
#include "datadir/repair/repair_history.h"
#include "member/metrics.h"
#include "storage/recovery_advice.h"
#include "web/http_access.h"

namespace cli {
namespace {

constexpr base::Duration kRepairPauseMin = std::chrono::milliseconds(100), kRepairPauseMax = std::chrono::seconds(2);
constexpr base::Duration kRepairLogInterval = std::chrono::seconds(30);

}  // namespace

RepairMode::RepairMode(const cluster::Config& config, io::Disk& disk, base::Loop& loop, base::Worker& worker,
                       datadir::RepairPlan plan, datadir::FetchSnapshot fetch, RequestLeaderSnapshot request_leader_snapshot,
                       std::function<void(const base::Status&)> done)
    : config_(config),
      disk_(disk),
      loop_(loop),
      worker_(worker),
      plan_(std::move(plan)),
      fetch_(std::move(fetch)),
      request_leader_snapshot_(std::move(request_leader_snapshot)),
      done_(std::move(done)) {}

void RepairMode::start() {
  base::log::warn("starting the repair of the store",
                  {{"local-member-id", base::hex(plan_.self.value())}, {"cause", plan_.cause}});
  (void)notify_service_manager("STATUS=repairing the store from a peer");
  const datadir::RepairHistory history = datadir::load_repair_history(disk_, config_.member_dir());
  repairs_ = history.total;
  const int64_t now_ms = loop_.clock().unix_ns() / 1'000'000;
  const base::Duration backoff = history.backoff(now_ms);
  if (const size_t recent = history.count_within(std::chrono::hours(24), now_ms); recent > 0) {
    base::log::warn("the store needs repeated repairs; check this member's disk and memory",
                    {{"data-dir", config_.data_dir},
                     {"repairs-in-last-day", recent},
                     base::log::Field::duration("backoff", backoff.count())});
  }
  loop_.after(backoff, [this] { attempt(); });
}

void RepairMode::attempt() {
  datadir::RepairPlan plan = plan_;
  datadir::FetchSnapshot fetch = fetch_;
  const bool has_snapshot = leader_snapshot_ != nullptr && leader_snapshot_->received().has_value();
  if (has_snapshot) {
    const LeaderSnapshot::Received received = *leader_snapshot_->received();
    const auto known = std::ranges::find(plan_.peers, received.leader, &cluster::Member::id);
    plan.peers = {known != plan_.peers.end() ? *known : cluster::Member{received.leader, {}, {}, {}, false}};
    fetch = [&disk = disk_, received](const datadir::SnapshotRequest& request) {
      const base::Status moved = disk.rename(received.path, request.path);
      return moved.ok() ? base::Result<base::Term>(received.term) : moved;
    };
  }
  const auto result = std::make_shared<base::Status>();
  worker_.submit(
      [this, result, plan, fetch, number = attempts_++] {
        *result = datadir::repair_store(config_, disk_, loop_.clock(), plan, fetch, number);
      },
      [this, result, has_snapshot, began = loop_.clock().now()] {
        if (has_snapshot && !result->ok()) leader_snapshot_->discard();
        finish_attempt(*result, loop_.clock().now() - began);
      });
}

void RepairMode::finish_attempt(const base::Status& result, base::Duration took) {
  if (result.ok() || result.code() == base::Code::kAborted) {
    (void)notify_service_manager("STATUS=");
    return done_(result);
  }
  if (result.code() == base::Code::kUnimplemented && leader_snapshot_ == nullptr) leader_snapshot_ = request_leader_snapshot_();
  const base::Instant now = loop_.clock().now();
  if (result.text() != last_error_ || now >= next_log_at_) {
    last_error_ = result.text();
    next_log_at_ = now + kRepairLogInterval;
    base::log::warn("waiting for a healthy member to repair the store from",
                    {{"cause", plan_.cause},
                     {"error", result},
                     {"advice", "start a member whose data is sound; if there is none, stop this one and " +
                                    std::string(storage::kRecoveryAdvice)}});
  }
  pause_ = std::clamp(2 * pause_, kRepairPauseMin, kRepairPauseMax);
  // An attempt that fails late, as on a full disk, has cost a peer a whole snapshot.
  loop_.after(std::clamp(took, pause_, datadir::kRepairBackoffMax), [this] { attempt(); });
}

void RepairMode::serve(rpc::HttpCall& call) const {
  const std::string path = web::parse_target(call.request().target).path;
  if (path == "/livez" || path == "/livez/serializable_read") {
    return call.finish(web::with_body("text/plain; charset=utf-8", "ok\n"));
  }
  if (path == "/metrics") {
    member::Metrics metrics(config_);
    metrics.repairing.set(1);
    metrics.repairs.set_total(repairs_);
    return call.finish(web::with_body("text/plain; version=0.0.4; charset=utf-8", metrics.expose()));
  }
  // Probes need no login, so the text names no file and no address.
  const std::string reason = attempts_ > 1 ? "etcdserver: this member's store is damaged; waiting for a healthy member to "
                                             "repair it from, see the log"
                                           : "etcdserver: this member's store is damaged and is being repaired";
  const nlohmann::json health{{"health", "false"}, {"reason", reason}};
  call.finish(web::plain_error(503, path == "/health" ? health.dump() : reason));
}

}  // namespace cli
