#include "member/replication/snapshot_receiver.h"

#include "base/bytes.h"
#include "base/failpoint/failpoint.h"
#include "base/log.h"
#include "cluster/config.h"
#include "datadir/received_database.h"
#include "io/big_files.h"
#include "member/metrics.h"
#include "peer/raft_codec.h"
#include "storage/bolt/reader.h"

namespace member {
namespace {

using base::Code;
using base::Result;
using base::Status;

// Go etcd answers as soon as it has the database, and as a leader it sends another one if a proxy closes the idle connection.
// So a check that takes longer than this goes on after the answer; if it fails, the leader's next append is rejected. Not
// sooner, because a Go leader keeps its log for only 30 s after the answer.
constexpr auto kAnswerDelayMax = std::chrono::seconds(20);

// The response to a transfer. Only the first one is sent.
struct Reply {
  std::shared_ptr<rpc::HttpCall> call;
  rpc::Metadata headers;

  void send(int code, const Status& status) {
    if (call == nullptr) return;
    rpc::HttpResponse response;
    response.status = code;
    response.headers = std::move(headers);
    if (!status.ok()) {
      response.headers.append("Content-Type", "text/plain; charset=utf-8");
      response.headers.append("X-Content-Type-Options", "nosniff");
      response.body = std::string(status.text()) + "\n";
    }
    std::exchange(call, nullptr)->finish(std::move(response));
  }
};

Status cut_short() { return Status(Code::kDataLoss, "unexpected EOF"); }

// Raft gets the snapshot only once the file's final name is durable: the WAL record must never exist without the file.
Status name_durably(io::Disk& disk, const std::string& path, const std::string& final_path, Status saved) {
  if (saved.ok()) saved = disk.rename(path, final_path);
  if (!saved.ok()) {
    (void)io::remove_in_slices(disk, path);
    return saved;
  }
  FAILPOINT(snapDBRenameBeforeDirSync);
  Status synced = disk.sync_dir(io::parent(final_path));
  if (const std::optional<std::string> text = FAILPOINT_TEXT(snapDBDirSyncError)) synced = Status(Code::kInternal, *text);
  if (!synced.ok()) {
    base::log::warn("failed to fsync snap directory after saving database snapshot", {{"path", final_path}, {"error", synced}});
  }
  return synced;
}

}  // namespace

struct SnapshotReceiver::Reception {
  std::shared_ptr<rpc::HttpCall> call;
  std::shared_ptr<Reply> reply = std::make_shared<Reply>();
  std::string held;  // received but not consumed yet
  raft::Message message;
  std::string path, final_path;
  std::unique_ptr<io::File> file;
  uint64_t bytes = 0;
  int refused_with = 400;
};

SnapshotReceiver::SnapshotReceiver(asio::io_context& loop, const Environment& environment, std::string snap_dir,
                                   peer::HttpTransport& transport, Step step, std::function<uint64_t()> store_bytes)
    : loop_(loop),
      environment_(environment),
      snap_dir_(std::move(snap_dir)),
      transport_(transport),
      step_(std::move(step)),
      store_bytes_(std::move(store_bytes)),
      gate_(loop) {}

asio::awaitable<void> SnapshotReceiver::on_helper(std::function<void()> work) {
  // Shared, because the coroutine may be destroyed before the completion is.
  const auto wake = std::make_shared<net::Wake>(loop_);
  environment_.helper.submit(std::move(work), [wake] { wake->notify(); });
  co_await wake->wait();
}

void SnapshotReceiver::receive(std::shared_ptr<rpc::HttpCall> call, rpc::Metadata headers) {
  if (gate_.inside() < kReceivesMax) {
    (void)gate_.spawn(loop_.get_executor(), "snapshot", run(std::move(call), std::move(headers)));
    return;
  }
  rpc::HttpResponse response;
  response.status = 500;
  response.headers = std::move(headers);
  response.body = "failed to save KV snapshot (too many concurrent snapshots)\n";
  call->finish(std::move(response));
}

asio::awaitable<void> SnapshotReceiver::stop() {
  gate_.close();
  co_await gate_.wait();
}

asio::awaitable<void> SnapshotReceiver::run(std::shared_ptr<rpc::HttpCall> call, rpc::Metadata headers) {
  Reception reception;
  reception.reply->call = reception.call = std::move(call);
  reception.reply->headers = std::move(headers);
  Status status = co_await read_head(reception);
  if (status.ok() && prepare_ != nullptr) {
    const auto wake = std::make_shared<net::Wake>(loop_);
    prepare_(reception.message.from, [wake] { wake->notify(); });
    co_await wake->wait();
  }
  if (status.ok()) {
    peer::Metrics& metrics = transport_.metrics();
    const std::string from = base::hex(reception.message.from.value());
    const base::Instant began = environment_.loop.clock().now();
    const peer::Metrics::Hold series = metrics.hold(base::hex(transport_.us().self.value()), from);
    metrics.snapshot_receive_inflights.with({from}).add(1);
    status = co_await save(reception);
    if (!status.ok()) {
      base::log::warn("failed to save incoming database snapshot",
                      {{"local-member-id", base::hex(transport_.us().self.value())},
                       {"remote-snapshot-sender-id", from},
                       {"incoming-snapshot-index", reception.message.snapshot->index.value()},
                       {"error", status}});
      reception.refused_with = 500;
      status = Status(status.code(), "failed to save KV snapshot (" + std::string(status.text()) + ")");
    } else {
      environment_.metrics.snap_db_save_duration.observe_ns((environment_.loop.clock().now() - began).count());
      base::log::info("received and saved database snapshot",
                      {{"local-member-id", base::hex(transport_.us().self.value())},
                       {"remote-snapshot-sender-id", from},
                       {"incoming-snapshot-index", reception.message.snapshot->index.value()},
                       {"incoming-snapshot-size-bytes", reception.bytes}});
      const Result<bool> wanted = step_(std::move(reception.message));
      status = wanted.status();
      if (!wanted.ok() || !*wanted) {  // Raft already has this state or a newer one.
        io::Disk& disk = environment_.files;
        environment_.helper.submit([&disk, path = reception.final_path] { (void)io::remove_in_slices(disk, path); }, [] {});
      }
      if (!status.ok()) status = Status(status.code(), "failed to process raft message (" + std::string(status.text()) + ")");
      reception.refused_with = 500;
    }
    metrics.snapshot_receive_inflights.with({from}).add(-1);
    if (status.ok()) {
      metrics.snapshot_receive_success.with({from}).add();
      metrics.snapshot_receive_duration.with({from}).observe_ns((environment_.loop.clock().now() - began).count());
    } else {
      metrics.snapshot_receive_failures.with({from}).add();
    }
  }
  if (!status.ok()) {
    base::log::error("failed to receive a database snapshot",
                     {{"local-member-id", base::hex(transport_.us().self.value())}, {"error", status}});
  }
  reception.reply->send(status.ok() ? 204 : reception.refused_with, status);
}

// Reads the length and the Raft message that precede the database.
asio::awaitable<Status> SnapshotReceiver::read_head(Reception& reception) {
  constexpr size_t kLengthBytes = 8;
  size_t wanted = kLengthBytes;
  const std::string failed = "failed to decode raft message (";
  for (bool knows_length = false;;) {
    while (reception.held.size() < wanted) {
      std::optional<std::string> piece = co_await reception.call->read();
      if (!piece) {
        const bool begun = reception.held.size() > (knows_length ? kLengthBytes : 0);
        co_return Status(Code::kInvalidArgument, failed + (begun ? "unexpected EOF)" : "EOF)"));
      }
      reception.held += *piece;
    }
    if (std::exchange(knows_length, true)) break;
    const uint64_t length = base::load_be64(reception.held.data());
    if (length > kSnapshotMessageBytesMax) {
      co_return Status(Code::kInvalidArgument, failed + "rafthttp: error limit exceeded)");
    }
    wanted += length;
  }
  const std::string_view bytes = std::string_view(reception.held).substr(kLengthBytes, wanted - kLengthBytes);
  std::optional<raft::Message> message = peer::decode_raft_message(bytes);
  if (!message) co_return Status(Code::kInvalidArgument, failed + "proto: cannot parse invalid wire-format data)");
  if (message->type != raft::MessageType::kSnap || message->snapshot == nullptr) {
    co_return Status(Code::kInvalidArgument, "wrong raft message type");
  }
  if (!transport_.accepts(*message)) {
    const bool removed = transport_.has_removed(message->from);
    reception.refused_with = removed ? 403 : peer::kMisdirected;  // 403 makes the removed sender stop.
    co_return Status(Code::kInvalidArgument, std::string("failed to process raft message (cannot process message ") +
                                                 (removed ? "from removed member)" : "to mismatch member)"));
  }
  reception.message = std::move(*message);
  reception.held.erase(0, wanted);
  co_return Status();
}

asio::awaitable<Status> SnapshotReceiver::save(Reception& reception) {
  const std::string index = std::to_string(reception.message.snapshot->index.value());
  base::log::info("receiving database snapshot", {{"local-member-id", base::hex(transport_.us().self.value())},
                                                  {"remote-snapshot-sender-id", base::hex(reception.message.from.value())},
                                                  {"incoming-snapshot-index", index}});
  io::Disk& disk = environment_.files;
  const uint64_t store_bytes = store_bytes_();
  reception.path = io::join(snap_dir_, std::string(datadir::kUnfinishedDatabase) + std::to_string(++received_));
  Status done;
  std::function<void()> work = [&] {
    Result<std::unique_ptr<io::File>> file = disk.open(reception.path, io::OpenMode::kTruncate);
    done = file.status();
    if (file.ok()) reception.file = std::move(*file);
  };
  co_await on_helper(std::move(work));
  for (bool more = true; done.ok() && more;) {
    while (more && reception.held.size() < kReceiveWriteBytes) {
      std::optional<std::string> piece = co_await reception.call->read();
      more = piece.has_value();
      if (more) reception.held += *piece;
    }
    if (!more && !reception.call->body_complete()) done = cut_short();
    if (!done.ok() || reception.held.empty()) continue;
    const std::string bytes = std::exchange(reception.held, std::string());
    work = [&] {
      if (reception.bytes == 0)
        done = datadir::check_room_for_database(disk, snap_dir_, *reception.file, bytes, store_bytes, make_room_);
      if (done.ok()) done = reception.file->write_at(reception.bytes, bytes);
      // The WAL shares the disk, and its syncs would wait behind one large sync at the end.
      const bool ends_slice = (reception.bytes + bytes.size()) / kReceiveSyncBytes > reception.bytes / kReceiveSyncBytes;
      if (done.ok() && ends_slice) done = reception.file->sync();
    };
    co_await on_helper(std::move(work));
    reception.bytes += bytes.size();
  }
  transport_.begin_ignoring_appends(reception.message);
  const base::TimerId early_answer = environment_.loop.after(kAnswerDelayMax, [reply = reception.reply, arrived = done.ok()] {
    if (arrived) reply->send(204, Status());
  });
  if (done.ok()) {
    base::metrics::Histogram& syncs = environment_.metrics.snap_db_fsync_duration;
    const base::Clock& clock = environment_.loop.clock();
    work = [&] {
      const base::Instant before = clock.now();
      done = reception.file->sync();
      syncs.observe_ns((clock.now() - before).count());
    };
    co_await on_helper(std::move(work));
  }
  reception.file.reset();
  if (done.ok()) done = co_await check(reception);
  reception.final_path = datadir::received_database_path(snap_dir_, reception.message.snapshot->index);
  work = [&] { done = name_durably(disk, reception.path, reception.final_path, done); };
  co_await on_helper(std::move(work));
  environment_.loop.cancel(early_answer);
  transport_.end_ignoring_appends(reception.message);
  co_return done;
}

// Reads the whole database in steps. Corruption is found before the install, while the leader can still send another one.
asio::awaitable<Status> SnapshotReceiver::check(Reception& reception) {
  Status done;
  std::unique_ptr<storage::bolt::Reader> rows;
  bool more = true;
  std::function<void()> work = [&] {
    Result<std::unique_ptr<io::File>> file = environment_.files.open(reception.path, io::OpenMode::kRead);
    if (!file.ok()) {
      done = file.status();
      return;
    }
    Result<std::unique_ptr<storage::bolt::Reader>> reader = storage::bolt::Reader::open(std::move(*file));
    done = reader.status();
    if (reader.ok()) rows = std::move(*reader);
  };
  co_await on_helper(std::move(work));
  while (done.ok() && more) {
    work = [&] {
      for (size_t seen = 0; seen < kReceiveCheckBytes && more;) {
        more = rows->next();
        if (!more) break;
        seen += rows->key().size() + rows->value().size();
      }
      done = rows->status();
    };
    co_await on_helper(std::move(work));
  }
  work = [&] {
    rows.reset();
    if (done.ok()) done = datadir::check_received_database(environment_.files, reception.path);
    if (done.ok()) done = datadir::describe_received_database(environment_.files, reception.path, reception.message);
  };
  co_await on_helper(std::move(work));
  // This member cannot use the cluster's database at all. Continuing would serve outdated data and permissions.
  if (done.code() == Code::kFailedPrecondition) {
    base::fatal("cannot install the cluster's database: " + std::string(done.text()));
  }
  co_return done;
}

}  // namespace member
