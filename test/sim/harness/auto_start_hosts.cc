#include "sim/harness/auto_start_hosts.h"

#include <leveldb/env.h>

#include <algorithm>
#include <future>
#include <utility>

#include "base/bytes.h"
#include "base/debug/stop_hook.h"
#include "datadir/data_dir.h"
#include "datadir/lineage.h"
#include "datadir/markers.h"
#include "datadir/received_database.h"
#include "datadir/repair/store_finding.h"
#include "datadir/small_files.h"
#include "io/tree.h"
#include "lifecycle/service/wiring.h"
#include "member/integrity/lineage_keeper.h"
#include "member/integrity/peer_hash.h"
#include "member/integrity/self_repair.h"
#include "member/maintenance/database_export.h"
#include "member/replication/raft_driver.h"
#include "member/replication/reconfiguration.h"
#include "mvcc/request.h"
#include "recovery/removal.h"
#include "recovery/restore.h"
#include "rpc.pb.h"
#include "sim/harness/repair.h"
#include "sim/harness/thresholds.h"
#include "storage/wal/wal.h"

namespace sim {
namespace {

using base::Code;
using base::Result;
using base::Status;
namespace event = lifecycle::event;
using namespace std::chrono_literals;

constexpr uint64_t kHostSegmentBytes = 256 << 10;
constexpr int64_t kHostDateNs = 4'000'000'000'000'000'000;
constexpr uint64_t kMetadataOffset = 28;  // inside the second record of a segment

// LevelDB compacts on its own thread, which must be idle for a power cut to be reproducible.
void wait_for_leveldb() {
  for (int i = 0; i < 3; ++i) {
    std::promise<void> reached;
    leveldb::Env::Default()->Schedule([](void* promise) { static_cast<std::promise<void>*>(promise)->set_value(); }, &reached);
    reached.get_future().wait();
  }
}

std::vector<std::string> names_in(io::Disk& disk, const std::string& dir) {
  Result<std::vector<std::string>> names = disk.list(dir);
  return names.ok() ? std::move(*names) : std::vector<std::string>();
}

// Go's etcdutl leaves a database and a log at term 1, and neither a store nor a lineage file.
Status reduce_to_go_restore(const cluster::Config& config, io::Disk& disk) {
  Status done = io::remove_tree(disk, config.member_dir() + "/store");
  if (done.ok()) done = datadir::Markers(disk, config.member_dir()).set_lineage(base::kNoNode, {});
  if (done.ok()) done = disk.sync_dir(config.member_dir());
  if (!done.ok()) return done;
  const auto log = storage::Wal::open_newest(disk, config.effective_wal_dir(), datadir::wal_options(config));
  if (!log.ok()) return log.status();
  const storage::WalSnapshot& start = log->second.start;
  storage::WalBatch batch;
  log->first->encode({}, {base::Term(1), start.conf_state.voters.front(), start.index}, &batch);
  return log->first->write(batch);
}

}  // namespace

// --- a host ---

class Host::Client final : public cluster::MemberClient {
 public:
  explicit Client(Host& host) : host_(host) {}
  ~Client() override { *alive_ = false; }

  void ask(const cluster::Member& member, peer::Question question, base::Duration timeout, Done done) override {
    Site& site = host_.site_;
    const auto finish = [pending = std::make_shared<Done>(std::move(done))](Result<peer::Answer> answer) {
      if (*pending) std::exchange(*pending, nullptr)(std::move(answer));
    };
    host_.loop().after(timeout, [finish] { finish(Status(Code::kDeadlineExceeded, "context deadline exceeded")); });
    Host* other = site.find(member.peer_urls.front());
    if (other != nullptr && other->partition != host_.partition) return;
    if (other == nullptr || !other->serves_peers()) {
      return host_.loop().post([finish] { finish(Status(Code::kUnavailable, "connection refused")); });
    }
    const auto respond = [&site, &sender = host_, other, finish, alive = alive_](peer::Answer answer) {
      if (!*alive || other->partition != sender.partition) return;
      sender.loop().after(delay(site), [finish, answer = std::move(answer)] { finish(answer); });
    };
    other->loop().after(delay(site), [other, question = std::move(question), respond] { other->answer(question, respond); });
  }

 private:
  // One message in ten may be slow, so some responses are stale when they arrive.
  static base::Duration delay(Site& site) {
    return site.world_.random(site.has_slow_answers && site.world_.rng().one_in(10) ? 700ms : 2ms);
  }

  Host& host_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

Host::Process::Process(Host& host)
    : loop(host.site_.world_, 1, kHostDateNs + host.clock_error.count()),
      disk_worker(host.site_.world_, &loop, 5ms),
      helper_worker(host.site_.world_, &loop, 10ms),
      metrics(host.config_),
      client(std::make_unique<Client>(host)) {}

bool Host::is_voter() const {
  const cluster::Member* self = node() == nullptr ? nullptr : node()->components().membership.find(node()->id());
  return self != nullptr && !self->is_learner && process_->is_ready;
}

void Host::answer(const peer::Question& question, const std::function<void(peer::Answer)>& done) {
  if (!serves_peers()) return;
  recovery::AutoMember* running = process_->auto_member.get();
  if (question.target == recovery::kReportPath) {
    return done({200, {}, recovery::to_json(running != nullptr ? running->report() : starter().report())});
  }
  if (running == nullptr) return done({503, {}, "not started"});
  if (question.target.starts_with(member::kLineagePage))
    return node()->components().lineage.page(question.target, [done](const std::string& page) { done({200, {}, page}); });
  if (question.target == member::hash_question(0, 0).target) {  // Only a member that looks for a donor asks.
    return done({200, {}, R"({"header":{"revision":)" + std::to_string(node()->components().store.current_revision()) + "}}"});
  }
  if (question.target != recovery::kJoinPath) return done({404, {}, "not simulated"});
  running->admit(question.body,
                 [done](const Status& admitted) { done({admitted.ok() ? 200 : 503, {}, std::string(admitted.text())}); });
}

void Host::start(uint64_t changes_until_power_cut) {
  VERIFY(!is_up());
  volume_.disk->lose_power_after(changes_until_power_cut);
  process_ = std::make_unique<Process>(*this);
  life_.emplace(config_, static_cast<Shell&>(*this)).run();
}

void Host::terminate() {
  if (node() == nullptr) return is_up() ? finish_step(event::Stopped()) : void();
  loop().post([this] { close(event::Stopped()); });
}

// --- the steps ---

lifecycle::Event Host::enter_directory(bool is_waiting) {
  if (!is_waiting) process_->starter.reset();
  if (node() == nullptr && !process_->is_repairing) return event::Done();
  stop();
  process_ = std::make_unique<Process>(*this);
  return event::Done();
}

void Host::announce(const lifecycle::Action& action) {
  ++actions_;
  if (!std::holds_alternative<lifecycle::action::Consult>(action) || !is_waiting()) wait_for_leveldb();
  if (std::holds_alternative<lifecycle::action::Stop>(action)) return kill();
  const auto* const refusal = std::get_if<lifecycle::action::Refuse>(&action);
  if (refusal != nullptr) volume_.disk->lost_power() ? cut_power() : on_failed(refusal->failure.error);
}

// In a later turn, because the step's objects are destroyed.
void Host::finish_step(lifecycle::Event result) {
  loop().post([this, action = actions_, result = std::move(result)] {
    if (volume_.disk->lost_power()) return cut_power();
    if (action != actions_ && !std::holds_alternative<event::Stopped>(result)) return;  // The first result counts.
    volume_.disk->lose_power_after(io::MemDisk::kNever);
    const Done done = done_;  // The next action replaces it.
    done(result);
  });
}

void Host::pause(base::Duration time, const Done& done) {
  done_ = done;
  loop().after(time, [this] { finish_step(event::Done()); });
}

void Host::consult(const lifecycle::action::Consult& consult, const datadir::Survey& survey, const Done& done) {
  done_ = done;
  const recovery::Starter::Done finish = [this, done](const Result<recovery::Starter::Progress>& progress) {
    lifecycle::Event result = lifecycle::event_of(starter(), progress);
    const bool goes_on = progress.ok() && *progress != recovery::Starter::Progress::kHasLog && !volume_.disk->lost_power();
    // No request may come between the answers and the decision.
    goes_on && *progress == recovery::Starter::Progress::kAnswered ? done(result) : finish_step(std::move(result));
  };
  if (consult.decision) return starter().follow(*consult.decision, finish);
  if (!is_waiting()) {
    recovery::Starter::Parts parts{loop(), *volume_.disk, *process_->client, nullptr, site_.world_.rng().next()};
    if (site_.has_backup_) parts.read_backup = [this](auto listed) { site_.read_backup(*this, std::move(listed)); };
    process_->starter = std::make_unique<recovery::Starter>(config_, std::move(parts));
  }
  const Status opened = starter().open(survey, consult.draws_cluster_id);
  wait_for_leveldb();
  opened.ok() ? starter().ask(finish) : finish(opened);
}

void Host::record_divergence(const lifecycle::action::RecordDivergence& record, const Done& done) {
  done_ = done;
  finish_step(lifecycle::done_or_failed(
      io::write_file_durably(*volume_.disk, cluster::Paths{config_.member_dir()}.diverged(), record.cause)));
}

void Host::run(datadir::Opening opening, datadir::SurveyedFiles files, const datadir::FailedRepairs& failed, const Done& done) {
  done_ = done;
  const lifecycle::Event opened = open(opening, std::move(files));
  wait_for_leveldb();
  std::holds_alternative<event::Done>(opened) ? serve(failed) : done(opened);
}

// A failure is expected only of a forced start, or with a damaged log, when the member knows no peer to rejoin.
void Host::on_failed(const Status& error) {
  if (config_.force_new_cluster) refusal_ = error.to_string();
  if (!volume_.log_is_lost && !config_.force_new_cluster) site_.fail(config_.name + " did not start: " + error.to_string());
  kill();
}

lifecycle::Event Host::open(datadir::Opening opening, datadir::SurveyedFiles files) {
  Result<datadir::DataDir> data =
      datadir::open_data_dir(config_, *volume_.disk, discovery::PeerGetter(), opening, std::move(files));
  if (!data.ok()) return event::OpenFailed{data.status()};
  site_.check_start(*this, *data);
  if (config_.force_new_cluster) volume_.incarnation = ++site_.incarnation_;
  if (volume_.id != data->self) volume_.incarnation = site_.incarnation_;
  volume_.id = data->self;
  volume_.cluster_id = data->cluster_id;
  volume_.log_is_lost = false;
  Process& process = *process_;
  process.transport =
      std::make_unique<SimTransport>(site_.network_, loop(), data->self, std::bind_front(&Host::take_snapshot, this));
  const member::Environment environment{
      loop(),          process.disk_worker,  process.helper_worker,  *volume_.disk, site_.world_.rng().next(),
      process.metrics, process.client.get(), process.transport.get()};
  Result<std::unique_ptr<member::Node>> opened = member::Node::open(config_, environment, std::move(*data));
  if (!opened.ok()) return event::OpenFailed{opened.status()};
  process.node = std::move(*opened);
  return event::Done();
}

void Host::serve(const datadir::FailedRepairs& failed) {
  config_.force_new_cluster = false;  // The test may restart this host with the same configuration.
  Process& process = *process_;
  process.auto_member = lifecycle::make_auto_member(*process.node);
  process.auto_member->set_start_over([this] { close(event::Removed{true}); });
  site_.apply_partitions();
  node()->components().repair.set_restart(
      [this](const datadir::StoreFinding& cause) { close(event::Damaged{cause, /*can_serve=*/!cause.is_divergence}); }, failed);
  node()->set_on_removed([this] {
    recovery::check_forced_out(lifecycle::removal_parts(*node()),
                               [this](bool is_forced_out) { close(event::Removed{is_forced_out}); });
  });
  if (before_replay) before_replay();
  node()->start([&process] { process.is_ready = !process.is_closing; });
}

void Host::close(const lifecycle::Event& result) {
  if (std::exchange(process_->is_closing, true)) return;
  process_->is_ready = false;
  node()->components().reconfiguration.hand_over([this, result](const Status&) {
    site_.network_.unplug(node()->id(), true);
    loop().post([this, result] { node()->stop([this, result] { finish_step(result); }); });
  });
}

void Host::replace_store(const lifecycle::action::ReplaceStore& replace, const Done& done) {
  done_ = done;
  process_->is_repairing = true;
  loop().after(replace.pause, [this, replace] {
    const recovery::RepairResult result = recovery::repair_store(config_, *volume_.disk, loop().clock(), replace.plan,
                                                                 std::bind_front(&Host::fetch, this), replace.number);
    wait_for_leveldb();
    finish_step(result.ok() ? lifecycle::Event(event::Done()) : event::StoreNotReplaced{result});
  });
}

recovery::RepairResult Host::fetch(const recovery::SnapshotRequest& request) {
  using Outcome = recovery::RepairResult::Outcome;
  const Status refused(Code::kUnavailable, "refused");
  Host* const donor = request.peer.peer_urls.empty() ? nullptr : site_.find(request.peer.peer_urls.front());
  if (donor == nullptr || !donor->is_voter() || donor->partition != partition || donor->node()->requests().is_mid_entry())
    return refused;
  if (donor->volume().cluster_id != request.plan.cluster_id) return {Outcome::kOtherCluster, refused};
  if (donor->node()->components().membership.is_removed(request.plan.self)) return {Outcome::kRemoved, refused};
  return copy_database(*donor->node(), *volume_.disk, request);
}

// --- faults and remedies ---

void Host::take_snapshot(const raft::Message& message, const std::string& database, const std::function<void(bool)>& done) {
  const std::string path = datadir::received_database_path(config_.snap_dir(), message.snapshot->index);
  done(io::write_file_durably(*volume_.disk, path, database).ok() && node()->components().driver.step_snapshot(message).ok());
}

void Host::stop() {
  if (!is_up()) return;
  wait_for_leveldb();
  process_->node.reset();
  site_.world_.drop(&process_->loop);
  process_.reset();
}

void Host::kill() {
  if (volume_.disk->lost_power()) return cut_power();
  if (node() != nullptr) site_.network_.unplug(node()->id(), true);
  stop();
  volume_.disk->lose_power_after(io::MemDisk::kNever);
}

void Host::cut_power() {
  if (node() != nullptr) site_.network_.unplug(node()->id(), false);
  stop();
  base::Rng rng(site_.world_.rng().next());
  volume_.disk->power_cut(rng);
}

Volume Host::replace_volume(Volume volume) {
  cut_power();
  return std::exchange(volume_, std::move(volume));
}

void Host::delete_log() {
  cut_power();
  const std::string dir = config_.effective_wal_dir();
  for (const std::string& name : names_in(*volume_.disk, dir)) VERIFY(volume_.disk->unlink(io::join(dir, name)).ok());
  VERIFY(volume_.disk->sync_dir(dir).ok());
  volume_.log_is_lost = true;
}

void Host::delete_data_dir() {
  if (config_.wal_dir.empty()) return (void)replace_volume();
  cut_power();
  VERIFY(io::remove_tree(*volume_.disk, config_.data_dir).ok() && volume_.disk->sync_dir(io::parent(config_.data_dir)).ok());
}

void Host::corrupt_log() {
  cut_power();
  const std::string dir = config_.effective_wal_dir();
  for (const std::string& name : names_in(*volume_.disk, dir)) {
    if (!name.ends_with(".wal")) continue;
    // In every record, so that the store cannot make up for it.
    const size_t written = io::read_file(*volume_.disk, io::join(dir, name), size_t{1} << 30)->find_last_not_of('\0');
    for (size_t at = kMetadataOffset; at <= written; at += 16) volume_.disk->damage_for_test(io::join(dir, name), at, 0xff);
  }
  volume_.log_is_lost = true;
}

Volume Host::copy_volume() {
  cut_power();
  return {volume_.disk->clone(), volume_.id, volume_.log_is_lost, volume_.cluster_id, volume_.is_foreign, volume_.incarnation};
}

void Host::restore(const Backup& backup) {
  ++site_.incarnation_;
  restore_as_one_of(config_.name + "=" + url(), backup);
  start(site_.world_.rng().one_in(2) ? site_.world_.rng().below(10) : io::MemDisk::kNever);
}

Volume Host::become_stranger(const Backup& foreign) {
  Volume own = replace_volume();
  write_restored_volume(config_.name + "=" + url(), foreign);
  volume_.is_foreign = true;
  return own;
}

void Host::write_restored_volume(const std::string& initial_cluster, const Backup& backup) {
  recovery::RestoreOptions options;
  options.snapshot_path = "/saved.db";
  options.skip_hash_check = true;
  options.name = config_.name;
  options.data_dir = config_.data_dir;
  options.wal_dir = config_.effective_wal_dir();
  options.peer_urls = {url()};
  options.initial_cluster = initial_cluster;
  options.initial_cluster_token = config_.initial_cluster_token;
  options.leaves_database = has_go_etcdutl;
  Status done = io::write_file_durably(*volume_.disk, options.snapshot_path, backup.database);
  if (done.ok()) done = recovery::restore_snapshot(*volume_.disk, options);
  if (done.ok() && has_go_etcdutl) done = reduce_to_go_restore(config_, *volume_.disk);
  if (!done.ok()) site_.fail("the restore failed: " + done.to_string());
}

void Host::restore_as_one_of(const std::string& initial_cluster, const Backup& backup) {
  (void)replace_volume();
  write_restored_volume(initial_cluster, backup);
  volume_.incarnation = site_.incarnation_;
  site_.cluster_id_ = 0;
  site_.acknowledged_ = backup.keys;
  site_.first_started_.erase(cluster::member_id({url()}, config_.initial_cluster_token));
}

std::string Host::force() {
  kill();
  const bool was_held = std::exchange(is_held, true);
  config_.force_new_cluster = true;
  refusal_.clear();
  start();
  if (!site_.world_.run_while_not(30s, [this] { return !is_up() || is_voter(); })) site_.fail(config_.name + " was not forced");
  config_.force_new_cluster = false;
  is_held = was_held;
  return refusal_;
}

// --- the site ---

Site::Site(uint64_t seed, size_t founders, bool has_backup) : world_(seed), has_backup_(has_backup) {
  datadir::set_wal_segment_bytes_for_test(kHostSegmentBytes);
  base::set_stop_hook_for_test([](const std::string& text) { throw MemberStopped(text); });
  world_.set_on_stopped([this](World::Owner owner, const MemberStopped& stopped) {
    fail(std::string("a member stopped itself: ") + stopped.what());
    world_.drop(owner);
  });
  for (size_t i = 0; i < founders; ++i) add_host("m" + std::to_string(i));
  for (const auto& host : hosts_) host->config().initial_cluster = all_hosts();
  (void)world_.after(1ms, [this] { tick(); });
}

Site::~Site() {
  hosts_.clear();
  reset_thresholds();
  base::set_stop_hook_for_test(nullptr);
}

Host& Site::add_host(const std::string& name) {
  const std::string address = "http://10.0.0." + std::to_string(hosts_.size() + 1);
  cluster::Config config = cluster::Config::defaults();
  config.name = name;
  config.data_dir = "/data";
  if (world_.rng().one_in(3)) config.wal_dir = "/log";
  config.initial_cluster_state = "auto";
  config.initial_cluster = hosts_.empty() ? "" : hosts_.front()->config().initial_cluster;
  config.advertise_peer_urls = net::parse_urls({address + ":2380"}).value();
  config.advertise_client_urls = net::parse_urls({address + ":2379"}).value();
  hosts_.push_back(std::make_unique<Host>(*this, std::move(config)));
  return *hosts_.back();
}

std::string Site::all_hosts() const {
  std::string out;
  for (const auto& host : hosts_) out += (out.empty() ? "" : ",") + host->config().name + "=" + host->url();
  return out;
}

Host* Site::find(const std::string& url) const {
  const auto found = std::ranges::find_if(hosts_, [&](const auto& host) { return host->url() == url; });
  return found == hosts_.end() ? nullptr : found->get();
}

void Site::apply_partitions() {
  network_.heal();
  for (const auto& from : hosts_) {
    for (const auto& to : hosts_) {
      // The transport rejects other cluster ids.
      if (from->partition != to->partition || from->volume().cluster_id != to->volume().cluster_id)
        network_.cut(from->volume().id, to->volume().id);
    }
  }
}

void Site::tick() {
  (void)world_.after(100ms, [this] { tick(); });
  for (const auto& host : hosts_) {
    if (host->volume().disk->lost_power()) host->cut_power();
    if (!host->is_up() && !host->is_held && world_.rng().one_in(8)) {
      host->start(world_.rng().one_in(3) ? world_.rng().below(30) : io::MemDisk::kNever);
    }
    if (host->node() == nullptr) continue;
    const base::NodeId id = host->node()->id();
    if (host->is_voter() && must_catch_up_[id] && world_.now() - first_started_[id] < recovery::kCaughtUpBeforePromotion) {
      fail(host->config().name + " was promoted too early");
    }
    // A member keeps trying to open streams to its peers.
    for (const auto& [peer_id, member] : host->node()->components().membership.members()) {
      Host* peer = find(member.peer_urls.front());
      if (peer->is_waiting() && peer->partition == host->partition) peer->starter().on_peer_request({host->url()});
    }
  }
  if (is_writing_ && world_.rng().one_in(3)) write();
}

void Site::write() {
  Host& host = random_host();
  if (!host.is_voter() || host.volume().is_foreign) return;
  host.loop().post([this, &host] {
    etcdserverpb::PutRequest put;
    put.set_key("key" + std::to_string(++writes_));
    const uint64_t cluster_id = host.node()->components().membership.cluster_id();
    host.node()->requests().propose_message(
        wire::Op::kPut, put, [this, &host, cluster_id, key = put.key()](const Status& written) {
          if (!written.ok()) return;
          if ((has_cluster() && cluster_id != cluster_id_) || host.volume().incarnation != incarnation_)
            fail("two clusters have acknowledged writes");
          cluster_id_ = cluster_id;
          acknowledged_.push_back(key);
        });
  });
}

void Site::stop_writing() {
  is_writing_ = false;
  world_.run_for(2s);
}

void Site::read_backup(Host& host, recovery::Starter::Listed done) {
  recovery::BackupListing result = std::vector<recovery::BackedUpCluster>();
  if (has_cluster()) {
    result->push_back({cluster_id_});
  } else if (world_.rng().one_in(5)) {
    result = Status(Code::kUnavailable, "no answer");
  }
  host.loop().after(world_.random(500ms), [done = std::move(done), result] { done(result); });
}

void Site::check_start(Host& host, const datadir::DataDir& data) {
  const Volume& volume = host.volume();
  const std::string& name = host.config().name;
  if (volume.is_foreign) return;
  if (data.self == volume.id && volume.incarnation != incarnation_) {
    if (!tolerates_old_members) fail(name + " runs on a volume from before a restore or a forced start");
    return;
  }
  // Restored members may have agreed on another id meanwhile. This one then starts over.
  const bool is_only_restored = data.log.entries.empty() && data.snapshot.term == base::Term(1);
  if (has_cluster() && data.cluster_id != cluster_id_ && !is_only_restored) fail(name + " has started a second cluster");
  const bool is_new_id = first_started_.try_emplace(data.self, world_.now()).second;
  if (!is_new_id && (data.self != volume.id || volume.log_is_lost)) fail(name + " runs under an id whose log it does not have");
  if (is_new_id) {
    const auto own = std::ranges::find(data.existing_members, data.self, &cluster::Member::id);
    must_catch_up_[data.self] = own != data.existing_members.end() && own->is_learner;
  }
  if (volume.id == base::kNoNode || volume.id == data.self) return;
  const auto holds_store = [&](const std::string& dir) {
    return dir.starts_with("member.set-aside-") && io::exists(*volume.disk, "/data/" + dir + "/store/CURRENT").value();
  };
  if (!std::ranges::any_of(names_in(*volume.disk, "/data"), holds_store)) fail(name + " has deleted its old data");
}

bool Site::is_complete() const {
  return has_cluster() && std::ranges::all_of(hosts_, [this](const auto& host) {
           if (!host->is_voter() || host->node()->requests().leader() == base::kNoNode) return false;
           const cluster::Membership& membership = host->node()->components().membership;
           const auto is_listed = [&](const auto& other) { return membership.find(other->volume().id) != nullptr; };
           return membership.voter_count() == hosts_.size() && std::ranges::all_of(hosts_, is_listed);
         });
}

bool Site::has_key(Host& host, const std::string& key) {
  wire::RangeRequest request;
  request.key = key;
  const auto reply = mvcc::execute_read(host.node()->components().store, wire::Op::kRange, wire::encode(request));
  etcdserverpb::RangeResponse response;
  return reply.ok() && response.ParseFromString(reply->fields) && response.kvs_size() == 1;
}

void Site::check_data(Host& host) {
  for (const std::string& key : acknowledged_) {
    if (!has_key(host, key)) return fail(host.config().name + " lacks the acknowledged " + key);
  }
}

Backup Site::save_backup(Host& host) {
  const std::shared_ptr<member::DatabaseExport> database = host.node()->components().maintainer.open_export().value();
  while (database->more() && database->status().ok()) database->step();
  VERIFY(database->status().ok());
  Backup backup{database->buffer(), acknowledged_};
  std::erase_if(backup.keys, [&host](const std::string& key) { return !has_key(host, key); });
  return backup;
}

void Site::restore_on_all(const Backup& backup) {
  ++incarnation_;
  for (const auto& host : hosts_) host->restore_as_one_of(all_hosts(), backup);
}

void Site::restore_on_each(const std::vector<Host*>& some, const Backup& backup) {
  ++incarnation_;
  for (Host* host : some) host->restore_as_one_of(host->config().name + "=" + host->url(), backup);
}

Host* Site::leader() const {
  const auto found =
      std::ranges::find_if(hosts_, [](const auto& host) { return host->is_voter() && host->node()->requests().is_leader(); });
  return found == hosts_.end() ? nullptr : found->get();
}

void Site::fail(const std::string& what) {
  if (failure_.empty()) failure_ = what;
}

}  // namespace sim
