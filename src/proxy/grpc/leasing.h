// --experimental-leasing-prefix: a proxy that owns a key answers linearizable reads of it without contacting a member. It owns
// KEY while PREFIX+KEY exists under its own lease, and a writer first makes the owner release it. The protocol is that of
// etcd's client library, so proxies of both kinds can share a prefix. It is correct only if every writer takes part: a direct
// write to a member goes unnoticed. Owner: one loop. Source of behaviour: etcd client/v3/leasing.
//
// Invariants
// - A pair is served locally only while our lease cannot have expired: its last renewal was sent less than a TTL ago.
// - A pair is kept only if the transaction that read it created the leasing key, and no release has begun that covers that
//   key's create revision. Writes and releases compare that revision, so a late one cannot affect a key that was acquired
//   again.
// - While a write of an owned key is in flight, this proxy neither reads nor writes that key.
// - Only clients that OpenAccess covers read owned keys. The others need a permission check, which only members can make.
// - Every write takes part unless the members confirm that authentication is on: otherwise another proxy may own the key.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "net/wake.h"
#include "proxy/grpc/key_space.h"
#include "proxy/grpc/members.h"
#include "rpc.pb.h"

namespace proxy::grpc {

class Leasing {
 public:
  static constexpr size_t kKeysMax = 10'000;
  static constexpr int64_t kTtlSeconds = 60;

  // `prefix` is in the clients' key space.
  Leasing(asio::io_context& loop, const base::Clock& clock, Members& members, const KeySpace& keys, std::string prefix);

  // Keeps the lease alive and releases revoked keys, until Members::stop().
  asio::awaitable<void> run();
  // Releases all owned keys. Called when authentication is enabled, and when the proxy stops.
  void reset();
  bool ready() const { return !prefix_.empty() && clock_.now() < lease_ends_; }

  // The result of each method below. `pass` means that the request must be forwarded unchanged. `client` has the options for
  // calls on the client's behalf.
  struct Answer {
    base::Status status;
    std::string message;
    bool pass = false;
  };
  asio::awaitable<Answer> range(std::string request, const rpc::CallOptions& client);
  asio::awaitable<Answer> put(std::string request, const rpc::CallOptions& client);
  asio::awaitable<Answer> delete_range(std::string request, const rpc::CallOptions& client);
  asio::awaitable<Answer> txn(std::string request, const rpc::CallOptions& client);

 private:
  struct Owned {
    etcdserverpb::RangeResponse response;  // to a read of just this key
    int64_t since = 0;                     // create revision of the leasing key
    base::Instant read_at{};
    bool busy = false;
  };
  struct KeyRange {
    std::string key, range_end;
  };

  using Committed = base::Result<etcdserverpb::TxnResponse>;

  asio::awaitable<void> renew(int64_t lease);
  asio::awaitable<base::Status> follow_revokes(int64_t lease, int64_t revision);
  asio::awaitable<void> release_key(std::string key, int64_t revision);
  void forget(const std::string& key);
  bool may_acquire(const std::string& key);
  void make_room();

  asio::awaitable<void> idle(std::string key);
  asio::awaitable<Committed> commit(etcdserverpb::TxnRequest request, const rpc::CallOptions& client);
  // Writes one key, either as its owner or once it has no owner.
  asio::awaitable<Committed> write(std::string key, etcdserverpb::RequestOp operation, const rpc::CallOptions& client);
  static bool update(Owned& owned, const etcdserverpb::RequestOp& operation, const etcdserverpb::TxnResponse& response);
  // Commits a transaction that writes `ranges`, once none of their keys has an owner.
  asio::awaitable<Committed> write_all(std::vector<KeyRange> ranges, etcdserverpb::TxnRequest transaction,
                                       const rpc::CallOptions& client);
  static void gather_writes(const etcdserverpb::TxnRequest& txn, std::vector<KeyRange>& ranges);
  asio::awaitable<base::Status> wait_for_owner(std::string leasing_key, int64_t revision, const rpc::CallOptions& client);
  asio::awaitable<base::Status> watch_release(std::string leasing_key, int64_t revision, const rpc::CallOptions& client);

  asio::io_context& loop_;
  const base::Clock& clock_;
  Members& members_;
  const KeySpace& keys_;
  const std::string prefix_;
  int64_t lease_ = 0;
  base::Instant lease_ends_{};
  std::map<std::string, std::shared_ptr<Owned>> owned_;
  std::map<std::string, int64_t> acquiring_;  // in flight; leasing keys created before this revision were released meanwhile
  std::map<std::string, base::Instant> released_at_;  // only to avoid contention
  int64_t newest_revision_ = 0;                       // of the responses in this session
  std::vector<std::shared_ptr<net::Wake>> waiting_;
  std::shared_ptr<rpc::ClientStream> stream_;  // of the watch
};

}  // namespace proxy::grpc
