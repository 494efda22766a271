// PUT with ?ttl=: the key is attached to a lease of its own. The next PUT with the same TTL finds that lease on the key and
// renews it, through any member. The key is written before the lease is renewed, so that a write which fails its precondition
// does not keep another client's key alive.
//
// Any user may grant a lease with an id of their choice, so ids must not be predictable. An id is 39 random bits followed by
// a 24-bit digest of those bits, the key and the TTL. The digest only distinguishes our leases from those that clients manage.
#include <algorithm>

#include "auth/mac.h"
#include "base/bytes.h"
#include "cluster/config.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "mvcc/request.h"
#include "rpc.pb.h"
#include "web/rest/rest_request.h"
#include "wire/etcd_errors.h"

namespace web {

using base::Code;
using base::Result;
using base::Status;
using rpc::LocalAnswer;
using SitePtr = std::shared_ptr<RestSite>;

namespace {

// A lease may expire between two steps. If it does so repeatedly, its TTL is shorter than a round.
constexpr int kRoundsMax = 5;
constexpr int kDigestBits = 24;

int64_t lease_id(uint64_t random, std::string_view key, int64_t ttl_s) {
  const std::string digest = auth::mac("lease of a key", {std::to_string(random), key, std::to_string(ttl_s)});
  return static_cast<int64_t>(random << kDigestBits | base::load_be64(digest.data()) >> (64 - kDigestBits));
}

int64_t fresh_lease_id(const member::Components& parts, std::string_view key, int64_t ttl_s) {
  const std::string random =
      auth::mac(parts.environment.secret, {"rest lease", std::to_string(parts.consensus.new_lease_id().value())});
  return lease_id(std::max<uint64_t>(1, base::load_be64(random.data()) >> (kDigestBits + 1)), key, ttl_s);
}

// The lease that an earlier PUT with this TTL gave the key. 0: there is none, or the client may not read the key.
asio::awaitable<int64_t> reusable_lease(SitePtr site, RestRequestPtr request, int64_t ttl_s) {
  wire::RangeRequest range;
  range.key = request->key;
  range.serializable = true;
  const LocalAnswer answer = co_await call_service(site, request, "/etcdserverpb.KV/Range", wire::encode(range));
  etcdserverpb::RangeResponse response;
  if (!answer.status.ok() || !response.ParseFromString(answer.message) || response.kvs().empty()) co_return 0;
  const int64_t lease = response.kvs(0).lease();
  co_return lease == lease_id(static_cast<uint64_t>(lease) >> kDigestBits, request->key, ttl_s) ? lease : 0;
}

// Returns the TTL in seconds after the renewal; 0: the lease has expired.
asio::awaitable<Result<int64_t>> renew(SitePtr site, RestRequestPtr request, int64_t lease) {
  etcdserverpb::LeaseKeepAliveRequest message;
  message.set_id(lease);
  const std::shared_ptr<rpc::LocalStream> stream =
      site->calls.open("/etcdserverpb.Lease/LeaseKeepAlive", rest_caller(*request));
  stream->send_one(message.SerializeAsString());
  const std::optional<std::string> bytes = co_await stream->receive();
  if (!bytes) co_return stream->status();
  etcdserverpb::LeaseKeepAliveResponse response;
  if (!response.ParseFromString(*bytes)) co_return mvcc::errors::malformed();
  stream->cancel(Status(Code::kCancelled, "context canceled"));
  co_return response.ttl();
}

asio::awaitable<Status> grant(SitePtr site, RestRequestPtr request, int64_t lease, int64_t ttl_s) {
  etcdserverpb::LeaseGrantRequest message;
  message.set_id(lease);
  message.set_ttl(ttl_s);
  const LocalAnswer granted =
      co_await call_service(site, request, "/etcdserverpb.Lease/LeaseGrant", message.SerializeAsString());
  co_return granted.status;
}

// After other errors, such as a timeout, the write may have been applied.
bool is_refused_write(const LocalAnswer& answer, bool conditional) {
  const Code code = answer.status.code();
  if (code == Code::kPermissionDenied || code == Code::kInvalidArgument || code == Code::kResourceExhausted) return true;
  etcdserverpb::TxnResponse response;
  return code == Code::kOk && conditional && response.ParseFromString(answer.message) && !response.succeeded();
}

// If this fails, the lease expires.
asio::awaitable<void> revoke(SitePtr site, RestRequestPtr request, int64_t lease) {
  etcdserverpb::LeaseRevokeRequest message;
  message.set_id(lease);
  (void)co_await call_service(site, request, "/etcdserverpb.Lease/LeaseRevoke", message.SerializeAsString());
}

}  // namespace

asio::awaitable<void> put_with_ttl(SitePtr site, RestRequestPtr request, Precondition precondition, int64_t ttl_s) {
  int64_t lease = co_await reusable_lease(site, request, ttl_s);
  // Leases are granted for at least 1.5 election timeouts.
  const int64_t granted_s_max = std::max(ttl_s, static_cast<int64_t>(site->parts.config.election_ms) * 3 / 2000 + 1);
  int64_t written_revision = 0;  // the revision of an earlier round's write, whose lease turned out to be unusable
  for (int round = 0; round < kRoundsMax; ++round, lease = 0) {
    const bool is_reused = lease != 0;
    if (!is_reused) {
      lease = fresh_lease_id(site->parts, request->key, ttl_s);
      const Status granted = co_await grant(site, request, lease, ttl_s);
      if (wire::etcd_errors::kLeaseExists.matches(granted)) continue;
      if (!granted.ok()) co_return request->fail(granted);
    }
    std::string message;
    const bool conditional = precondition.kind != Precondition::Kind::kNone;
    if (conditional) {
      message = conditional_write(*request, precondition, lease);
    } else {
      wire::PutRequest put;
      put.key = request->key;
      put.value = request->http().body;
      put.lease = lease;
      message = wire::encode(put);
    }
    const char* method = conditional ? "/etcdserverpb.KV/Txn" : "/etcdserverpb.KV/Put";
    const LocalAnswer answer = co_await call_service(site, request, method, std::move(message));
    if (answer.status == mvcc::errors::lease_not_found()) continue;
    if (!is_reused && is_refused_write(answer, conditional)) co_await revoke(site, request, lease);
    if (!answer.status.ok()) co_return request->fail(answer.status);
    int64_t revision = 0;
    if (conditional) {
      etcdserverpb::TxnResponse response;
      // Another client has written since our earlier round, which did succeed.
      if (written_revision != 0 && response.ParseFromString(answer.message) && !response.succeeded()) {
        co_return send_put_response(*request, written_revision);
      }
      if (!check_condition_result(*request, answer.message, &revision)) co_return;
    } else {
      etcdserverpb::PutResponse response;
      if (!response.ParseFromString(answer.message)) co_return request->fail(mvcc::errors::malformed());
      revision = response.header().revision();
    }
    const Result<int64_t> renewed_ttl_s = co_await renew(site, request, lease);
    if (!renewed_ttl_s.ok()) co_return request->fail(renewed_ttl_s.status());
    // A reused lease may have expired after we read its id, and another user may have granted that id for longer.
    const bool is_foreign = is_reused && *renewed_ttl_s > granted_s_max;
    if (*renewed_ttl_s > 0 && !is_foreign) co_return send_put_response(*request, revision);
    written_revision = revision;
    precondition.kind = is_foreign ? Precondition::Kind::kRevisionEquals : Precondition::Kind::kAbsent;
    precondition.revision = revision;
  }
  request->fail(Status(Code::kUnavailable, "the key's lease repeatedly expired before it could be renewed"));
}

}  // namespace web
