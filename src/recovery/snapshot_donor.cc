#include "recovery/snapshot_donor.h"

#include <optional>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "member/await_worker.h"
#include "member/maintenance/database_export.h"
#include "member/stall_detector.h"
#include "net/spawn.h"
#include "peer/handshake.h"
#include "recovery/snapshot_fetch.h"

namespace recovery {
namespace {

using base::Status;

constexpr base::Duration kMidEntryRetry = std::chrono::milliseconds(2);

struct Donation {
  std::shared_ptr<rpc::HttpCall> call;
  std::string to;
  std::shared_ptr<member::DatabaseExport> database;  // null once the receiver has stalled
};

void refuse_donation(rpc::HttpCall& call, int status, std::string_view why) {
  rpc::HttpResponse response;
  response.status = status;
  response.headers.add("Content-Type", "text/plain; charset=utf-8");
  response.body = std::string(why) + "\n";
  call.finish(std::move(response));
}

// A copy of disputed data would create a majority for it.
Status check_own_data(const DonorParts& parts) {
  if (!parts.health.failure().ok()) return parts.health.failure();
  if (parts.repair.is_damage_confirmed()) return Status(base::Code::kUnavailable, "its store is damaged too");
  if (Status verdict = parts.divergence.check_verdict(); !verdict.ok()) return verdict;
  for (const member::Alarm& alarm : parts.alarms.all()) {
    if (alarm.type == member::AlarmType::kCorrupt && alarm.member == parts.membership.self()) {
      return Status(base::Code::kUnavailable, "a CORRUPT alarm names this member");
    }
  }
  return {};
}

// `parts` lives in the frame of donate(), which awaits this.
asio::awaitable<Status> stream_database(const DonorParts& parts, std::shared_ptr<Donation> donation,
                                        std::shared_ptr<member::StallDetector> stall) {
  const Status abandoned(base::Code::kCancelled, "the receiver has stopped reading");
  for (bool more = true; more;) {
    if (donation->database == nullptr || donation->call->closed()) co_return abandoned;
    const bool is_measuring = !donation->database->measured();
    std::function<void()> step = [database = donation->database] { database->step(); };
    co_await member::await_worker(parts.environment.helper, std::move(step));
    member::DatabaseExport& database = *donation->database;
    if (!database.status().ok()) co_return database.status();
    more = database.more();
    std::string chunk = std::exchange(database.buffer(), std::string());
    if (!more) {
      if (Status status = check_own_data(parts); !status.ok()) co_return status;
      chunk += database.digest();
    }
    if (is_measuring) chunk += kRepairFiller;
    if (chunk.empty()) continue;
    stall->begin_wait();
    const Status written = co_await donation->call->write(std::move(chunk));
    stall->end_wait();
    if (!written.ok()) co_return written;
  }
  co_return Status();
}

// After an error the call is released without end(), which aborts the response.
asio::awaitable<void> donate(DonorParts parts, std::shared_ptr<Donation> donation) {
  const auto release_view = [weak = std::weak_ptr<Donation>(donation)] {
    if (const std::shared_ptr<Donation> stalled = weak.lock()) stalled->database.reset();
  };
  const std::shared_ptr<member::StallDetector> stall = member::StallDetector::watch(parts.environment.loop, release_view);
  const Status sent = co_await stream_database(parts, donation, stall);
  stall->stop();
  if (sent.ok()) {
    donation->call->end();
    base::log::info("sent a snapshot for a repair", {{"to", donation->to}});
  } else {
    base::log::warn("failed to send a snapshot for a repair", {{"to", donation->to}, {"error", sent}});
  }
}

void begin_donation(asio::io_context& loop, const DonorParts& parts, const std::shared_ptr<rpc::HttpCall>& call,
                    base::NodeId to, base::Index applied_min) {
  const member::Consensus& consensus = parts.consensus;
  if (consensus.is_mid_entry() && !consensus.stopping()) {
    parts.environment.loop.after(kMidEntryRetry, [&loop, parts, call, to, applied_min] {
      if (!call->closed()) begin_donation(loop, parts, call, to, applied_min);
    });
    return;
  }
  if (const Status status = check_own_data(parts); !status.ok()) return refuse_donation(*call, 503, status.text());
  if (const Status status = parts.divergence.check_source(); !status.ok()) return refuse_donation(*call, 503, status.text());
  if (consensus.installing() || consensus.applied_index() < applied_min) {
    return refuse_donation(*call, 503, "it is still catching up");
  }
  base::Result<std::shared_ptr<member::DatabaseExport>> database = parts.maintainer.open_export();
  if (!database.ok()) return refuse_donation(*call, 503, database.status().text());
  rpc::Metadata headers;
  headers.add("Content-Type", "application/octet-stream");
  headers.add(std::string(kRepairTermHeader), base::hex(consensus.term().value()));
  call->begin(200, std::move(headers));
  const auto donation = std::make_shared<Donation>(Donation{call, base::hex(to.value()), std::move(*database)});
  net::spawn(loop.get_executor(), "repair snapshot", donate(parts, donation));
}

// A restored member whose store was damaged before its first start knows only that it was restored.
bool has_other_lineage(const datadir::Lineage& asker, const datadir::Lineage& own) {
  return asker.is_pending ? own.has_begun() && !own.is_restored() : datadir::are_in_conflict(asker, own);
}

}  // namespace

bool donate_snapshot(asio::io_context& loop, const DonorParts& parts, const AdmitMember& admit_member,
                     const std::shared_ptr<rpc::HttpCall>& call) {
  const rpc::HttpRequest& request = call->request();
  if (!request.target.starts_with(kRepairSnapshotPage)) return false;
  const std::optional<uint64_t> applied_min = base::parse_hex(request.target.substr(kRepairSnapshotPage.size()));
  const std::optional<uint64_t> to = base::parse_hex(request.headers.find("x-server-from"));
  if (request.method != "GET" || !applied_min || !to) {
    refuse_donation(*call, 400, "malformed request");
  } else if (request.headers.find("x-etcd-cluster-id") != base::hex(parts.membership.cluster_id())) {
    refuse_donation(*call, 412, "it belongs to another cluster");
  } else if (has_other_lineage(datadir::parse_lineage(request.headers.find(peer::kLineageField)), parts.lineage)) {
    refuse_donation(*call, 412, "it has another history: one of the two was restored, or founded again");
  } else if (parts.membership.is_removed(base::NodeId(*to))) {
    refuse_donation(*call, 410, kRemovedText);
  } else if (parts.membership.find(base::NodeId(*to)) == nullptr) {
    refuse_donation(*call, 403, "it does not know this member");
  } else {
    admit_member(call, [&loop, parts, call, id = base::NodeId(*to), index = base::Index(*applied_min)] {
      begin_donation(loop, parts, call, id, index);
    });
  }
  return true;
}

}  // namespace recovery
