// Clients of a simulated cluster, each with one call at a time, writing down what they did: readers and writers of single keys,
// Kubernetes' way with objects (create, update and delete guarded by revision), transfers in one transaction, locks by create
// revision, leases that are kept alive and then not, compactions, watchers that resume where they were.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "sim/checks/history.h"
#include "sim/harness/cluster.h"

namespace sim {

// Without authentication the same as nobody.
rpc::LocalCaller as_root();

inline constexpr auto kClientPatience = std::chrono::seconds(8);

// Who has a right at the moment, or had it last.
struct UserInPlay {
  std::string name;      // empty: nobody
  std::string label;     // as Denial has it
  std::string password;  // empty: known by his certificate
};

// Where all clients of a run write.
struct History {
  std::vector<Operation> operations;
  std::vector<std::unique_ptr<WatchRecord>> watches;
  std::vector<LeaseRecord> leases;
  std::vector<Denial> denials;
  UserInPlay user;
  int64_t compaction_asked = 0;  // the highest revision
  bool for_validator = false;    // etcd's, whose model knows no ranges of deletions and no serializable reads of now
  uint64_t values = 0;           // given out
  uint64_t ok = 0, refused = 0, unknown = 0;
  std::string value() { return "v" + std::to_string(++values); }
};

// Think times are drawn up to `pace`.
class Client {
 public:
  Client(Cluster& cluster, History& history, int number, base::Duration pace)
      : cluster_(cluster), history_(history), number_(number), pace_(pace) {}
  virtual ~Client() = default;
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  void start() { think(); }
  // Begins nothing new.
  void stop() { stopped_ = true; }
  bool idle() const { return !busy_; }

 protected:
  virtual void act() = 0;
  void think();
  Machine& some_machine();
  base::Rng& rng() { return cluster_.world().rng(); }
  std::string some_key(const std::string& prefix, uint64_t keys) { return prefix + std::to_string(rng().below(keys)); }
  // One operation of the KV service, recorded; then `then`, or think().
  using Then = std::function<void(const Operation&)>;
  void run(wire::Op op, std::string request, bool serializable, Then then = nullptr);
  void call(Machine& machine, std::function<void(member::Node&, Cluster::Reply)> what, Cluster::Done done);
  // Requests a compaction; then think().
  void compact(int64_t revision);
  // Who runs operations from now on; at first root.
  void set_caller(rpc::LocalCaller caller, std::string user) {
    caller_ = std::move(caller);
    user_ = std::move(user);
  }

  Cluster& cluster_;
  History& history_;
  const int number_;
  const base::Duration pace_;
  bool stopped_ = false, busy_ = false;

 private:
  rpc::LocalCaller caller_ = as_root();
  std::string user_;
};

enum class Work {
  kLook,
  kKeys,
  kObjects,
  kTransfers,
  kLocks,
  kLeases,
  kSessions,  // leases whose keys are never written twice
  kQueue,
  kSameKey,  // transactions that write and delete one key
  kCompactions,
  kCleanup,  // deletes the keys of kKeys, which has the large values, and compacts all history
};
std::unique_ptr<Client> make_client(Work work, Cluster& cluster, History& history, int number, base::Duration pace);

// A watcher over one prefix, or all keys; on a stream of its own, which may be slow to read.
class WatchClient {
 public:
  // `as_user`: as the one who has a right at the moment, if his certificate says who he is.
  WatchClient(Cluster& cluster, History& history, std::string prefix, bool as_user = false);
  ~WatchClient();
  void start() { connect(); }
  void stop() { stopped_ = true; }
  // Everything up to `revision` has come to the stream that is there now.
  bool has_heard(int64_t revision) const;
  // For who judges at the end: read without pauses from now on.
  void hurry() { hurry_ = true; }
  const WatchRecord* current() const { return record_; }

 private:
  class Stream;
  struct Connection;
  void connect();
  void lose();
  void arrived(const std::shared_ptr<Connection>& connection, const std::string& bytes, int64_t sent_at);
  void ask_progress();

  Cluster& cluster_;
  History& history_;
  const std::string prefix_;
  const bool as_user_;
  bool prev_kv_, no_put_, no_delete_, slow_;
  bool stopped_ = false, hurry_ = false;
  bool resumes_from_header_ = false;  // of this connection's responses, as APISIX does; otherwise from their last event
  int64_t next_ = 0;  // where to go on; 0: from now
  std::shared_ptr<Connection> connection_;
  WatchRecord* record_ = nullptr;
};

// A machine serves a call: `op` names the method. On its loop.
void serve(Machine& machine, wire::Op op, const std::string& request, Cluster::Reply reply,
           rpc::LocalCaller caller = as_root());

}  // namespace sim
