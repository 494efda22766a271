// Backup schedulers in virtual time. The members share one committed log, of which each has a WAL, and a store in memory; there
// is no Raft.
#pragma once

#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <vector>

#include "backup/check.h"
#include "backup/live/scheduler.h"
#include "io/mem_disk.h"
#include "memory_store.h"
#include "raft/log.h"
#include "sim/harness/sim_loop.h"
#include "unit/quiet_log.h"

namespace backup {

// A store that many connections share, and that can fail.
struct SimStorage {
  MemoryStore memory;
  bool unreachable = false, read_only = false;
  bool has_versions = true;
  size_t requests = 0;

  std::vector<std::string> names(std::string_view suffix) const {
    std::vector<std::string> found;
    for (const auto& [name, bytes] : memory.files) {
      if (name.ends_with(suffix)) found.push_back(name);
    }
    return found;
  }
};

class SimConnection final : public ObjectStore {
 public:
  explicit SimConnection(SimStorage& storage) : storage_(storage) {}

  base::Result<std::vector<StoredFile>> list() override {
    if (base::Status allowed = request(false); !allowed.ok()) return allowed;
    std::vector<StoredFile> files;
    for (const auto& [name, bytes] : storage_.memory.files) {
      files.push_back({name, bytes.size(), storage_.has_versions ? std::to_string(std::hash<std::string>()(bytes)) : ""});
    }
    return files;
  }
  base::Result<std::unique_ptr<Source>> open(const std::string& name) override {
    const base::Status allowed = request(false);
    return allowed.ok() ? storage_.memory.open(name) : allowed;
  }
  base::Result<std::unique_ptr<Sink>> create(const std::string& name, bool new_folder) override {
    const base::Status allowed = request(true);
    return allowed.ok() ? storage_.memory.create(name, new_folder) : allowed;
  }
  base::Status replace(const std::string& name, std::string_view bytes) override {
    const base::Status allowed = request(true);
    return allowed.ok() ? storage_.memory.replace(name, bytes) : allowed;
  }
  base::Status remove(const std::string& name) override {
    const base::Status allowed = request(true);
    return allowed.ok() ? storage_.memory.remove(name) : allowed;
  }
  base::Status remove_unfinished() override { return {}; }

 private:
  base::Status request(bool writes) {
    ++storage_.requests;
    if (storage_.unreachable) return base::Status(base::Code::kUnavailable, "connection refused");
    return writes && storage_.read_only ? base::Status(base::Code::kPermissionDenied, "read-only") : base::Status();
  }

  SimStorage& storage_;
};

struct SimTime {
  SilentLog silent;
  sim::SimClock clock;
  sim::SimLoop loop{clock};

  void run(base::Duration time) {
    bool over = false;
    loop.after(time, [&over] { over = true; });
    while (!over) loop.step();
  }
};

class SimCluster {
 public:
  static constexpr uint64_t kId = 5;
  static constexpr uint64_t kChunkMemoryBytes = 1000;  // about 35 entries

  struct Member {
    base::NodeId id;
    SimStorage* storage = nullptr;
    std::string key_file;
    bool running = true;
    bool is_slow = false;  // messages to it time out
    member::BackupService* service = nullptr;
    io::MemDisk disk;
    std::unique_ptr<storage::Wal> wal = std::move(*storage::Wal::create(disk, "/wal", "", {.segment_bytes = 4096}));
    base::metrics::Registry registry;
    std::vector<std::unique_ptr<sim::SimWorker>> threads;
    std::unique_ptr<BackupScheduler> scheduler;

    std::string error() const { return scheduler->state()->error(); }
    bool has_metric(const std::string& sample) { return registry.expose().find("\n" + sample + "\n") != std::string::npos; }
  };

  // Member 0 leads. Clusters with different seeds have different histories and the same id.
  SimCluster(SimTime& time, SimStorage& storage, size_t size, uint64_t seed = 1) : time_(time), rng_(seed) {
    for (size_t i = 0; i < size; ++i) {
      members.push_back(std::make_unique<Member>());
      members.back()->id = base::NodeId(i + 1);
      members.back()->storage = &storage;
    }
    for (int i = 0; i < 10; ++i) put();
  }

  std::vector<std::unique_ptr<Member>> members;
  Member& operator[](size_t i) { return *members[i]; }
  base::Index applied() const { return log_.last_index(); }

  // Gives member `i` the flag --backup-url.
  void start(size_t i) {
    Member& member = *members[i];
    const auto thread = [&]() -> base::Worker& {
      return *member.threads.emplace_back(std::make_unique<sim::SimWorker>(time_.loop, rng_, std::chrono::milliseconds(20)));
    };
    const auto io_worker = [&] { return std::make_unique<IoWorker>(thread(), archive_of(member)); };
    BackupScheduler::Workers workers{io_worker(), io_worker(), io_worker()};
    const BackupScheduler::Setup setup{member.disk, thread(), member.registry,         "/wal",
                                       "/marks",    {},       std::chrono::seconds(1), kChunkMemoryBytes};
    member.scheduler =
        std::make_unique<BackupScheduler>(std::make_unique<FakeMember>(*this, member), std::move(workers), setup);
    member.scheduler->start();
  }
  void start_all() {
    for (size_t i = 0; i < members.size(); ++i) start(i);
  }
  // Stops all members at once, as SIGTERM does.
  void stop_all() {
    size_t stopping = members.size();
    for (const auto& member : members) member->running = false;
    for (const auto& member : members) member->scheduler->stop([&stopping] { --stopping; });
    while (stopping > 0) REQUIRE(time_.loop.step());
  }

  // Gives the cluster a term as a restore does.
  void mark_restored() {
    term_ = std::max(backup::kRestoredTermMin, base::Term(static_cast<uint64_t>(time_.clock.unix_ns() / 1'000'000'000)));
    elect(leader_);
  }
  // kNoNode: there is no leader.
  void elect(base::NodeId leader) {
    leader_ = leader;
    ++term_;
    if (leader != base::kNoNode) put();
  }
  void put() {
    raft::Entry entry = raft::make_entry(std::to_string(rng_.below(UINT64_MAX)));
    entry.term = term_;
    entry.index = applied() + 1;
    log_.append(entry);
    history_.append(entry);
    const storage::WalEntry saved{entry.term, entry.index, storage::kEntryNormal, entry.data};
    for (const auto& member : members) {
      storage::WalBatch batch;
      member->wal->encode(std::span(&saved, 1), {}, &batch);
      REQUIRE(member->wal->write(batch).ok());
    }
  }
  // As after a snapshot. Returns whether that freed the newest entry, or something else still holds it.
  bool drop_log_from_memory() {
    const raft::Entry newest = log_.at(applied());
    log_.compact(applied());
    return newest.data.use_count() == 2;  // with history_
  }
  // As when the WAL has reached its bound.
  void purge_wal() {
    for (const auto& member : members) {
      REQUIRE(member->wal->release_to(applied()).ok());
      REQUIRE(*storage::Wal::purge(member->disk, "/wal", 1, member->wal->first_locked()) > 0);
    }
  }
  void run_with_load(int seconds) {
    for (int i = 0; i < seconds; ++i) {
      put();
      time_.run(std::chrono::seconds(1));
    }
  }

  // Whether the files that a restore with this member's URL and keys reads are sound and end with the cluster's last entry.
  bool is_restorable(size_t i) {
    const std::unique_ptr<Archive> archive = archive_of(*members[i]);
    const base::Result<Cluster> cluster = archive->cluster("");
    const base::Result<Report> report = cluster.ok() ? check(*archive, *cluster) : cluster.status();
    if (!report.ok() || !report->restores_newest || report->ranges.back().to.last != applied()) return false;
    const base::Result<std::optional<Tail>> tail = read_tail(*archive, kId, 0);
    return tail.ok() && compare_with_log(tail->value(), history_, applied()) == LogMatch::kOurs;
  }

 private:
  class Body final : public peer::SnapshotBody {
   public:
    void open(std::function<void(base::Result<uint64_t>)> done) override { done(uint64_t{bytes_.size()}); }
    void next(Done done) override { done(std::exchange(bytes_, "")); }

   private:
    std::string bytes_ = "the rows of the store";
  };

  class FakeMember final : public LocalMember {
   public:
    FakeMember(SimCluster& cluster, Member& member) : cluster_(cluster), member_(member) {}
    base::Loop& loop() override { return cluster_.time_.loop; }
    base::NodeId id() const override { return member_.id; }
    uint64_t cluster_id() const override { return kId; }
    ClusterIdentity identity() const override { return {}; }
    LocalMemberState state() const override {
      LocalMemberState state;
      state.term = cluster_.term_;
      state.leader = cluster_.leader_;
      state.leads = state.leader == member_.id;
      state.members = cluster_.members.size();
      state.alone = cluster_.members.size() == 1;
      state.committed = state.applied = state.saved = cluster_.applied();
      state.applied_term = cluster_.log_.term(state.applied).value_or(base::Term());
      state.revision = static_cast<int64_t>(state.applied.value());
      return state;
    }
    void attach(member::BackupService* service) override { member_.service = service; }
    const raft::Log& log() const override { return cluster_.log_; }
    void keep_wal_after(base::Index) override {}
    void catch_up(std::function<void(const base::Status&)> done) override {
      const bool has_quorum = cluster_.leader_ != base::kNoNode;
      loop().post(
          [has_quorum, done] { done(has_quorum ? base::Status() : base::Status(base::Code::kUnavailable, "no leader")); });
    }
    base::Result<std::unique_ptr<peer::SnapshotBody>> open_snapshot(base::Worker&) override {
      return std::unique_ptr<peer::SnapshotBody>(std::make_unique<Body>());
    }
    std::vector<base::NodeId> peers() const override {
      std::vector<base::NodeId> ids;
      for (const auto& other : cluster_.members) {
        if (other->id != member_.id && other->running) ids.push_back(other->id);
      }
      return ids;
    }
    void send_request(base::NodeId id, std::string message, base::Duration, Reply done) override {
      loop().after(std::chrono::milliseconds(1), [&other = cluster_[id.value() - 1], message, done] {
        if (other.is_slow) return done(base::Status(base::Code::kDeadlineExceeded, "timed out"));
        done(other.service != nullptr ? other.service->answer(message)
                                      : base::Status(base::Code::kUnimplemented, "no such page"));
      });
    }

   private:
    SimCluster& cluster_;
    Member& member_;
  };

  static std::unique_ptr<Archive> archive_of(const Member& member) {
    return std::make_unique<Archive>(std::make_unique<SimConnection>(*member.storage), *Keys::read(member.key_file),
                                     member.key_file);
  }

  SimTime& time_;
  base::Rng rng_;
  raft::Log log_, history_;  // the second is never compacted
  base::Term term_{1};
  base::NodeId leader_{1};
};

}  // namespace backup
