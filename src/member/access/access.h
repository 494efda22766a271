// Who asks and what they may do: users, roles and tokens at work. What is looked at while authentication is on: each call by
// the door (api/services.h), each read in the step in which it is executed, each entry when it is applied, and what stays open
// whenever a right may have ended. Owner: core loop. Source: etcd EtcdServer.AuthInfoFromCtx, apply/auth.go; wire-and-disk 5.7.
//
// An identity is decided once a call. It is good until its user is gone or has another password; a change of other users or of
// roles only means that rights are looked up anew.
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
#include "member/access/logins.h"
#include "member/access/side_work.h"
#include "member/access/tokens.h"
#include "member/waiters.h"
#include "rpc/server.h"
#include "wire/codec.h"

namespace member {

class Node;

// Who makes a call, for as long as it lasts. Nobody while authentication is off, or without a token or certificate.
struct Caller {
  const rpc::CallContext* context = nullptr;
  auth::Identity who;
};

// The token that a call brings; without data: none.
std::string_view token_of(const rpc::CallContext& context);

class Access {
 public:
  // Checks of open streams and watchers in one go, after a change: about a millisecond.
  static constexpr size_t kChecksPerTurn = 2000;

  explicit Access(Node& node);
  ~Access();
  Access(const Access&) = delete;
  Access& operator=(const Access&) = delete;

  // Tokens' keys, then users and roles as of entry `applied`. Errors end the start.
  base::Status recover(base::Index applied);
  // Replaces all users and roles by those of a received snapshot, up to entry `index`; returns the old, slow to destroy.
  base::Result<std::unique_ptr<auth::Image>> restart(std::unique_ptr<auth::Image> image, base::Index index);
  void tick(base::Instant now);
  void stop();

  bool enabled() const { return store_.enabled(); }
  const auth::Store& store() const { return store_; }
  Logins& logins() { return logins_; }
  base::Duration token_life() const { return tokens_.life(); }

  // --- who asks -------------------------------------------------------------------------------------------------------------
  using Who = base::Result<auth::Identity>;
  // By token, else by the name in the client's certificate, into `who`; nobody without either. nullopt: it takes longer, ask
  // identify_later(). kUnauthenticated: a bad token.
  std::optional<base::Status> identify(const rpc::CallContext& context, auth::Identity* who);
  // REQUIRES: `context` lives until `done`, which runs once.
  void identify_later(const rpc::CallContext& context, std::function<void(Who)> done);
  // What another member knows the caller by: the token they came with, or a new one for whom a certificate names. Empty while
  // authentication is off. REQUIRES: check_login() was ok in this step.
  void token_for_members(const Caller& caller, std::function<void(const base::Result<std::string>&)> done);
  // For what this member asks of itself.
  auth::Identity ourselves() const;

  // --- what they may do, as of now: ask, then act in the same step ----------------------------------------------------------
  // All are ok while authentication is off. They bring `caller.who` up to date.
  base::Status check_login(Caller& caller);
  // For streams, which outlive web tokens: whether their caller may begin something new. What is under way goes on, as in etcd.
  base::Status check_token(const Caller& caller) const;
  base::Status check_admin(Caller& caller);
  base::Status check_keys(Caller& caller, auth::Right right, const auth::KeyRange& range);
  // For lists that show everybody what he may see: auth::Store::readable_from.
  base::Result<std::optional<auth::KeyRanges::Part>> readable_from(Caller& caller, std::string_view key);
  // All that a request of `op` reads and writes.
  base::Status check_request(Caller& caller, wire::Op op, std::string_view body);
  // What is asked of users and roles: kAuthStatus, the gets and the lists. As an entry of the log would be answered.
  Outcome answer(Caller& caller, wire::Op question, std::string_view body);
  // A right to every key on the lease; O(keys) unless the caller has it to all keys.
  base::Status check_lease(Caller& caller, auth::Right right, base::LeaseId lease);
  // Root's rights as the cluster knows them now: a member that lags may not have heard that they ended. Without a leader, what
  // is known here counts, so that a snapshot can be saved from what is left of a cluster. `caller` lives until `done`.
  void when_admin(std::shared_ptr<Caller> caller, std::function<void(const base::Status&)> done);

  // The same for who is known by `context` alone.
  void when_admin(const rpc::CallContext& context, std::function<void(const base::Status&)> done);

  // Changes whenever a right may have ended.
  uint64_t changes() const { return changes_; }
  // Runs `look` soon after each such change, for as long as what this returns lives. `look` tells how many checks it made.
  using Look = std::function<size_t()>;
  class Attention {
   public:
    Attention() = default;
    Attention(Access& access, uint64_t id) : access_(&access), id_(id) {}
    Attention(Attention&& other) noexcept : access_(std::exchange(other.access_, nullptr)), id_(other.id_) {}
    Attention& operator=(Attention&& other) noexcept {
      std::swap(access_, other.access_);
      std::swap(id_, other.id_);
      return *this;
    }
    ~Attention() {
      if (access_ != nullptr) access_->looks_.erase(id_);
    }

   private:
    Access* access_ = nullptr;
    uint64_t id_ = 0;
  };
  [[nodiscard]] Attention on_change(Look look);

  // --- entries of the log ---------------------------------------------------------------------------------------------------
  // Whether the one named in the entry's header may do what it asks of keys and leases.
  base::Status check_entry(const wire::InternalRequest& request) const;
  // REQUIRES: auth::Store::owns(request.op).
  Outcome apply(base::Index index, const wire::InternalRequest& request);
  // A change of users or roles came between proposal and entry, and does not concern its user: the identity to propose it with
  // again.
  std::optional<auth::Identity> renewed(const wire::RequestHeader& header) const;

 private:
  base::Status refresh(Caller& caller);
  void changed();
  void look_around();
  bool reaches_all(const auth::Identity& who, auth::Right right) const;

  Node& node_;
  SideWork side_work_;
  Logins logins_;
  auth::Store store_;
  Tokens tokens_;
  const auth::LeaseKeys lease_keys_;
  uint64_t changes_ = 0;
  std::map<uint64_t, Look> looks_;
  uint64_t last_look_ = 0;  // id
  uint64_t looked_at_ = 0;  // id of the last one that ran
  size_t looks_left_ = 0;   // until all have run since the last change
};

}  // namespace member
