#include "recovery/snapshot_fetch.h"

#include <algorithm>
#include <optional>

#include "base/bytes.h"
#include "base/log.h"
#include "client/client.h"
#include "datadir/received_database.h"
#include "datadir/sha256.h"
#include "datadir/snapshot_file.h"
#include "discovery/bootstrap.h"
#include "discovery/client_identities.h"
#include "net/run_until.h"
#include "peer/handshake.h"
#include "peer/http_client.h"
#include "recovery/donor_witness.h"
#include "rpc.pb.h"
#include "wire/etcd_errors.h"

namespace recovery {
namespace {

using base::Code;
using base::Result;
using base::Status;
using base::Term;
using Outcome = RepairResult::Outcome;

constexpr base::Duration kPeerResponseTimeout = std::chrono::seconds(3);
constexpr base::Duration kTransferStallMax = std::chrono::seconds(60);
constexpr base::Duration kClientKeepalive = std::chrono::seconds(15);
constexpr size_t kDownloadWriteBytes = 1u << 20;
constexpr size_t kErrorBodyBytesMax = 512;

// Writes a snapshot file without its trailing digest, and verifies that digest. The file is not synced: no start relies on it.
class Download {
 public:
  Download(io::Disk& disk, const SnapshotRequest& request) : disk_(disk), path_(request.path), make_room_(request.make_room) {}

  Status add(std::string_view bytes) {
    buffer_ += bytes;
    return buffer_.size() < kDownloadWriteBytes ? Status() : write();
  }

  Status finish() {
    if (buffer_.size() < datadir::kSnapshotDigestBytes) return Status(Code::kDataLoss, "the snapshot is incomplete");
    if (Status written = write(); !written.ok()) return written;
    return digest_.finish() == buffer_ ? Status() : Status(Code::kDataLoss, "the snapshot does not match its digest");
  }

  // What a transfer that has ended with `result` means for the repair.
  RepairResult judge(RepairResult result) const {
    if (has_disk_failed_) result.outcome = Outcome::kLocalFault;
    return result;
  }

 private:
  Status write() {
    Status written = write_buffer();
    has_disk_failed_ = !written.ok();
    return written;
  }

  Status write_buffer() {
    if (file_ == nullptr) {
      Result<std::unique_ptr<io::File>> file = disk_.open(path_, io::OpenMode::kTruncate);
      if (!file.ok()) return file.status();
      if (Status room = datadir::check_room_for_database(disk_, io::parent(path_), **file, buffer_, 0, make_room_); !room.ok())
        return room;
      file_ = std::move(*file);
    }
    const std::string_view bytes(buffer_.data(), buffer_.size() - datadir::kSnapshotDigestBytes);
    digest_.add(bytes);
    Status written = file_->write_at(size_bytes_, bytes);
    size_bytes_ += bytes.size();
    buffer_.erase(0, bytes.size());
    return written;
  }

  io::Disk& disk_;
  const std::string path_;
  const std::function<bool()> make_room_;
  std::unique_ptr<io::File> file_;
  datadir::Sha256 digest_;
  std::string buffer_;  // its last bytes may be the digest
  uint64_t size_bytes_ = 0;
  bool has_disk_failed_ = false;
};

// --- the peer port ---

// kNoSnapshot: the peer does not have the page.
asio::awaitable<RepairResult> read_snapshot_page(peer::HttpClient* client, std::string url, std::string proof,
                                                 const SnapshotRequest* request, Download* download) {
  Status done = co_await client->open(url, kPeerResponseTimeout);
  if (!done.ok()) co_return done;
  http1::Fields fields;
  fields.emplace_back("X-Etcd-Cluster-ID", base::hex(request->plan.cluster_id));
  fields.emplace_back("X-Server-From", base::hex(request->plan.self.value()));
  if (request->plan.lineage.is_known()) fields.emplace_back(peer::kLineageField, to_text(request->plan.lineage));
  fields.emplace_back(cluster::kProofField, std::move(proof));
  std::string target = std::string(kRepairSnapshotPage) + base::hex(request->applied_min.value());
  done = co_await client->request("GET", std::move(target), std::move(fields), 0, kPeerResponseTimeout);
  if (!done.ok()) co_return done;
  peer::Answer answer;
  for (bool has_begun = false;;) {
    const base::Duration stall = answer.status == 200 ? kTransferStallMax : kPeerResponseTimeout;
    const Result<http1::Event> event = co_await client->next(stall);
    if (!event.ok()) co_return Status(Code::kUnavailable, std::string(event.status().text()));
    if (*event == http1::Event::kEnd) break;
    if (*event == http1::Event::kHead) {
      answer.status = client->head().status;
      answer.fields = client->head().fields;
      if (answer.status == 200) base::log::info("fetching a snapshot for the repair", {{"address", url}});
    } else if (answer.status == 200) {
      std::string_view bytes = client->body();
      if (!has_begun) bytes.remove_prefix(std::min(bytes.find_first_not_of(kRepairFiller), bytes.size()));
      has_begun = has_begun || !bytes.empty();
      done = download->add(bytes);
      if (!done.ok()) co_return done;
    } else if (answer.body.size() < kErrorBodyBytesMax) {
      answer.body += client->body().substr(0, kErrorBodyBytesMax);
    }
  }
  if (answer.status != 200) {
    const bool is_removed = answer.status == 410 && answer.body.starts_with(kRemovedText);
    const Outcome outcome = answer.status == 404   ? Outcome::kNoSnapshot
                            : is_removed           ? Outcome::kRemoved
                            : answer.status == 412 ? Outcome::kOtherCluster
                                                   : Outcome::kFailed;
    co_return RepairResult(outcome, Status(Code::kUnavailable, answer.body.substr(0, answer.body.find('\n'))));
  }
  const std::optional<uint64_t> term = base::parse_hex(answer.find(kRepairTermHeader));
  if (!term) co_return Status(Code::kUnavailable, "the response names no term");
  done = download->finish();
  if (!done.ok()) co_return done;
  co_return Term(*term);
}

asio::awaitable<RepairResult> read_snapshot_and_close(peer::HttpClient* client, net::TimerQueue* timers, std::string url,
                                                      std::string proof, const SnapshotRequest* request, Download* download) {
  RepairResult result = co_await read_snapshot_page(client, std::move(url), std::move(proof), request, download);
  client->close();
  timers->stop();
  co_return result;
}

RepairResult fetch_from_peer_port(io::Disk& disk, const peer::DialOptions& dial_options, const std::string& url,
                                  const std::string& proof, const SnapshotRequest& request) {
  const base::RealClock clock;
  asio::io_context loop{1};
  net::TimerQueue timers(loop, clock);
  const std::unique_ptr<peer::Dialer> dialer = peer::make_dialer(loop, dial_options);
  peer::HttpClient client(*dialer, timers);
  Download download(disk, request);
  return download.judge(
      net::run_blocking(loop, "repair", read_snapshot_and_close(&client, &timers, url, proof, &request, &download)));
}

// A peer that only --initial-cluster names has no known id. kNoNode: it does not tell, as Go etcd does not.
base::NodeId id_at(const peer::DialOptions& dial_options, const std::string& peer_url, const cluster::Member& peer) {
  const Result<net::Url> url = net::parse_url(peer_url);
  if (peer.id != base::kNoNode || !url.ok()) return peer.id;
  const std::string page = std::string(cluster::kProofPage) + "0";
  const Result<peer::Answer> answer = discovery::make_peer_getter(dial_options)(*url, page, kPeerResponseTimeout);
  return answer.ok() && answer->status == 200 ? cluster::sender_of_proof(answer->body) : base::kNoNode;
}

// --- the client port ---

// These errors of Maintenance.Status say nothing against the member's own data. Any other may.
bool is_harmless(std::string_view error, uint64_t member_id) {
  const wire::StatusProblem problem = wire::parse_status_problem(error);
  if (problem.kind == wire::StatusProblem::Kind::kAlarm) return !problem.is_corrupt_alarm_of(member_id);
  return problem.kind == wire::StatusProblem::Kind::kNoLeader;
}

Result<Term> term_of_healthy_member(client::Client& client, const base::Clock& clock, uint64_t cluster_id) {
  etcdserverpb::StatusResponse status;
  const Status called = client.call("/etcdserverpb.Maintenance/Status", etcdserverpb::StatusRequest(), client::Retry::kRead,
                                    clock.now() + kPeerResponseTimeout, status);
  if (!called.ok()) return called;
  if (status.header().cluster_id() != cluster_id) return Status(Code::kFailedPrecondition, "it belongs to another cluster");
  for (const std::string& error : status.errors()) {
    if (!is_harmless(error, status.header().member_id())) return Status(Code::kFailedPrecondition, error);
  }
  return Term(status.raftterm());
}

RepairResult fetch_from_client_port(io::Disk& disk, const std::string& url, client::TlsFiles tls,
                                    const SnapshotRequest& request) {
  const base::RealClock clock;
  asio::io_context loop{1};
  client::ClientConfig config;
  config.endpoints = {url};
  config.tls = std::move(tls);
  config.keepalive_time = config.keepalive_timeout = kClientKeepalive;
  config.quiet = true;
  const Result<std::unique_ptr<client::Client>> client = client::Client::open(loop, clock, std::move(config));
  if (!client.ok()) return client.status();
  if (Result<Term> term = term_of_healthy_member(**client, clock, request.plan.cluster_id); !term.ok()) return term;
  base::log::info("fetching a snapshot for the repair", {{"address", url}});
  Download download(disk, request);
  const auto on_message = [&download](const std::string& message) {
    etcdserverpb::SnapshotResponse response;
    return response.ParseFromString(message) ? download.add(response.blob()) : Status(Code::kInternal, "malformed response");
  };
  Status done = (*client)->read_stream("/etcdserverpb.Maintenance/Snapshot", etcdserverpb::SnapshotRequest(), std::nullopt,
                                       on_message, kTransferStallMax);
  if (done.ok()) done = download.finish();
  if (!done.ok()) return download.judge(done);
  return term_of_healthy_member(**client, clock, request.plan.cluster_id);
}

// For a peer without the snapshot page. Its peer port reports the cluster id and the current client URLs.
RepairResult fetch_through_client_urls(const cluster::Config& config, io::Disk& disk, const peer::DialOptions& dial_options,
                                       const std::string& peer_url, const SnapshotRequest& request) {
  const Result<net::Url> url = net::parse_url(peer_url);
  if (!url.ok()) return url.status();
  const Result<peer::Answer> answer = discovery::make_peer_getter(dial_options)(*url, "/members", kPeerResponseTimeout);
  if (!answer.ok()) return answer.status();
  const Result<discovery::PeerMemberList> listed = discovery::parse_members_response(*answer);
  if (!listed.ok()) return listed.status();
  if (listed->cluster_id != request.plan.cluster_id) {
    return {Outcome::kOtherCluster, Status(Code::kUnavailable, "it belongs to another cluster")};
  }
  std::string why = "it has no client URL";
  for (const cluster::Member& member : listed->members) {
    if (member.id != request.peer.id && std::ranges::count(member.peer_urls, peer_url) == 0) continue;
    if (Status confirmed = find_witness(dial_options, request.plan, member); !confirmed.ok()) return confirmed;
    for (const std::string& client_url : member.client_urls) {
      for (client::TlsFiles& tls : discovery::client_identities(config, client_url)) {
        RepairResult fetched = fetch_from_client_port(disk, client_url, std::move(tls), request);
        if (fetched.ok() || fetched.outcome == Outcome::kLocalFault) return fetched;
        why = client_url + " gives no snapshot: " + std::string(fetched.error.text());
      }
    }
  }
  RepairResult none(Outcome::kNoSnapshot, Status(Code::kUnavailable, why));
  none.listed = listed->members;
  return none;
}

}  // namespace

FetchSnapshot fetch_from_peers(const cluster::Config& config, io::Disk& disk, peer::DialOptions dial_options,
                               cluster::MemberProofs proofs) {
  return [&config, &disk, dial_options = std::move(dial_options), proofs = std::move(proofs)](const SnapshotRequest& request) {
    RepairResult fetched = Status(Code::kUnavailable, "it has no peer URL");
    for (const std::string& url : request.peer.peer_urls) {
      fetched =
          fetch_from_peer_port(disk, dial_options, url, proofs.proof_for(id_at(dial_options, url, request.peer)), request);
      if (fetched.outcome == Outcome::kNoSnapshot) {
        fetched = fetch_through_client_urls(config, disk, dial_options, url, request);
      }
      const bool is_unreachable = fetched.error.code() == Code::kUnavailable || fetched.error.code() == Code::kDeadlineExceeded;
      if (fetched.outcome != Outcome::kOtherCluster && (fetched.outcome != Outcome::kFailed || !is_unreachable)) break;
    }
    return fetched;
  };
}

}  // namespace recovery
