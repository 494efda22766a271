#include "sim/harness/cluster.h"

#include <leveldb/env.h>

#include <algorithm>
#include <future>
#include <utility>

#include "api/stale_refusal.h"
#include "base/bytes.h"
#include "base/debug/stop_hook.h"
#include "datadir/data_dir.h"
#include "datadir/received_database.h"
#include "lifecycle/service/wiring.h"
#include "member/replication/raft_driver.h"
#include "member/watch/watchers.h"
#include "raft/message_check.h"
#include "sim/checks/database_check.h"
#include "sim/checks/state_check.h"
#include "sim/harness/files.h"
#include "sim/harness/repair.h"
#include "sim/harness/thresholds.h"
#include "unit/start.h"
#include "wire/codec.h"

namespace sim {

using base::Duration;
using base::NodeId;
using base::Status;
using namespace std::chrono_literals;

namespace {

constexpr size_t kStoryLinesMax = 4000;
constexpr base::Duration kInstallPoll = 10ms;
constexpr base::Duration kSupervisorPause = 1s;
constexpr std::string_view kNobodyToAsk = "could not retrieve cluster information";
constexpr uint64_t kDamagedBytesMax = 8 << 20;  // from the beginning of a file

[[noreturn]] void throw_stopped(const std::string& text) { throw MemberStopped(text); }

// LevelDB compacts on a thread of its own. What it leaves is the same whenever it ends, but a power cut or a planned fault in
// the middle of it would not be: it is waited for.
void let_engines_rest() {
  for (int i = 0; i < 3; ++i) {
    std::promise<void> reached;
    leveldb::Env::Default()->Schedule([](void* promise) { static_cast<std::promise<void>*>(promise)->set_value(); }, &reached);
    reached.get_future().wait();
  }
}

std::string url_of(size_t number) { return "http://10.0.0." + std::to_string(number + 1) + ":2380"; }

// An answer to a question between members, which may come later.
class PageCall final : public rpc::HttpCall {
 public:
  PageCall(rpc::HttpRequest request, std::function<void(rpc::HttpResponse)> done)
      : request_(std::move(request)), done_(std::move(done)) {}
  const rpc::HttpRequest& request() const override { return request_; }
  void finish(rpc::HttpResponse response) override {
    if (done_) std::exchange(done_, nullptr)(std::move(response));
  }
  void begin(int, rpc::Metadata) override { VERIFY(false); }
  asio::awaitable<Status> write(std::string) override { co_return Status(base::Code::kInternal, "no stream"); }
  bool try_write(std::string) override { return false; }
  void end() override {}
  void upgrade(rpc::Metadata) override { VERIFY(false); }
  asio::awaitable<std::optional<std::string>> read() override { co_return std::nullopt; }
  bool body_complete() const override { return true; }
  bool closed() const override { return false; }
  void on_closed(std::function<void()>) override {}

 private:
  const rpc::HttpRequest request_;
  std::function<void(rpc::HttpResponse)> done_;
};

rpc::HttpRequest to_request(const std::string& method, const std::string& target, const std::string& body) {
  rpc::HttpRequest request;
  request.method = method;
  request.target = target;
  request.body = body;
  request.headers.add("host", "sim");
  return request;
}

peer::Answer to_answer(const rpc::HttpResponse& response) {
  peer::Answer answer;
  answer.status = response.status;
  answer.body = response.body;
  for (const auto& [name, value] : response.headers.fields()) {
    std::string lower = name;
    std::transform(lower.begin(), lower.end(), lower.begin(), [](unsigned char c) { return std::tolower(c); });
    answer.fields.emplace_back(std::move(lower), value);
  }
  return answer;
}

// The answer of a member that is cut off from its leader.
rpc::HttpResponse members_known_to(const member::Node& node) {
  rpc::HttpResponse response;
  response.status = 200;
  response.headers.add("X-Etcd-Cluster-ID", base::hex(node.components().membership.cluster_id()));
  response.body = "[";
  for (const auto& [id, member] : node.components().membership.members()) {
    response.body += (response.body.size() > 1 ? "," : "") + cluster::member_json(member);
  }
  response.body += "]";
  return response;
}

}  // namespace

bool certainly_refused(const Status& status) {
  switch (status.code()) {
    case base::Code::kInvalidArgument:
    case base::Code::kOutOfRange:
    case base::Code::kNotFound:
    case base::Code::kFailedPrecondition:
    case base::Code::kPermissionDenied:
    case base::Code::kUnauthenticated:
      return true;
    default:
      return status.text() == "etcdserver: too many requests" || status.text() == "etcdserver: mvcc: database space exceeded" ||
             api::may_be_stale(status);
  }
}

// --- what a machine needs of the others -------------------------------------------------------------------------------------

// What the store of a member goes through, past the watch hub, to the oracle.
class Machine::Tap final : public mvcc::Observer {
 public:
  explicit Tap(Machine& machine) : machine_(machine) {}
  void on_commit(int64_t main, std::span<const mvcc::Event> events) override {
    std::vector<Change> changes;
    for (const mvcc::Event& event : events) {
      Change change;
      change.is_delete = event.is_delete;
      wire::KeyValue kv;
      VERIFY(wire::parse(*event.pair, kv));
      change.pair = {std::string(kv.key), std::string(kv.value), kv.create_revision, kv.mod_revision, kv.version, kv.lease};
      changes.push_back(std::move(change));
    }
    Cluster& cluster = machine_.cluster_;
    const uint64_t again = cluster.oracle().again();
    const std::string wrong = cluster.oracle().record(main, std::move(changes), cluster.world().now());
    if (!wrong.empty()) cluster.fail("member " + std::to_string(machine_.number_) + " applied: " + wrong);
    if (cluster.oracle().again() > again && !machine_.ready_) probe("a member applied entries again after a restart");
    if (const std::string problem = machine_.node_->components().divergence.state().text(); !problem.empty()) {
      cluster.fail("member " + std::to_string(machine_.number_) + " reports: " + problem);
    }
    cluster.world().trace(static_cast<uint64_t>(main));
  }
  void on_compact(int64_t) override {}

 private:
  Machine& machine_;
};

class Machine::Members final : public cluster::MemberClient {
 public:
  explicit Members(Machine& machine) : machine_(machine) {}
  ~Members() override { *alive_ = false; }
  void ask(const cluster::Member& member, peer::Question question, Duration timeout, Done done) override {
    Cluster& cluster = machine_.cluster_;
    World& world = cluster.world();
    const auto asked = std::make_shared<Done>(std::move(done));
    const auto answer = [asked, alive = alive_](base::Result<peer::Answer> what) {
      if (*alive && *asked) std::exchange(*asked, nullptr)(std::move(what));
    };
    Machine* other = member.peer_urls.empty() ? nullptr : cluster.by_url(member.peer_urls.front());
    const bool connects = other != nullptr && cluster.network().open(machine_.id(), other->id()) &&
                          cluster.network().may_dial(machine_.id(), other->id());
    const Status late = connects ? Status(base::Code::kDeadlineExceeded, "context deadline exceeded")
                                 : Status(base::Code::kUnavailable, "dial tcp: i/o timeout", base::Cause::kTimedOut);
    machine_.loop().after(timeout, [answer, late] { answer(late); });
    if (other == nullptr || !other->up() || cluster.network().rejects(machine_.id(), other->id())) {
      return machine_.loop().post([answer] { answer(Status(base::Code::kUnavailable, "connection refused")); });
    }
    if (!connects) return;
    rpc::HttpRequest request = to_request(question.method, question.target, question.body);
    for (const auto& [name, value] : question.fields) request.headers.add(name, value);
    const Duration dial_time = cluster.network().has_dead_first_urls() ? timeout / 2 : Duration(0);
    const Duration delay = dial_time + cluster.network().delay(machine_.id(), other->id());
    (void)world.after(delay, &other->loop(), [&cluster, other, request, answer, asker = &machine_] {
      other->ask(request, [&cluster, other, answer, asker](const rpc::HttpResponse& response) {
        if (!cluster.network().open(other->id(), asker->id()) || !asker->up()) return;
        peer::Answer got = to_answer(response);
        cluster.alter(got);
        const Duration return_time = cluster.network().delay(other->id(), asker->id());
        (void)cluster.world().after(return_time, &asker->loop(), [answer, got] { answer(got); });
      });
    });
  }

 private:
  Machine& machine_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

// --- a machine --------------------------------------------------------------------------------------------------------------

Machine::Machine(Cluster& cluster, size_t number, std::string initial_cluster, bool joins, bool varied)
    : cluster_(cluster), number_(number), url_(url_of(number)), config_(cluster::Config::defaults()) {
  config_.name = "m" + std::to_string(number);
  config_.data_dir = "/data";
  config_.initial_cluster = std::move(initial_cluster);
  config_.initial_cluster_state = joins ? "existing" : "new";
  config_.existing_cluster = joins;
  config_.advertise_peer_urls = net::parse_urls({url_}).value();
  config_.advertise_client_urls = net::parse_urls({"http://10.0.0." + std::to_string(number + 1) + ":2379"}).value();
  // So that snapshots, segment releases and databases for who lags come within a run.
  config_.snapshot_count = 100;
  config_.snapshot_catchup_entries = 40;
  config_.compaction_batch_limit = 20;
  if (varied) {
    base::Rng& rng = cluster.world().rng();
    config_.snapshot_count = 10 + rng.below(200);
    config_.snapshot_catchup_entries = 1 + rng.below(config_.snapshot_count);
    config_.compaction_batch_limit = 8 + static_cast<int64_t>(rng.below(64));
    config_.pre_vote = !rng.one_in(10);
    config_.strict_reconfig_check = !rng.one_in(10);
  }
  if (cluster.keeps_log()) config_.snapshot_count = 1'000'000;
  config_.max_learners = 2;
  config_.bcrypt_cost = 4;
  config_.client_tls.client_cert_auth = true;  // who names himself is believed here
  config_.watch_progress_notify_interval = 2s;
}

Machine::~Machine() {
  if (up()) stop_process();
}

bool Machine::paused() const { return loop_ != nullptr && cluster_.world().is_paused(loop_.get()); }
void Machine::pause() { cluster_.world().pause(loop_.get()); }
void Machine::resume() { cluster_.world().resume(loop_.get()); }

bool Machine::start(std::string* why) {
  const Status started = start([this](const discovery::PeerGetter& ask) {
    if (!damaged_) cluster_.go_behaviour().alter_directory(*disk_, config_);
    return start_on(config_, *disk_, ask);
  });
  if (!started.ok()) *why = started.to_string();
  return started.ok();
}

Status Machine::start(const std::function<base::Result<datadir::DataDir>(const discovery::PeerGetter&)>& open) {
  VERIFY(!up());
  World& world = cluster_.world();
  ++life_;
  clock_rate_ = 0.99 + 0.02 * static_cast<double>(world.rng().below(1001)) / 1000;
  // Dates only go forward across restarts: request ids are made of them, here as in etcd.
  const int64_t date = 1'700'000'000'000'000'000 + static_cast<int64_t>(world.rng().below(1'000'000'000)) +
                       static_cast<int64_t>(life_) * 1'000'000'000;
  loop_ = std::make_unique<MachineLoop>(world, clock_rate_, date);
  disk_worker_ = std::make_unique<MachineWorker>(world, loop_.get(), 1ms);
  helper_worker_ = std::make_unique<MachineWorker>(world, loop_.get(), 10ms);
  commit_worker_ = std::make_unique<MachineWorker>(world, loop_.get(), 10ms);
  read_workers_.clear();
  set_slowness(disk_slowness_, helper_slowness_);
  metrics_ = std::make_unique<member::Metrics>(config_);
  const discovery::PeerGetter ask = [this](const net::Url& url, const std::string& path,
                                           Duration) -> base::Result<peer::Answer> {
    Machine* other = cluster_.by_url(url.text);
    // Time stands still meanwhile: what does not answer at once counts as no answer.
    const auto got = std::make_shared<std::optional<rpc::HttpResponse>>();
    if (other != nullptr && other->up()) {
      other->ask(to_request("GET", path, ""), [got](rpc::HttpResponse response) { *got = std::move(response); });
      // A follower asks its leader first, and then tells what it knows.
      if (!*got && path == "/members") *got = members_known_to(other->node());
    }
    if (!*got) return Status(base::Code::kUnavailable, "connection refused");
    return to_answer(**got);
  };
  const auto fails = [&](const Status& status) {
    world.drop(loop_.get());
    metrics_.reset();
    return status;
  };
  const base::Result<std::vector<std::string>> files = disk_->list(config_.snap_dir());
  if (files.ok() && std::any_of(files->begin(), files->end(), [](const auto& name) { return name.ends_with(".snap.db"); })) {
    probe("a member started with a database that was not taken over");
  }
  base::Result<datadir::DataDir> data = open(ask);
  if (!data.ok()) return fails(data.status());
  id_ = data->self;
  transport_ = std::make_unique<SimTransport>(
      cluster_.network(), *loop_, id_, [this](raft::Message message, std::string database, std::function<void(bool)> done) {
        take_snapshot(std::move(message), std::move(database), std::move(done));
      });
  members_ = std::make_unique<Members>(*this);
  member::Environment environment{*loop_,    *disk_worker_,  *helper_worker_, *disk_, world.rng().next(),
                                  *metrics_, members_.get(), transport_.get()};
  environment.commit_worker = commit_worker_.get();
  environment.add_read_worker = [this, &world] {
    if (!read_workers_.empty()) probe("a read waited for the disk");  // One of them may be for hashes.
    return read_workers_.emplace_back(std::make_unique<MachineWorker>(world, loop_.get(), 5ms)).get();
  };
  draw_cold_reads(*disk_, environment);
  auto node = member::Node::open(config_, environment, std::move(*data));
  let_engines_rest();
  if (!node.ok()) {
    members_.reset();
    transport_.reset();
    return fails(node.status());
  }
  node_ = std::move(*node);
  tap_ = std::make_unique<Tap>(*this);
  node_->components().store.set_observers({tap_.get(), &node_->components().checksums, &node_->components().watchers});
  pages_ = lifecycle::make_pages(io(), *node_);
  server_ = std::make_unique<rpc::Server>(io(), std::vector<asio::io_context*>(), *loop_, rpc::ServerOptions());
  lifecycle::add_services(*server_, *node_);
  node_->set_on_removed([this] {
    gone = true;
    cluster_.tell("member " + std::to_string(number_) + " leaves: it was removed");
    kill();
  });
  check_state("after a start");
  node_->start([this] { ready_ = true; });
  return {};
}

void Machine::check_state(const std::string& when) {
  if (damaged_ || has_bad_block || node_->requests().installing() || node_->requests().is_mid_entry()) return;
  probe(("memory was compared with the rows " + when).c_str());
  const std::string difference = compare_state_with_rows(*node_);
  if (!difference.empty()) cluster_.fail("member " + std::to_string(number_) + " " + when + ": " + difference);
  const base::Result<DatabaseState> file = read_database(*disk_, config_);
  const member::Components& all = node_->components();
  if (file.ok() && file->index == all.commits.durable_index() && !all.backend.commit_running() &&
      file->rows != rows_after_compaction({{}, all.backend.engine(), nullptr})) {
    cluster_.fail("member " + std::to_string(number_) + " " + when + ": member/snap/db differs from the store");
  }
}

void Machine::check_state_once_installed(base::Index snapshot) {
  loop_->after(kInstallPoll, [this, snapshot] {
    const bool is_installed =
        node_->requests().applied_index() >= snapshot && !node_->requests().installing() && !node_->requests().is_mid_entry();
    is_installed ? check_state("after a snapshot") : check_state_once_installed(snapshot);
  });
}

void Machine::stop_process() {
  const std::function<void()> before_stop = std::exchange(before_stop_, nullptr);
  if (before_stop) before_stop();
  let_engines_rest();
  cluster_.world().drop(loop_.get());
  ready_ = false;
  pages_.reset();
  node_.reset();  // whose calls end now
  server_.reset();
  if (before_stop) io_.emplace(1);
  tap_.reset();
  members_.reset();
  transport_.reset();
  metrics_.reset();
  // A cut or a fault was for this life.
  disk_->fail_sync_after(io::MemDisk::kNever);
  disk_->fail_change_after(io::MemDisk::kNever);
  disk_->set_capacity(io::MemDisk::kDefaultCapacityBytes);
  fail_sync_ = fail_change_ = disk_full_ = false;
}

void Machine::kill() {
  VERIFY(up());
  cluster_.network().unplug(id_, true);
  // From outside of the node's own calls.
  if (node_ != nullptr) {
    World& world = cluster_.world();
    world.drop(loop_.get());
    stop_process();
  }
}

void Machine::cut_power() {
  probe("a machine lost power");
  cluster_.network().unplug(id_, false);
  if (up()) stop_process();
  base::Rng rng(cluster_.world().rng().next());
  disk_->power_cut(rng);
}

void Machine::damage(Damage damage) {
  VERIFY(!up());
  damaged_ = true;
  cluster_.raft_watch().forget(id_);
  if (damage == Damage::kNothingLeft) {
    disk_ = std::make_unique<io::MemDisk>();
  } else if (damage == Damage::kOlderState) {
    VERIFY(kept_ != nullptr);
    disk_ = std::move(kept_);
    base::Rng rng(cluster_.world().rng().next());
    disk_->power_cut(rng);
  } else {
    damage_files(damage);
  }
}

void Machine::damage_files(Damage damage) {
  base::Rng& rng = cluster_.world().rng();
  const std::vector<std::string> files = list_files(*disk_, config_.data_dir);
  if (files.empty()) return;
  const std::string path = files[rng.below(files.size())];
  std::string bytes(std::min<uint64_t>(disk_->stat(path)->size_bytes, kDamagedBytesMax), '\0');
  base::Result<std::unique_ptr<io::File>> file = disk_->open(path, io::OpenMode::kRead);
  VERIFY(file.ok());
  bytes.resize((*file)->read_at(0, bytes.data(), bytes.size()).value());
  bytes.resize(bytes.find_last_not_of('\0') + 1);  // What is only reserved does not count.
  if (bytes.empty()) return;
  const uint64_t at = rng.below(bytes.size());
  cluster_.tell("... in " + path + " at " + std::to_string(at) + " of " + std::to_string(bytes.size()));
  if (damage == Damage::kFlippedBit) return disk_->damage_for_test(path, at, static_cast<uint8_t>(1u << rng.below(8)));
  const uint64_t sector = at / io::kSectorBytes * io::kSectorBytes;
  const uint64_t other = rng.below(bytes.size()) / io::kSectorBytes * io::kSectorBytes;
  for (uint64_t i = 0; i < io::kSectorBytes && sector + i < bytes.size(); ++i) {
    char instead = 0;
    if (damage == Damage::kMisplacedSector) instead = other + i < bytes.size() ? bytes[other + i] : bytes[sector + i];
    disk_->damage_for_test(path, sector + i, static_cast<uint8_t>(bytes[sector + i] ^ instead));
  }
}

void Machine::fail_next_sync() {
  fail_sync_ = true;
  disk_worker_->set_around([this] { disk_->fail_sync_after(0); }, [this] { disk_->fail_sync_after(io::MemDisk::kNever); });
}

void Machine::fail_a_change() {
  fail_change_ = true;
  const auto before = [this] {
    let_engines_rest();
    disk_->fail_change_after(cluster_.world().rng().below(5));
  };
  const auto after = [this] { disk_->fail_change_after(io::MemDisk::kNever); };
  disk_worker_->set_around(before, after);
  helper_worker_->set_around(before, after);
  commit_worker_->set_around(before, after);
}

void Machine::set_slowness(int64_t disk, int64_t helper) {
  disk_slowness_ = disk;
  helper_slowness_ = helper;
  if (disk_worker_ != nullptr) disk_worker_->set_slowness(disk);
  if (helper_worker_ != nullptr) helper_worker_->set_slowness(helper);
  if (commit_worker_ != nullptr) commit_worker_->set_slowness(helper);
}

void Machine::fill_disk() {
  disk_full_ = true;
  disk_->set_capacity(0);
}

namespace {

// A response that is made in pieces, as a socket would take it.
struct Pieces : std::enable_shared_from_this<Pieces> {
  static constexpr size_t kPieceBytes = 32 << 10;
  std::unique_ptr<rpc::Source> source;
  std::string bytes;
  std::function<void(Status, std::string)> done;

  void go_on() {
    if (bytes.size() == source->size()) return done(Status(), std::move(bytes));
    source->next(kPieceBytes, [self = shared_from_this()](base::Result<rpc::Chunk> piece) {
      if (!piece.ok()) return self->done(piece.status(), {});
      self->bytes += **piece;
      self->go_on();
    });
  }
};

}  // namespace

void Machine::serve(std::string_view path, std::string request, rpc::LocalCaller caller, Reply reply) {
  const auto finish = [reply = std::move(reply)](const Status& status, std::string response) {
    etcdserverpb::AuthEnableResponse head;  // has only the header, whose number is the same in all
    if (status.ok()) VERIFY(head.ParseFromString(response));
    reply(status, head.header().revision(), std::move(response));
  };
  (void)server_->local().call(path, std::move(caller), std::move(request), [finish](rpc::LocalAnswer answer) {
    if (answer.source == nullptr) return finish(answer.status, std::move(answer.message));
    const auto pieces = std::make_shared<Pieces>();
    pieces->source = std::move(answer.source);
    pieces->done = finish;
    pieces->go_on();
  });
}

void Machine::ask(const rpc::HttpRequest& request, std::function<void(rpc::HttpResponse)> done) {
  const web::ClientSite no_site;
  pages_->serve(web::Port::kPeer, no_site, std::make_shared<PageCall>(request, std::move(done)));
}

// As member/replication/snapshot_receiver.h, whose way over HTTP is not simulated: the file first, and durably, then raft.
void Machine::take_snapshot(raft::Message message, std::string database, std::function<void(bool)> done) {
  cluster_.go_behaviour().alter_snapshot(message, database);
  const std::string temporary = io::join(config_.snap_dir(), "db.tmp" + std::to_string(++received_));
  auto saved = std::make_shared<Status>();
  auto arrived = std::make_shared<raft::Message>(std::move(message));
  helper_worker_->submit(
      [this, arrived, temporary, database = std::move(database), saved] {
        base::Result<std::unique_ptr<io::File>> file = disk_->open(temporary, io::OpenMode::kTruncate);
        *saved = file.status();
        if (saved->ok()) *saved = (*file)->write_at(0, database);
        if (saved->ok()) *saved = (*file)->sync();
        if (saved->ok()) *saved = datadir::describe_received_database(*disk_, temporary, *arrived);
        const std::string path = datadir::received_database_path(config_.snap_dir(), arrived->snapshot->index);
        if (saved->ok()) *saved = disk_->rename(temporary, path);
        if (saved->ok()) *saved = disk_->sync_dir(config_.snap_dir());
      },
      [this, arrived, saved, done = std::move(done)] {
        if (!saved->ok() || !raft::is_well_formed(*arrived)) return done(false);
        probe("a database was installed");
        check_state_once_installed(arrived->snapshot->index);
        done(node_->components().driver.step_snapshot(std::move(*arrived)).ok());
      });
}

// --- the cluster ------------------------------------------------------------------------------------------------------------

Cluster::Cluster(uint64_t seed, size_t members, bool varied, bool keeps_log)
    : varied_(varied), keeps_log_(keeps_log), world_(seed), network_(world_) {
  base::set_stop_hook_for_test(throw_stopped);
  if (varied) draw_thresholds(seed);
  if (varied) go_behaviour_.draw(seed);
  network_.set_before_sending([this](std::vector<raft::Message>& messages) { go_behaviour_.alter_messages(messages); });
  check_snapshot_transfers();
  network_.set_on_sent([this](NodeId from, const raft::Message& message) { sent(from, message); });
  world_.set_on_stopped([this](World::Owner owner, const MemberStopped& stopped) { on_stopped(owner, stopped); });
  world_.set_after_step([this](World::Owner owner) { check_raft_invariants(owner); });
  std::string initial;
  for (size_t i = 0; i < members; ++i) initial += (i > 0 ? ",m" : "m") + std::to_string(i) + "=" + url_of(i);
  for (size_t i = 0; i < members; ++i) machines_.push_back(std::make_unique<Machine>(*this, i, initial, false, varied_));
}

Cluster::~Cluster() {
  machines_.clear();
  reset_thresholds();
  base::set_stop_hook_for_test(nullptr);
}

void Cluster::set_quota_bytes(int64_t bytes) {
  quota_bytes_ = bytes;
  for (const auto& machine : machines_) machine->next_config().quota_backend_bytes = bytes;
}

void Cluster::check_snapshot_transfers() {
  network_.snapshot_hooks().started = [this](NodeId from, const raft::Message& snapshot) {
    Machine *leader = by_id(from), *follower = by_id(snapshot.to);
    // A damaged leader may be unable to read its WAL, and a damaged follower may have lost what it acknowledged.
    const bool is_sound =
        leader != nullptr && leader->up() && !leader->damaged() && follower != nullptr && !follower->damaged();
    if (!is_sound) return;
    if (const std::string wrong = catch_up_check_.on_started(leader->node(), snapshot, world_.now()); !wrong.empty())
      fail(wrong);
  };
  network_.snapshot_hooks().delivered = [this](NodeId from, NodeId to, base::Index index) {
    Machine* leader = by_id(from);
    if (leader != nullptr && leader->up()) catch_up_check_.on_delivered(leader->node(), to, index);
  };
}

void Cluster::start_all() {
  for (const auto& machine : machines_) {
    if (!machine->up() && !machine->gone) start(*machine);
  }
}

Machine& Cluster::add_machine(const std::string& initial_cluster) {
  const size_t number = machines_.size();
  machines_.push_back(std::make_unique<Machine>(*this, number, initial_cluster, true, varied_));
  machines_.back()->next_config().quota_backend_bytes = quota_bytes_;
  return *machines_.back();
}

void Cluster::start(Machine& machine) {
  std::string why;
  try {
    if (machine.start(&why)) return;
  } catch (const MemberStopped& stopped) {
    why = stopped.what();
  }
  if (machine.damaged()) {
    tell("member " + std::to_string(machine.number()) + " refuses its disk: " + why);
    probe("a damaged member refused to start");
    machine.gone = true;
    return;
  }
  // One that joins and has nothing on disk yet asks the others; its supervisor tries again.
  if (why.find(kNobodyToAsk) != std::string::npos) {
    tell("member " + std::to_string(machine.number()) + " finds nobody to ask");
    probe("a member that joins found nobody to ask");
    (void)world_.after(kSupervisorPause, [this, &machine] {
      if (!machine.up() && !machine.gone) start(machine);
    });
    return;
  }
  fail("member " + std::to_string(machine.number()) + " did not start: " + why);
}

void Cluster::check_raft_invariants(World::Owner owner) {
  for (const auto& machine : machines_) {
    if (!machine->up() || &machine->loop() != owner) continue;
    go_behaviour_.observe(machine->node().components().driver.raft());
    const std::string_view broken = machine->node().components().driver.raft().broken_invariant();
    if (!broken.empty()) fail("member " + std::to_string(machine->number()) + " broke an invariant: " + std::string(broken));
  }
}

void Cluster::on_stopped(World::Owner owner, const MemberStopped& stopped) {
  for (const auto& machine : machines_) {
    if (!machine->up() || &machine->loop() != owner) continue;
    const std::string text = "member " + std::to_string(machine->number()) + " stopped itself: " + stopped.what();
    tell(text);
    if (machine->damaged() && !machine->fault_planned()) {
      probe("a damaged member stopped itself");
      machine->kill();
      machine->gone = true;
      return;
    }
    if (stopped.broken || !machine->fault_planned()) fail(text);
    probe(machine->disk_full()        ? "a member stopped itself on a full disk"
          : machine->change_planned() ? "a member stopped itself after a failed write"
                                      : "a member stopped itself after a failed sync");
    return machine->kill();
  }
  fail(std::string("stopped outside of a member: ") + stopped.what());
}

void Cluster::sent(NodeId from, const raft::Message& message) {
  Machine* machine = by_id(from);
  if (machine == nullptr || !machine->up()) return;
  member::Node& node = machine->node();
  const RaftWatch::Sender sender{from, node.requests().committed_index(), node.requests().applied_index()};
  if (std::string wrong = raft_watch_.sent(sender, message); !wrong.empty()) fail(wrong);
  if (message.type == raft::MessageType::kApp && message.index + 1 < node.components().driver.log().first_index()) {
    probe("a leader sent entries that had left its memory");
  }
  if (read_check_ != nullptr) read_check_->on_sent(*this, from, message);
  if (on_sent_) on_sent_(from, message);
}

Machine* Cluster::leader() {
  Machine* best = nullptr;
  for (const auto& machine : machines_) {
    if (!machine->up() || machine->paused() || !machine->node().requests().is_leader()) continue;
    if (best == nullptr || machine->node().requests().term() > best->node().requests().term()) best = machine.get();
  }
  return best;
}

Machine* Cluster::by_id(NodeId id) {
  for (const auto& machine : machines_) {
    if (machine->id() == id) return machine.get();
  }
  return nullptr;
}

Machine* Cluster::by_url(const std::string& url) {
  for (const auto& machine : machines_) {
    if (machine->url() == url) return machine.get();
  }
  return nullptr;
}

std::vector<Machine*> Cluster::members() {
  std::vector<Machine*> all;
  for (const auto& machine : machines_) {
    if (!machine->gone) all.push_back(machine.get());
  }
  return all;
}

size_t Cluster::up_count() {
  return static_cast<size_t>(std::count_if(machines_.begin(), machines_.end(), [](const auto& m) { return m->up(); }));
}

void Cluster::at_once(Machine& machine, std::function<void(member::Node&)> what) {
  (void)world_.at(world_.now(), &machine.loop(), [&machine, what = std::move(what)] { what(machine.node()); });
}

void Cluster::call(Machine& machine, std::function<void(member::Node&, Reply)> what, Duration timeout, Done done) {
  const auto asked = std::make_shared<Done>(std::move(done));
  const auto answer = [asked](Answer got) {
    if (*asked) std::exchange(*asked, nullptr)(std::move(got));
  };
  if (!machine.serves()) {
    (void)world_.after(1ms, [answer] { answer({Answer::kRefused, "connection refused", 0, {}}); });
    return;
  }
  (void)world_.after(timeout, [answer] { answer({Answer::kUnknown, "no answer", 0, {}}); });
  (void)world_.after(50us + world_.random(200us), &machine.loop(), [this, &machine, what = std::move(what), answer] {
    what(machine.node(), [this, answer](const Status& status, int64_t revision, std::string fields) {
      Answer got;
      got.kind = status.ok() ? Answer::kOk : certainly_refused(status) ? Answer::kRefused : Answer::kUnknown;
      got.error = status.ok() ? "" : status.to_string();
      got.revision = revision;
      got.fields = std::move(fields);
      (void)world_.after(50us + world_.random(200us), [answer, got] { answer(got); });
    });
  });
}

void Cluster::fail(const std::string& what) {
  tell("FAILED: " + what);
  if (failure_.empty()) failure_ = what;
}

void Cluster::tell(const std::string& what) {
  const double seconds = std::chrono::duration<double>(world_.now().time_since_epoch()).count();
  char stamp[32];
  std::snprintf(stamp, sizeof stamp, "%10.6f ", seconds);
  if (story_.size() < kStoryLinesMax) story_.push_back(stamp + what);
}

}  // namespace sim
