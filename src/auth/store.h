// Users, roles and permissions. Changes come only from the log and produce the same rows, revision and errors on every member,
// including Go members. Where etcd's rule is faulty, the proposer works around it (member/); apply never differs.
// Owner: core loop. No clock or threads. Random numbers are used only to hash clear-text passwords in entries from before 3.5.
// Rows: bucket `auth` (authEnabled, authRevision), `authUsers` and `authRoles` (name -> authpb.User, authpb.Role).
// Source: etcd server/auth/store.go, range_perm_cache.go, etcdserver/apply/auth.go.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "auth.pb.h"
#include "auth/key_ranges.h"
#include "auth/string_map.h"
#include "base/status.h"
#include "wire/codec.h"

namespace storage {
class Backend;
class View;
}  // namespace storage

namespace auth {

inline constexpr std::string_view kRoot = "root";                 // the user and the role
inline constexpr size_t kNameBytesMax = 32768;                    // bbolt's key limit; a longer name crashes Go members
inline constexpr size_t kRowBytesMax = (size_t{1} << 31) - 2;     // bbolt's value limit
inline constexpr size_t kRowBytesProposedMax = size_t{16} << 20;  // each change rewrites the whole row

// The caller's identity, determined once per request. A write carries it in the header of its log entry.
struct Identity {
  std::string user;
  uint64_t revision = 0;          // auth revision for which the credentials are valid; 0: not logged in
  int64_t expires_s = INT64_MAX;  // Unix time at which the JWT expires
  size_t login = 0;               // identifies the simple token, so that a logout reaches open streams; 0: none
  // The author of the writes, if that is not `user`. It gives no permission.
  wire::AuthorKind author_kind = wire::AuthorKind::kUnknown;
  std::string author = {};
};

enum class Right : uint8_t { kRead, kWrite };

// A store's complete state, loaded from its rows. Can be loaded on any thread.
class Image;

// Returns the bcrypt hash of a password with a new salt. Error: the password cannot be hashed.
using HashPassword = std::function<base::Result<std::string>(std::string_view password)>;

class Store {
 public:
  // `hash_password` blocks. It is used only for entries from members before 3.5, which hold clear-text passwords.
  Store(storage::Backend& backend, HashPassword hash_password);
  ~Store();
  Store(const Store&) = delete;
  Store& operator=(const Store&) = delete;

  // kDataLoss: a user or role row is corrupt. A store without a revision gets revision 1, as on Go members.
  base::Status recover();
  // Replaces all state; returns the old, which is slow to destroy.
  std::unique_ptr<Image> restart(std::unique_ptr<Image> image);

  bool enabled() const;
  uint64_t revision() const;

  // --- log entries ---
  // Whether apply() handles `op`.
  static bool owns(wire::Op op);
  // Applies the entry if `caller` is permitted to, and returns the encoded response without its header. kAuthenticate is only
  // validated; member::Tokens issues the token. O(users) to delete a role, else O(size of the row).
  base::Result<std::string> apply(const Identity& caller, wire::Op op, std::string_view body);

  // The same without a permission check.
  base::Status apply_for_test(wire::Op op, std::string_view body) { return change(op, body).status(); }

  // --- checks and queries ---
  // Requires the root role. Always passes while auth is off.
  base::Status check_admin(const Identity& caller) const;
  // Requires a login. Always passes while auth is off.
  base::Status check_login(const Identity& caller) const;
  // Checks a key permission exactly as apply does. About 0.3 us; O(permissions) once after the user's roles change.
  base::Status check_keys(const Identity& caller, Right right, const KeyRange& range) const;
  // Differs from an earlier result if the user may have lost a right to read since, or auth was off in between. Never 0.
  uint64_t permissions_version(std::string_view user) const;
  // The first contiguous range at or after `key` that `caller` may read; nullopt: none. Views are valid until the next change.
  base::Result<std::optional<KeyRanges::Part>> readable_from(const Identity& caller, std::string_view key) const;

  // A user's login data.
  struct Credentials {
    std::string_view password;  // bcrypt hash; empty: no password is accepted
    bool no_password = false;
    uint64_t since = 0;            // auth revision that set the password or created the user; 0: before this process started
    uint64_t unchanged_since = 0;  // the same, not counting entries that set the same password again
  };
  // nullopt: no such user. Views are valid until the next change.
  std::optional<Credentials> credentials(std::string_view user) const;
  // users_version() changes when a user is added or deleted, credentials_version() also when one is modified.
  uint64_t users_version() const { return users_version_; }
  uint64_t credentials_version() const { return credentials_version_; }
  void for_each_user(const std::function<void(std::string_view name, const Credentials&)>& visit) const;
  bool has_users() const;
  // Whether the name of any role `matches`. O(roles).
  bool any_role(const std::function<bool(std::string_view name)>& matches) const;

  // Whether this grant would leave an older permission on exactly these keys in place, because etcd compares only the first
  // permission with the same start key. The proposer then revokes before it grants.
  bool grant_needs_revoke(std::string_view role, const KeyRange& range) const;
  // The size of the row; 0: there is none.
  size_t role_bytes(std::string_view role) const;
  size_t user_bytes(std::string_view user) const;

 private:
  friend class Image;
  struct User;
  struct Role;
  using EncodedResponse = base::Result<std::string>;

  EncodedResponse change(wire::Op op, std::string_view body);
  EncodedResponse enable();
  EncodedResponse disable();
  EncodedResponse status() const;
  base::Status check_login(std::string_view user) const;
  base::Result<std::string> password_of_entry(const std::string& plaintext, const std::string& hashed) const;
  EncodedResponse add_user(std::string_view body);
  EncodedResponse delete_user(std::string_view body);
  EncodedResponse change_password(std::string_view body);
  EncodedResponse grant_role(std::string_view body);
  EncodedResponse revoke_role(std::string_view body);
  EncodedResponse get_user(const Identity& caller, std::string_view body) const;
  EncodedResponse list_users() const;
  EncodedResponse add_role(std::string_view body);
  EncodedResponse delete_role(std::string_view body);
  EncodedResponse grant_permission(std::string_view body);
  EncodedResponse revoke_permission(std::string_view body);
  EncodedResponse get_role(const Identity& caller, std::string_view body) const;
  EncodedResponse list_roles() const;

  User* find_user(std::string_view name) const;
  Role* find_role(std::string_view name) const;
  void users_changed();
  // Store a changed row. The caller increments the revision.
  void put_user(authpb::User row);
  void put_role(authpb::Role row);
  void increment_revision();
  bool is_fresh(const User& user) const;
  void refresh(User& user) const;

  storage::Backend& backend_;
  const HashPassword hash_password_;
  std::unique_ptr<Image> state_;
  mutable uint64_t last_permissions_version_ = 1;
  uint64_t enabled_version_ = 1;  // the permissions version that `auth enable` has given to all users
  uint64_t users_version_ = 1, credentials_version_ = 1;
  // Caches the latest lookup, because consecutive checks are usually for the same user.
  mutable std::string last_user_name_;
  mutable User* last_user_ = nullptr;
};

class Image {
 public:
  Image();
  ~Image();
  static base::Result<std::unique_ptr<Image>> read(const storage::View& view);

 private:
  friend class Store;
  bool enabled_ = false;
  uint64_t revision_ = 0;
  // Counts changes to roles, to detect stale permission indexes.
  uint64_t changes_ = 0;
  StringMap<std::unique_ptr<Store::User>> users_;
  StringMap<std::unique_ptr<Store::Role>> roles_;
};

}  // namespace auth
