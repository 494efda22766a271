#include "cluster/member_client.h"

#include <deque>
#include <map>

#include "net/spawn.h"
#include "peer/connection_pool.h"

namespace cluster {
namespace {

using base::Code;
using base::Result;
using base::Status;

enum class RequestKind : uint8_t { kLeaseRenewal, kLeaseLookup, kOther };

RequestKind kind_of(const peer::Question& question) {
  if (question.target == kLeaseRenewalPage) return RequestKind::kLeaseRenewal;
  return question.target == kLeaseLookupPage ? RequestKind::kLeaseLookup : RequestKind::kOther;
}

// An unreachable URL must not use up the time of the remaining ones.
asio::awaitable<Result<peer::Answer>> ask_in_turn(std::shared_ptr<peer::ConnectionPool> pool, std::vector<std::string> urls,
                                                  peer::Question question, base::Instant deadline) {
  Status last(Code::kUnavailable, "the member has no peer URL");
  auto left = static_cast<int64_t>(urls.size());
  for (const std::string& url : urls) {
    const base::Instant now = base::RealClock().now(), connected_by = now + (deadline - now) / left--;
    if (now >= deadline) co_return Status(Code::kDeadlineExceeded, "context deadline exceeded");
    std::optional<peer::PeerUrl> where = peer::parse_peer_url(url);
    if (!where) {
      last = Status(Code::kInvalidArgument, "invalid peer URL: " + url);
      continue;
    }
    peer::Question one = question;
    one.address = std::move(*where);
    Result<peer::Answer> answer = co_await pool->fetch(std::move(one), deadline, connected_by);
    if (answer.ok()) co_return answer;
    const std::string context = question.url_in_error ? "Get \"" + url + question.target + "\": " : "";
    last = Status(answer.status().code(), context + std::string(answer.status().text()), answer.status().cause());
    if (last.code() == Code::kDeadlineExceeded) break;  // The member accepted the request and used up the time.
  }
  co_return last;
}

}  // namespace

std::vector<Member> all_members(const Membership& membership) {
  std::vector<Member> members;
  for (const auto& [id, member] : membership.members()) members.push_back(member);
  return members;
}

std::vector<Member> other_members(const Membership& membership) {
  std::vector<Member> members = all_members(membership);
  std::erase_if(members, [&membership](const Member& member) { return member.id == membership.self(); });
  return members;
}

void MemberClient::ask_client_port(const Member& member, peer::Question question, base::Duration timeout, Done done) {
  Member at_client_port = member;
  at_client_port.peer_urls = member.client_urls;
  ask(at_client_port, std::move(question), timeout, std::move(done));
}

struct HttpMemberClient::Shared {
  struct Request {
    peer::Question question;
    base::Instant deadline;
    Done done;
  };
  // The requests of one kind to one member.
  using LaneKey = std::pair<RequestKind, std::vector<std::string>>;
  struct Lane {
    size_t slots_used = 0;
    std::deque<Request> queue;
  };

  explicit Shared(asio::io_context& io) : loop(io) {}
  static asio::awaitable<void> serve_slot(std::shared_ptr<Shared> shared, LaneKey key, Request request);

  asio::io_context& loop;
  std::shared_ptr<peer::ConnectionPool> pool;
  std::map<LaneKey, Lane> lanes;  // only those with a slot in use
  bool gone = false;
};

HttpMemberClient::HttpMemberClient(asio::io_context& loop, const base::Clock& clock)
    : shared_(std::make_shared<Shared>(loop)), clock_(clock) {
  set_dialling({});
}

HttpMemberClient::~HttpMemberClient() {
  shared_->gone = true;
  shared_->lanes.clear();
  shared_->pool->close();
}

void HttpMemberClient::set_dialling(peer::DialOptions how) {
  shared_->pool = std::make_shared<peer::ConnectionPool>(shared_->loop, peer::make_dialer(shared_->loop, std::move(how)));
}

void HttpMemberClient::ask(const Member& member, peer::Question question, base::Duration timeout, Done done) {
  const Shared::LaneKey key(kind_of(question), member.peer_urls);
  Shared::Lane& lane = shared_->lanes[key];
  if (proofs_ && key.first == RequestKind::kOther && member.id != base::kNoNode) {
    question.fields.emplace_back(kProofField, proofs_->proof_for(member.id));
  }
  Shared::Request request{std::move(question), clock_.now() + timeout, std::move(done)};
  if (lane.slots_used < kMemberQuestionsMax) {
    ++lane.slots_used;
    net::spawn(shared_->loop.get_executor(), "ask a member", Shared::serve_slot(shared_, key, std::move(request)));
  } else if (key.first != RequestKind::kOther && lane.queue.size() < kQueuedLeaseQuestionsMax) {
    // These all have the same timeout, so a slot is free before the deadline of a queued request.
    lane.queue.push_back(std::move(request));
  } else {
    asio::post(shared_->loop, [shared = shared_, refused = std::move(request.done)] {
      if (!shared->gone) refused(Status(Code::kResourceExhausted, "too many concurrent requests to other members"));
    });
  }
}

void HttpMemberClient::set_client_tls(std::shared_ptr<net::TlsPolicy> tls) {
  if (tls == nullptr) return;
  with_client_tls_ = std::make_unique<HttpMemberClient>(shared_->loop, clock_);
  with_client_tls_->set_dialling({std::move(tls), {}, {}});
}

void HttpMemberClient::ask_client_port(const Member& member, peer::Question question, base::Duration timeout, Done done) {
  const auto retry = [this, member, question, timeout, done](Result<peer::Answer> answer) {
    if (answer.ok() || with_client_tls_ == nullptr) return done(std::move(answer));
    with_client_tls_->ask_client_port(member, question, timeout, done);
  };
  MemberClient::ask_client_port(member, std::move(question), timeout, retry);
}

// Sends `request`, and then queued ones until its lane has none.
asio::awaitable<void> HttpMemberClient::Shared::serve_slot(std::shared_ptr<Shared> shared, LaneKey key, Request request) {
  for (;;) {
    Result<peer::Answer> answer = co_await ask_in_turn(shared->pool, key.second, std::move(request.question), request.deadline);
    // A request may fail without any wait. `done` must not run inside ask(), and a long queue must not hold up the loop.
    if (!answer.ok()) co_await asio::post(shared->loop, asio::use_awaitable);
    if (!shared->gone) request.done(std::move(answer));
    if (shared->gone) co_return;
    Lane& lane = shared->lanes.at(key);
    if (lane.queue.empty()) {
      if (--lane.slots_used == 0) shared->lanes.erase(key);
      co_return;
    }
    request = std::move(lane.queue.front());
    lane.queue.pop_front();
  }
}

}  // namespace cluster
