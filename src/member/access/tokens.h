// The tokens that logins give out and calls bring, as --auth-token says: simple ones, JSON web tokens, or none.
// Signatures are checked and made on other threads; what was checked once is remembered. Owner: core loop.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "auth/jwt.h"
#include "auth/simple_tokens.h"
#include "auth/store.h"
#include "auth/text_map.h"
#include "base/status.h"
#include "io/disk.h"
#include "member/waiters.h"

namespace member {

class Node;
class SideWork;

class Tokens {
 public:
  static constexpr size_t kRememberedMax = 20'000;  // web tokens, up to 8 KiB each
  static constexpr size_t kKeyFileBytesMax = 1u << 20;
  static constexpr base::Duration kKeyFilesLookEvery = std::chrono::seconds(5);

  using Who = base::Result<auth::Identity>;

  Tokens(Node& node, const auth::Store& store, SideWork& side_work);

  // How long one that is given out now is good.
  base::Duration life() const;

  // Reads the keys. Errors end the start, with etcd's texts.
  base::Status open();
  // The store was read at a start, as of entry `applied`.
  base::Status on_recover(base::Index applied);
  // It was replaced by that of a received snapshot, up to entry `index`.
  base::Status on_snapshot(bool was_enabled, base::Index index);
  // Keys whose files have changed are read again; while they cannot be, the old ones count.
  void tick(base::Instant now);

  // Whose token this is, as of the last tick: `who`. nullopt: that takes longer, ask find_later(). kUnauthenticated: nobody's.
  std::optional<base::Status> find(std::string_view token, auth::Identity* who);
  // `peer`: who brings it.
  void find_later(std::string token, std::string_view peer, std::function<void(Who)> done);

  // A token for `user`, whose password was right: the fields of an AuthenticateResponse.
  void issue(const std::string& user, std::function<void(Outcome)> done);

  // --- entries of the log
  void on_enable(base::Index index);
  void on_disable() { simple_.clear(); }
  // The token that an `authenticate` entry gives out; empty unless tokens are simple.
  std::string on_login(std::string_view user, std::string_view letters, base::Index index);

 private:
  enum class Kind : uint8_t { kNone, kSimple, kJwt };
  struct Keys {
    std::string open, secret;
    bool operator==(const Keys&) const = default;
  };
  static base::Result<Keys> read_keys(io::Disk& disk, const auth::JwtOptions& options);
  Who find_claims(const auth::JwtClaims& claims) const;
  void enabled_at(base::Index index);
  void look_at_key_files();
  auth::SimpleTokens::Time time() const;
  base::Instant deadline() const;

  Node& node_;
  const auth::Store& store_;
  SideWork& side_work_;
  Kind kind_ = Kind::kSimple;
  auth::SimpleTokens simple_;
  auth::SimpleTokens::Time time_;  // of the last tick: a clock costs more than all else that a request's token does
  auth::JwtOptions jwt_options_;
  std::shared_ptr<const auth::Jwt> jwt_;
  Keys keys_;
  uint64_t oldest_revision_ = 0;  // at the start, or when authentication came on: what was before is not known, or over
  bool looking_at_keys_ = false;
  base::Instant look_at_keys_at_{};
  auth::TextMap<auth::JwtClaims> remembered_;
};

}  // namespace member
