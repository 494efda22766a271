// HTTP requests to the peer ports of other members: version, hash, promotion. The simulator and tests replace this interface.
// Owner: core loop.
#pragma once

#include <asio.hpp>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "cluster/member_proof.h"
#include "cluster/membership.h"
#include "peer/fetch.h"

namespace cluster {

// The leader's pages for the lease calls that followers forward.
inline constexpr std::string_view kLeaseRenewalPage = "/leases", kLeaseLookupPage = "/leases/internal";

// Concurrent requests to one member. Lease renewals, lease lookups and all other requests each have this many slots, so that
// no kind waits behind another.
inline constexpr size_t kMemberQuestionsMax = 256;
// Lease renewals, or lookups, that wait for a slot. Further ones are refused with kResourceExhausted, and so are other requests
// that find no free slot.
inline constexpr size_t kQueuedLeaseQuestionsMax = 100'000;

// The members to ask, sorted by id. They are copies, because the membership may change before the answers arrive.
std::vector<Member> all_members(const Membership& membership);
std::vector<Member> other_members(const Membership& membership);

class MemberClient {
 public:
  using Done = std::function<void(base::Result<peer::Answer>)>;
  virtual ~MemberClient() = default;
  // Asks the member's peer URLs in turn until one answers, whatever the HTTP status; the last error if none does. The address
  // of `question` is filled in. `done` runs on the core loop, once, later; not at all after this object is gone.
  virtual void ask(const Member& member, peer::Question question, base::Duration timeout, Done done) = 0;
  // The same at the member's client URLs.
  virtual void ask_client_port(const Member& member, peer::Question question, base::Duration timeout, Done done);
};

// HTTP/1.1, on connections that stay open.
class HttpMemberClient final : public MemberClient {
 public:
  HttpMemberClient(asio::io_context& loop, const base::Clock& clock);
  // Call before the first request.
  void set_dialling(peer::DialOptions how);
  // Members have no credentials for each other's client ports. These are tried there after the peer credentials.
  void set_client_tls(std::shared_ptr<net::TlsPolicy> tls);
  // From now on, requests to members carry this process's proof.
  void set_proofs(MemberProofs proofs) { proofs_ = std::move(proofs); }
  ~HttpMemberClient() override;
  void ask(const Member& member, peer::Question question, base::Duration timeout, Done done) override;
  void ask_client_port(const Member& member, peer::Question question, base::Duration timeout, Done done) override;

 private:
  struct Shared;

  std::shared_ptr<Shared> shared_;  // with the requests in flight, which may outlive the client
  const base::Clock& clock_;
  std::optional<MemberProofs> proofs_;
  std::unique_ptr<HttpMemberClient> with_client_tls_;  // null: the client port has no TLS
};

}  // namespace cluster
