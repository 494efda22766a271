// Authentication and authorization in a running member. While auth is on, it checks each call at admission (api/services.h),
// each read in the step that executes it, each entry at apply, and open streams whenever a permission may have been revoked.
// Owner: core loop. Source: etcd EtcdServer.AuthInfoFromCtx, apply/auth.go.
//
// An identity is determined once per call. It stays valid until its user is deleted, gets another password or logs out;
// changes to other users or to roles only cause permissions to be looked up again.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "auth/request_check.h"
#include "auth/store.h"
#include "base/ids.h"
#include "base/status.h"
#include "member/access/access_parts.h"
#include "member/access/logins.h"
#include "member/access/side_work.h"
#include "member/access/tokens.h"
#include "member/waiters.h"
#include "rpc/server.h"
#include "wire/codec.h"

namespace member {

// The caller, for the duration of a call. Anonymous while auth is off, or without a token or certificate.
struct Caller {
  const rpc::CallContext* context = nullptr;
  auth::Identity who;
};

// The call's token; data() is null if it has none.
std::string_view token_of(const rpc::CallContext& context);

class Access {
 public:
  // How many open streams and watchers are rechecked per loop turn after a change: about a millisecond.
  static constexpr size_t kChecksPerTurn = 2000;

  explicit Access(AccessParts parts);
  ~Access();
  Access(const Access&) = delete;
  Access& operator=(const Access&) = delete;

  // Loads the token keys, then users and roles as of entry `applied`. Errors fail the start.
  base::Status recover(base::Index applied);
  // Replaces all users and roles with those of a snapshot up to entry `index`. Returns the old state, which is slow to destroy.
  base::Result<std::unique_ptr<auth::Image>> restart(std::unique_ptr<auth::Image> image, base::Index index);
  void on_caught_up() { tokens_.on_caught_up(); }
  void tick(base::Instant now);
  void stop();

  bool enabled() const { return store_.enabled(); }
  // Whether the client port requires a login or a certificate.
  bool restricts_clients() const {
    const cluster::TlsConfig& tls = parts_.config.client_tls;
    return enabled() || tls.client_cert_auth || !tls.trusted_ca_file.empty();
  }
  const auth::Store& store() const { return store_; }
  Logins& logins() { return logins_; }
  base::Duration token_ttl() const { return tokens_.ttl(); }
  const Tokens& tokens() const { return tokens_; }

  // --- authentication ---
  using IdentityResult = base::Result<auth::Identity>;
  // Sets `who` from the token, else from the client certificate's name; anonymous without either. nullopt: call
  // identify_later(). kUnauthenticated: an invalid token.
  std::optional<base::Status> identify(const rpc::CallContext& context, auth::Identity* who);
  // REQUIRES: `context` lives until `done`, which runs once.
  void identify_later(const rpc::CallContext& context, std::function<void(IdentityResult)> done);
  // A token that identifies the caller to another member: the caller's own, or a new one for a certificate's user. Empty while
  // auth is off. REQUIRES: check_login() passed in this step.
  void token_for_members(const Caller& caller, std::function<void(const base::Result<std::string>&)> done);
  // Ends a simple token on this member, and the streams that it has opened.
  void log_out(std::string_view token);
  // The identity of this member's own requests.
  auth::Identity own_identity() const;

  // --- authorization: check and act in the same step ---
  // All checks pass while auth is off. They update `caller.who`.
  base::Status check_login(Caller& caller);
  // Like check_login(), but also refuses a certificate whose name is no user. etcd counts that as a login.
  base::Status check_user(Caller& caller);
  // Fails once the caller's JWT has expired. Its stream may then renew no lease, as in etcd.
  base::Status check_token(const Caller& caller) const;
  base::Status check_admin(Caller& caller);
  base::Status check_keys(Caller& caller, auth::Right right, const auth::KeyRange& range);
  // For listings that show each user the readable keys; see auth::Store::readable_from.
  base::Result<std::optional<auth::KeyRanges::Part>> readable_from(Caller& caller, std::string_view key);
  // Checks everything that a request of type `op` reads and writes.
  base::Status check_request(Caller& caller, wire::Op op, std::string_view body);
  // Answers kAuthStatus and the user and role queries, as a log entry would be answered.
  Outcome query(Caller& caller, wire::Op op, std::string_view body);
  // Requires `right` on every key of the lease. O(keys) unless the caller has it on all keys.
  base::Status check_lease(Caller& caller, auth::Right right, base::LeaseId lease);
  // Checks for the root role after a read barrier, because a lagging member may have missed its grant or revocation. Without a
  // leader the local state counts, so that a snapshot can be saved from a broken cluster. `done` gets the caller back.
  void check_admin_after_barrier(Caller caller, std::move_only_function<void(const base::Status&, Caller)> done);

  // The same for a caller that has not been identified yet.
  void check_admin_after_barrier(const rpc::CallContext& context, std::function<void(const base::Status&)> done);

  // Changes whenever a permission may have been revoked.
  uint64_t changes() const { return changes_; }
  // Whether the caller may still read whatever it was allowed to since `*version` was set by this function; initially 0. Much
  // cheaper than checking many ranges again.
  bool keeps_read_rights(Caller& caller, uint64_t* version);
  // on_change() runs its callback soon after each such change, while the returned handle lives. The callback returns how many
  // checks it made.
  using Recheck = std::function<size_t()>;
  class Subscription {
   public:
    Subscription() = default;
    Subscription(Access& access, uint64_t id) : access_(&access), id_(id) {}
    Subscription(Subscription&& other) noexcept : access_(std::exchange(other.access_, nullptr)), id_(other.id_) {}
    Subscription& operator=(Subscription&& other) noexcept {
      std::swap(access_, other.access_);
      std::swap(id_, other.id_);
      return *this;
    }
    ~Subscription() {
      if (access_ != nullptr) access_->rechecks_.erase(id_);
    }

   private:
    Access* access_ = nullptr;
    uint64_t id_ = 0;
  };
  [[nodiscard]] Subscription on_change(Recheck recheck);

  // --- log entries ---
  // Checks the key and lease permissions of the user in the entry's header.
  base::Status check_entry(const wire::InternalRequest& request) const;
  // REQUIRES: auth::Store::owns(request.op).
  Outcome apply(base::Index index, const wire::InternalRequest& request);
  // If the auth store changed between proposal and apply without affecting the entry's user, returns the identity for a retry.
  std::optional<auth::Identity> identity_for_retry(const wire::RequestHeader& header) const;

 private:
  base::Status refresh(Caller& caller);
  void schedule_rechecks();
  void run_rechecks();
  bool has_right_on_all_keys(const auth::Identity& who, auth::Right right) const;

  const AccessParts parts_;
  SideWork side_work_;
  Logins logins_;
  auth::Store store_;
  Tokens tokens_;
  uint64_t changes_ = 0;
  std::map<uint64_t, Recheck> rechecks_;
  uint64_t last_recheck_id_ = 0;  // the newest id in rechecks_
  uint64_t rechecked_id_ = 0;     // id of the last one that ran
  size_t rechecks_left_ = 0;      // until all have run since the last change
};

}  // namespace member
