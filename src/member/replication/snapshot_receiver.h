// Receives a snapshot (POST /raft/snapshot): writes the database to member/snap, validates it, and only then passes the message
// to Raft. A truncated, corrupt or unneeded database leaves no file. Owner: core loop; file I/O runs on the helper thread.
// Wire-and-disk 3.6, 8.5; source: etcd rafthttp snapshotHandler.
#pragma once

#include <asio.hpp>
#include <functional>
#include <memory>
#include <string>

#include "base/status.h"
#include "member/environment.h"
#include "net/spawn.h"
#include "peer/http_transport.h"
#include "raft/types.h"
#include "rpc/server.h"

namespace member {

inline constexpr uint64_t kSnapshotMessageBytesMax = 64u << 20;  // the message before the database; etcd's bound
inline constexpr size_t kReceiveWriteBytes = 1u << 20;           // of one write to the file
inline constexpr size_t kReceiveSyncBytes = 8u << 20;            // between two syncs of the file
inline constexpr size_t kReceiveCheckBytes = 2u << 20;           // of one validation step
inline constexpr int kReceivesMax = 2;                           // concurrent transfers

class SnapshotReceiver {
 public:
  // Passes the message to Raft and returns whether the database is needed. If not, it is removed.
  using Step = std::function<base::Result<bool>(raft::Message)>;
  // The arguments outlive the receiver, which must outlive its transfers (see stop()).
  SnapshotReceiver(asio::io_context& loop, const Environment& environment, std::string snap_dir, peer::HttpTransport& transport,
                   Step step, std::function<uint64_t()> store_bytes);

  // Runs on the helper thread if a snapshot does not fit on the disk, and returns whether it has freed any space.
  void set_make_room(std::function<bool()> make_room) { make_room_ = std::move(make_room); }
  // Runs before each database is received, which waits until it calls `done`.
  using Prepare = std::function<void(base::NodeId from, std::function<void()> done)>;
  void set_prepare(Prepare prepare) { prepare_ = std::move(prepare); }
  // `headers` are added to the response.
  void receive(std::shared_ptr<rpc::HttpCall> call, rpc::Metadata headers);
  bool is_receiving() const { return gate_.inside() > 0; }
  // Refuses new transfers and waits for the running ones.
  asio::awaitable<void> stop();

 private:
  struct Reception;
  asio::awaitable<void> run(std::shared_ptr<rpc::HttpCall> call, rpc::Metadata headers);
  asio::awaitable<base::Status> read_head(Reception& reception);
  asio::awaitable<base::Status> save(Reception& reception);
  asio::awaitable<base::Status> check(Reception& reception);
  asio::awaitable<void> on_helper(std::function<void()> work);

  asio::io_context& loop_;
  const Environment environment_;
  const std::string snap_dir_;
  peer::HttpTransport& transport_;
  const Step step_;
  const std::function<uint64_t()> store_bytes_;
  std::function<bool()> make_room_;
  Prepare prepare_;
  net::Gate gate_;
  uint64_t received_ = 0;  // numbers temporary files
};

}  // namespace member
