// Maintenance.Snapshot: the database in chunks, then its digest (feature map 3.11, wire-and-disk 8.1). Each piece is produced
// after the previous one was sent (backpressure), so a slow client costs one piece of memory and a pinned view.
#include <algorithm>

#include "api/proto_call.h"
#include "api/services.h"
#include "api/stale_refusal.h"
#include "base/log.h"
#include "base/text/size_text.h"
#include "member/admission/admission.h"
#include "member/await_worker.h"
#include "member/errors.h"
#include "member/maintenance/database_export.h"
#include "member/maintenance/maintainer.h"
#include "member/metrics.h"
#include "member/stall_detector.h"
#include "net/timer_wait.h"

namespace api {
namespace {

using base::Result;
using base::Status;

constexpr size_t kChunkBytes = 32u << 10;                      // etcd's
constexpr auto kRetryInterval = std::chrono::milliseconds(5);  // while an entry is applied or all exports are in use
// While the store is measured, a message without bytes is sent this often, so that proxies do not close the stream as idle.
constexpr auto kMeasuringSilenceMax = std::chrono::seconds(5);
// An export holds its rows as a leaf, as pages and in its buffer.
constexpr size_t kCopiesPerExport = 3;

std::string encode(uint64_t remaining_bytes, std::string_view blob, const std::string& version) {
  etcdserverpb::SnapshotResponse response;
  response.set_remaining_bytes(remaining_bytes);
  response.set_blob(blob.data(), blob.size());
  response.set_version(version);
  return response.SerializeAsString();
}

void log_begin(uint64_t total, const std::string& version) {
  base::log::info("sending database snapshot to client",
                  {{"total-bytes", total}, {"size", base::size_text(total)}, {"storage-version", version}});
}

// Logs a warning each time the transfer has run for another multiple of the time that a fast network would need.
class TransferWatch {
 public:
  TransferWatch(const base::Clock& clock, uint64_t total)
      : clock_(clock),
        total_(total),
        began_(clock.now()),
        every_(std::max<base::Duration>(kWarnFrom, at_full_speed(total))),
        next_(began_ + every_) {}
  void look() {
    const base::Instant now = clock_.now();
    if (now < next_) return;
    while (next_ <= now) next_ += every_;
    const auto taking = base::log::Field::duration("taking", (now - began_).count());
    base::log::warn("snapshotting taking too long to transfer", {taking, {"bytes", total_}, {"size", base::size_text(total_)}});
  }

 private:
  static constexpr auto kWarnFrom = std::chrono::seconds(30);
  static constexpr uint64_t kBytesPerSecond = 100u << 20;
  static base::Duration at_full_speed(uint64_t bytes) { return std::chrono::milliseconds(bytes / (kBytesPerSecond / 1000)); }
  const base::Clock& clock_;
  const uint64_t total_;
  const base::Instant began_;
  const base::Duration every_;
  base::Instant next_;
};

void log_digest(uint64_t total, size_t digest_bytes) {
  base::log::info("sending database sha256 checksum to client", {{"total-bytes", total}, {"checksum-size", digest_bytes}});
}

void log_end(uint64_t total, base::Duration took, const std::string& version) {
  base::log::info("successfully sent database snapshot to client", {{"total-bytes", total},
                                                                    {"size", base::size_text(total)},
                                                                    base::log::Field::duration("took", took.count()),
                                                                    {"storage-version", version}});
}

std::function<void()> end_still(std::weak_ptr<rpc::ServerStream> weak) {
  return [weak = std::move(weak)] {
    const std::shared_ptr<rpc::ServerStream> stream = weak.lock();
    if (stream == nullptr) return;
    base::log::warn("aborted a database snapshot because the client stopped reading", {{"client", stream->context().peer}});
    stream->end(Status(base::Code::kDeadlineExceeded, "etcdserver: the client stopped reading the snapshot"));
  };
}

asio::awaitable<Status> send_snapshot(const Components& parts, std::shared_ptr<rpc::ServerStream> stream,
                                      std::shared_ptr<member::StallDetector> still) {
  etcdserverpb::SnapshotRequest request;
  const Status read = co_await read_single_request(stream, &request);
  if (!read.ok()) co_return read;
  // A backup should contain every acknowledged write. Without a quorum, or if this fails, the local state is saved.
  (void)co_await catch_up(parts.consensus);
  asio::steady_timer pause(co_await asio::this_coro::executor);
  while ((parts.consensus.is_mid_entry() || !parts.maintainer.has_room_for_export()) && !parts.consensus.stopping()) {
    if (stream->closed()) co_return Status(base::Code::kCancelled, "context canceled");
    pause.expires_after(kRetryInterval);
    co_await net::await_expiry(pause);
  }
  Result<std::shared_ptr<member::DatabaseExport>> opened = parts.maintainer.open_export();
  if (!opened.ok()) co_return opened.status();
  const std::shared_ptr<member::DatabaseExport> database = std::move(*opened);
  const std::string version = parts.versions.storage_version();
  const base::Clock& clock = parts.environment.loop.clock();
  const base::Instant began = clock.now();
  // Runs on the helper thread while the coroutine waits. It keeps the export alive even if the stream ends.
  const std::function<void()> step = [database] { database->step(); };

  for (base::Instant silent_since = began; !database->measured();) {
    if (clock.now() - silent_since >= kMeasuringSilenceMax && database->size() > 0) {
      std::string message = encode(database->size(), std::string_view(""), version);  // At least this much remains.
      still->begin_wait();
      const Status written = co_await stream->write(std::move(message));
      still->end_wait();
      if (!written.ok()) co_return written;
      if (!database->status().ok()) co_return database->status();
      silent_since = clock.now();
    }
    co_await member::await_worker(parts.environment.helper, step);
    if (!database->status().ok()) co_return database->status();
    if (stream->closed()) co_return Status(base::Code::kCancelled, "context canceled");
  }
  const uint64_t total = database->size();
  log_begin(total, version);
  TransferWatch watch(clock, total);
  rpc::Reservation held(parts.admission.budget(), rpc::Use::kBuffer);
  uint64_t sent = 0;
  while (sent < total) {
    co_await member::await_worker(parts.environment.helper, step);
    if (!database->status().ok()) co_return database->status();
    held.resize(kCopiesPerExport * database->buffer().capacity());
    size_t taken = 0;
    while (database->buffer().size() - taken >= kChunkBytes || (!database->more() && taken < database->buffer().size())) {
      const std::string_view chunk = std::string_view(database->buffer()).substr(taken, kChunkBytes);
      taken += chunk.size();
      sent += chunk.size();
      std::string message = encode(total - sent, chunk, version);
      still->begin_wait();
      const Status written = co_await stream->write(std::move(message));
      still->end_wait();
      if (!written.ok()) co_return written;
      if (!database->status().ok()) co_return database->status();
    }
    database->buffer().erase(0, taken);
    watch.look();
  }
  log_digest(total, database->digest().size());
  std::string last = encode(0, database->digest(), version);
  const Status written = co_await stream->write(std::move(last));
  if (!written.ok()) co_return written;
  const base::Duration took = clock.now() - began;
  parts.environment.metrics.backend_snapshot_duration.observe_ns(took.count());
  log_end(total, took, version);
  co_return Status();
}

asio::awaitable<Status> serve_snapshot(const Components& parts, member::Caller, std::shared_ptr<rpc::ServerStream> stream) {
  // A client may pause for any time, unless that keeps others from downloading.
  const std::shared_ptr<member::StallDetector> still = member::StallDetector::watch(
      parts.environment.loop, end_still(stream), [&parts] { return !parts.maintainer.has_room_for_export(); });
  Status done = co_await send_snapshot(parts, std::move(stream), still);
  still->stop();
  co_return done;
}

}  // namespace

void add_snapshot_service(Service<Components> service) {
  service.stream("/etcdserverpb.Maintenance/Snapshot", Needs::kRoot, serve_snapshot, OnLearner::kServed);
}

}  // namespace api
