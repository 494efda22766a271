// PUT with ?ttl=: the key is attached to a lease of its own. The next PUT with the same TTL finds that lease on the key and
// renews it, through any member. The key is written before the lease is renewed, so that a write which fails its precondition
// does not keep another client's key alive.
#include <algorithm>

#include "auth/mac.h"
#include "base/bytes.h"
#include "cluster/config.h"
#include "member/access/access.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/key_ttl.h"
#include "member/quota/quota_check.h"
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

int64_t fresh_lease_id(const member::Components& parts, std::string_view key, int64_t ttl_s) {
  const std::string random =
      auth::mac(parts.environment.secret, {"rest lease", std::to_string(parts.consensus.new_lease_id().value())});
  return member::new_key_lease(base::load_be64(random.data()), key, ttl_s);
}

// The key as this member has it; a mod revision of 0 if it is absent.
asio::awaitable<Result<mvccpb::KeyValue>> read_pair(SitePtr site, RestRequestPtr request) {
  wire::RangeRequest range;
  range.key = request->key;
  range.serializable = true;
  const LocalAnswer answer = co_await call_service(site, request, "/etcdserverpb.KV/Range", wire::encode(range));
  if (!answer.status.ok()) co_return answer.status;
  etcdserverpb::RangeResponse response;
  if (!response.ParseFromString(answer.message)) co_return mvcc::errors::malformed();
  if (response.kvs().empty()) co_return mvccpb::KeyValue();
  co_return response.kvs(0);
}

// The lease that an earlier PUT with this TTL gave the key. 0: there is none, or the client may not read the key.
int64_t reusable_lease(const Result<mvccpb::KeyValue>& pair, int64_t ttl_s) {
  return pair.ok() && member::is_key_lease(pair->lease(), pair->key(), ttl_s) ? pair->lease() : 0;
}

struct LeasedWrite {
  wire::Op op;
  std::string message;
};

LeasedWrite leased_write(const RestRequest& request, const Precondition& precondition, int64_t lease) {
  if (precondition.kind != Precondition::Kind::kNone) return {wire::Op::kTxn, conditional_write(request, precondition, lease)};
  wire::PutRequest put;
  put.key = request.key;
  put.value = request.http().body;
  put.lease = lease;
  return {wire::Op::kPut, wire::encode(put)};
}

// A guess from this member's state. A wrong one costs only entries in the log.
bool expects_refusal(const RestRequest& request, const Precondition& precondition, const Result<mvccpb::KeyValue>& pair,
                     const LeasedWrite& write) {
  if (pair.ok() ? !precondition.holds_for(pair->mod_revision()) : pair.status().code() != Code::kPermissionDenied) return true;
  const member::Components& parts = request.site->parts;
  const rpc::LocalCaller local = rest_caller(request);
  rpc::CallContext context;
  context.metadata = &local.metadata;
  context.tls_common_name = local.tls_common_name;
  member::Caller caller{&context, {}};
  if (!parts.access.identify(context, &caller.who).value_or(Status()).ok()) return true;
  wire::RequestHeader header;
  header.id = UINT64_MAX;
  header.username = caller.who.user;
  header.auth_revision = caller.who.revision;
  return wire::internal_request_size(header, write.op, write.message.size()) > parts.config.max_request_bytes ||
         !parts.access.check_request(caller, write.op, write.message).ok() ||
         !member::fits_quotas(parts.prefix_quotas, write.op, write.message);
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
  const Result<mvccpb::KeyValue> pair = co_await read_pair(site, request);
  int64_t lease = reusable_lease(pair, ttl_s);
  const bool is_reused = lease != 0;
  if (!is_reused) lease = fresh_lease_id(site->parts, request->key, ttl_s);
  // A write that will be refused goes first, so that it costs no lease. Any other follows the grant, because every member logs
  // a warning for a write whose lease is missing.
  const bool writes_first =
      is_reused || expects_refusal(*request, precondition, pair, leased_write(*request, precondition, lease));
  // Leases are granted for at least 1.5 election timeouts.
  const int64_t granted_s_max = std::max(ttl_s, static_cast<int64_t>(site->parts.config.election_ms) * 3 / 2000 + 1);
  int64_t written_revision = 0;  // the revision of an earlier round's write, whose lease turned out to be unusable
  for (int round = 0; round < kRoundsMax; ++round) {
    const bool is_new = round > 0 || !writes_first;
    if (round > 0) lease = fresh_lease_id(site->parts, request->key, ttl_s);
    if (is_new) {
      const Status granted = co_await grant(site, request, lease, ttl_s);
      if (wire::etcd_errors::kLeaseExists.matches(granted)) continue;
      if (!granted.ok()) co_return request->fail(granted);
    }
    LeasedWrite write = leased_write(*request, precondition, lease);
    const bool conditional = write.op == wire::Op::kTxn;
    const char* method = conditional ? "/etcdserverpb.KV/Txn" : "/etcdserverpb.KV/Put";
    const LocalAnswer answer = co_await call_service(site, request, method, std::move(write.message));
    if (answer.status == mvcc::errors::lease_not_found()) continue;
    if (is_new && is_refused_write(answer, conditional)) co_await revoke(site, request, lease);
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
    const bool is_foreign = !is_new && *renewed_ttl_s > granted_s_max;
    if (*renewed_ttl_s > 0 && !is_foreign) co_return send_put_response(*request, revision);
    written_revision = revision;
    precondition.kind = is_foreign ? Precondition::Kind::kRevisionEquals : Precondition::Kind::kAbsent;
    precondition.revision = revision;
  }
  request->fail(Status(Code::kUnavailable, "the key's lease repeatedly expired before it could be renewed"));
}

}  // namespace web
