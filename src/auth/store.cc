#include "auth/store.h"

#include <algorithm>

#include "auth/backward_ranges.h"
#include "auth/errors.h"
#include "auth/passwords.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/sort_as_go.h"
#include "rpc.pb.h"
#include "storage/backend.h"
#include "storage/keyspace.h"

namespace auth {
namespace {

using authpb::Permission;
using base::Code;
using base::Result;
using base::Status;
using storage::Bucket;
using wire::Op;

constexpr std::string_view kEnabledKey = "authEnabled", kRevisionKey = "authRevision";
constexpr std::string_view kOn("\1", 1), kOff("\0", 1);

template <class Message>
bool parse(std::string_view bytes, Message* out) {
  return out->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
}

Status malformed() { return Status(Code::kInternal, "etcdserver: the log entry holds a malformed request"); }

std::vector<std::string> to_vector(const google::protobuf::RepeatedPtrField<std::string>& names) {
  return {names.begin(), names.end()};
}

// Roles are kept sorted.
bool has_role(const authpb::User& user, std::string_view role) {
  const auto& roles = user.roles();
  const auto at = std::lower_bound(roles.begin(), roles.end(), role);
  return at != roles.end() && *at == role;
}

bool remove_role(authpb::User& user, std::string_view role) {
  auto* roles = user.mutable_roles();
  const int before = roles->size();
  roles->erase(std::remove(roles->begin(), roles->end(), role), roles->end());
  return roles->size() < before;
}

bool is_valid(const Permission& permission) {
  if (permission.key().empty()) return false;
  const std::string& end = permission.range_end();
  return end.empty() || end == kOff || permission.key() < end;
}

bool has_range(const Permission& permission, std::string_view key, std::string_view range_end) {
  return permission.key() == key && permission.range_end() == range_end;
}

// The first permission whose key is at or after `key`.
int lower_bound_of(const authpb::Role& role, std::string_view key) {
  const auto& all = role.keypermission();
  return static_cast<int>(
      std::lower_bound(all.begin(), all.end(), key, [](const Permission& p, std::string_view k) { return p.key() < k; }) -
      all.begin());
}

// Sorts by key only. Equal keys must end up in Go's order, because the next grant compares with the first of them.
void sort_permissions(authpb::Role& role) {
  auto* all = role.mutable_keypermission();
  std::vector<Permission*> items(all->pointer_begin(), all->pointer_end());
  base::sort_as_go(items, [](const Permission* a, const Permission* b) { return a->key() < b->key(); });
  std::copy(items.begin(), items.end(), all->pointer_begin());
}

Status check_name(std::string_view name) { return name.size() > kNameBytesMax ? errors::name_too_long() : Status(); }

template <class Row>
Status check_row(const Row& row) {
  return row.ByteSizeLong() > kRowBytesMax ? errors::row_too_long() : Status();
}

}  // namespace

struct Store::User {
  // The ranges that the user's roles grant, in row order. Views are valid until the next change.
  std::vector<KeyRange> granted(const Store& store, Right right) const;

  authpb::User row;
  uint64_t since = 0, unchanged_since = 0;
  // The union of the roles' permissions as of change `built_at`. `checked_at` is the last change it was checked against.
  bool root = false;
  KeyRanges reads, writes;
  uint64_t built_at = 0, checked_at = 0;
  uint64_t permissions_version = 0;
};

struct Store::Role {
  authpb::Role row;
  uint64_t changed = 0;
};

// --- state ---

Image::Image() = default;
Image::~Image() = default;

Result<std::unique_ptr<Image>> Image::read(const storage::View& view) {
  auto image = std::make_unique<Image>();
  std::string value;
  Result<bool> found = view.get(storage::row_key(Bucket::kAuth, kEnabledKey), &value);
  if (!found.ok()) return found.status();
  image->enabled_ = *found && value == kOn;
  found = view.get(storage::row_key(Bucket::kAuth, kRevisionKey), &value);
  if (!found.ok()) return found.status();
  if (*found && value.size() != 8) return Status(Code::kDataLoss, "auth: the row authRevision is corrupt");
  if (*found) image->revision_ = base::load_be64(value.data());
  const std::unique_ptr<storage::EngineIterator> rows = view.iterate();
  const auto read_bucket = [&rows](Bucket bucket, const auto& parse_row) -> Status {
    const std::string end = storage::bucket_end(bucket);
    for (rows->seek(storage::row_key(bucket, "")); rows->valid() && rows->key() < end; rows->next()) {
      const std::string_view name = rows->key().substr(1);
      if (!parse_row(name, rows->value())) {
        return Status(Code::kDataLoss, "auth: the row " + std::string(name) + " of bucket " +
                                           std::string(storage::bucket_name(bucket)) + " is corrupt");
      }
    }
    return rows->status();
  };
  Status status = read_bucket(Bucket::kAuthRoles, [&](std::string_view name, std::string_view row) {
    auto role = std::make_unique<Store::Role>();
    const bool parsed = parse(row, &role->row);
    image->roles_.emplace(name, std::move(role));
    return parsed;
  });
  if (!status.ok()) return status;
  status = read_bucket(Bucket::kAuthUsers, [&](std::string_view name, std::string_view row) {
    auto user = std::make_unique<Store::User>();
    const bool parsed = parse(row, &user->row);
    image->users_.emplace(name, std::move(user));
    return parsed;
  });
  if (!status.ok()) return status;
  return image;
}

Store::Store(storage::Backend& backend, HashPassword hash_password)
    : backend_(backend), hash_password_(std::move(hash_password)), state_(std::make_unique<Image>()) {}
Store::~Store() = default;

Status Store::recover() {
  Result<std::unique_ptr<Image>> image = Image::read(*backend_.view());
  if (!image.ok()) return image.status();
  state_ = std::move(*image);
  users_changed();
  if (state_->revision_ == 0) increment_revision();
  return {};
}

std::unique_ptr<Image> Store::restart(std::unique_ptr<Image> image) {
  // A user who is new or has a different password was changed by an entry that this member missed.
  const bool had_state = state_->revision_ > 1;
  for (auto& [name, user] : image->users_) {
    const auto old = state_->users_.find(name);
    if (old != state_->users_.end() && old->second->row.password() == user->row.password()) {
      user->since = old->second->since;
    } else if (had_state) {
      user->since = state_->revision_ + 1;
    }
    const bool is_unchanged =
        old != state_->users_.end() && is_same_password(old->second->row.password(), user->row.password());
    user->unchanged_since = is_unchanged ? old->second->unchanged_since : user->since;
  }
  state_.swap(image);
  users_changed();
  return image;
}

bool Store::enabled() const { return state_->enabled_; }
uint64_t Store::revision() const { return state_->revision_; }

Store::User* Store::find_user(std::string_view name) const {
  if (last_user_ != nullptr && last_user_name_ == name) return last_user_;
  const auto found = state_->users_.find(name);
  if (found == state_->users_.end()) return nullptr;
  last_user_name_ = name;
  last_user_ = found->second.get();
  return last_user_;
}

void Store::users_changed() {
  ++users_version_;
  ++credentials_version_;
  last_user_ = nullptr;
}

Store::Role* Store::find_role(std::string_view name) const {
  const auto found = state_->roles_.find(name);
  return found == state_->roles_.end() ? nullptr : found->second.get();
}

void Store::increment_revision() {
  std::string row;
  base::append_be64(row, ++state_->revision_);
  storage::put_row(backend_, Bucket::kAuth, kRevisionKey, row);
}

void Store::put_user(authpb::User row) {
  storage::put_row(backend_, Bucket::kAuthUsers, row.name(), row.SerializeAsString());
  std::unique_ptr<User>& user = state_->users_[row.name()];
  ++credentials_version_;
  if (user == nullptr) {
    user = std::make_unique<User>();
    users_changed();
  }
  user->row = std::move(row);
  user->built_at = user->checked_at = 0;
}

void Store::put_role(authpb::Role row) {
  storage::put_row(backend_, Bucket::kAuthRoles, row.name(), row.SerializeAsString());
  std::unique_ptr<Role>& role = state_->roles_[row.name()];
  if (role == nullptr) role = std::make_unique<Role>();
  role->row = std::move(row);
  role->changed = ++state_->changes_;
}

// --- checks and queries ---

Status Store::check_admin(const Identity& caller) const {
  if (!enabled()) return {};
  if (caller.user.empty()) return errors::user_empty();
  const User* user = find_user(caller.user);
  if (user == nullptr) return errors::user_not_found();
  return has_role(user->row, kRoot) ? Status() : errors::denied();
}

Status Store::check_login(const Identity& caller) const {
  return enabled() && caller.revision == 0 ? errors::user_empty() : Status();
}

// Whether no role has changed since the index was last validated.
bool Store::is_fresh(const User& user) const { return user.checked_at == state_->changes_ && user.built_at != 0; }

// Rebuilds the user's index if one of the user's own roles has changed.
void Store::refresh(User& user) const {
  if (is_fresh(user)) return;
  user.checked_at = state_->changes_;
  bool is_stale = user.built_at == 0;
  for (const std::string& name : user.row.roles()) {
    const Role* role = find_role(name);
    is_stale = is_stale || (role != nullptr && role->changed >= user.built_at);
  }
  if (!is_stale) return;
  const bool was_root = std::exchange(user.root, has_role(user.row, kRoot));
  const KeyRanges old_reads = std::exchange(user.reads, KeyRanges(user.granted(*this, Right::kRead)));
  user.writes = KeyRanges(user.granted(*this, Right::kWrite));
  user.built_at = state_->changes_ + 1;
  const bool has_lost_reads = (was_root && !user.root) || !user.reads.contains_all(old_reads);
  if (has_lost_reads || user.permissions_version == 0) user.permissions_version = ++last_permissions_version_;
}

std::vector<KeyRange> Store::User::granted(const Store& store, Right right) const {
  const Permission::Type type = right == Right::kRead ? Permission::READ : Permission::WRITE;
  std::vector<KeyRange> all;
  for (const std::string& name : row.roles()) {
    const Role* role = store.find_role(name);
    if (role == nullptr) continue;
    for (const Permission& permission : role->row.keypermission()) {
      if (permission.permtype() != type && permission.permtype() != Permission::READWRITE) continue;
      all.push_back({permission.key(), permission.range_end()});
    }
  }
  return all;
}

Status Store::check_keys(const Identity& caller, Right right, const KeyRange& range) const {
  if (!enabled()) return {};
  if (caller.revision == 0) return errors::user_empty();
  if (caller.revision < revision()) return errors::old_revision();
  User* user = find_user(caller.user);
  if (user == nullptr) return errors::denied();
  if (!is_fresh(*user)) refresh(*user);
  if (user->root) return {};
  const bool permitted = is_backward(range) ? contains_backward(user->granted(*this, right), range)
                                            : (right == Right::kRead ? user->reads : user->writes).contains(range);
  return permitted ? Status() : errors::denied();
}

uint64_t Store::permissions_version(std::string_view name) const {
  User* user = find_user(name);
  if (user == nullptr) return ++last_permissions_version_;
  refresh(*user);
  return std::max(user->permissions_version, enabled_version_);
}

base::Result<std::optional<KeyRanges::Part>> Store::readable_from(const Identity& caller, std::string_view key) const {
  using Part = std::optional<KeyRanges::Part>;
  if (!enabled()) return Part({key, {}});
  if (caller.revision == 0) return errors::user_empty();
  if (caller.revision < revision()) return errors::old_revision();
  User* user = find_user(caller.user);
  if (user == nullptr) return errors::denied();
  refresh(*user);
  return user->root ? Part({key, {}}) : user->reads.next(key);
}

std::optional<Store::Credentials> Store::credentials(std::string_view name) const {
  const User* user = find_user(name);
  if (user == nullptr) return std::nullopt;
  return Credentials{user->row.password(), user->row.options().no_password(), user->since, user->unchanged_since};
}

void Store::for_each_user(const std::function<void(std::string_view name, const Credentials&)>& visit) const {
  for (const auto& [name, user] : state_->users_) {
    visit(name, {user->row.password(), user->row.options().no_password(), user->since, user->unchanged_since});
  }
}

bool Store::has_users() const { return !state_->users_.empty(); }

bool Store::any_role(const std::function<bool(std::string_view name)>& matches) const {
  return std::ranges::any_of(state_->roles_, [&matches](const auto& role) { return matches(role.first); });
}

bool Store::grant_needs_revoke(std::string_view name, const KeyRange& range) const {
  const Role* role = find_role(name);
  if (role == nullptr) return false;
  const auto& all = role->row.keypermission();
  int same = 0;
  for (int i = lower_bound_of(role->row, range.key); i < all.size() && all[i].key() == range.key; ++i) {
    same += has_range(all[i], range.key, range.range_end);
  }
  const int first = lower_bound_of(role->row, range.key);
  return same > 1 || (same == 1 && !has_range(all[first], range.key, range.range_end));
}

size_t Store::role_bytes(std::string_view name) const {
  const Role* role = find_role(name);
  return role == nullptr ? 0 : role->row.ByteSizeLong();
}

size_t Store::user_bytes(std::string_view name) const {
  const User* user = find_user(name);
  return user == nullptr ? 0 : user->row.ByteSizeLong();
}

// --- log entries ---

bool Store::owns(Op op) {
  return (op >= Op::kAuthEnable && op <= Op::kAuthStatus) || (op >= Op::kAuthUserAdd && op <= Op::kAuthRoleRevokePermission);
}

Result<std::string> Store::apply(const Identity& caller, Op op, std::string_view body) {
  switch (op) {
    case Op::kAuthStatus:
      return status();
    case Op::kAuthenticate: {
      etcdserverpb::AuthenticateRequest request;  // `name` has the same field number in the internal request
      if (!parse(body, &request)) return malformed();
      if (Status login = check_login(request.name()); !login.ok()) return login;
      return std::string();
    }
    case Op::kAuthUserGet:
      return get_user(caller, body);
    case Op::kAuthRoleGet:
      return get_role(caller, body);
    default:
      break;
  }
  if (Status allowed = check_admin(caller); !allowed.ok()) return allowed;
  return change(op, body);
}

Result<std::string> Store::change(Op op, std::string_view body) {
  switch (op) {
    case Op::kAuthEnable:
      return enable();
    case Op::kAuthDisable:
      return disable();
    case Op::kAuthUserAdd:
      return add_user(body);
    case Op::kAuthUserDelete:
      return delete_user(body);
    case Op::kAuthUserChangePassword:
      return change_password(body);
    case Op::kAuthUserGrantRole:
      return grant_role(body);
    case Op::kAuthUserRevokeRole:
      return revoke_role(body);
    case Op::kAuthUserList:
      return list_users();
    case Op::kAuthRoleList:
      return list_roles();
    case Op::kAuthRoleAdd:
      return add_role(body);
    case Op::kAuthRoleDelete:
      return delete_role(body);
    case Op::kAuthRoleGrantPermission:
      return grant_permission(body);
    case Op::kAuthRoleRevokePermission:
      return revoke_permission(body);
    default:
      return malformed();
  }
}

Result<std::string> Store::enable() {
  if (enabled()) {
    base::log::info("authentication is already enabled; ignored auth enable request");
    return std::string();
  }
  const User* root = find_user(kRoot);
  if (root == nullptr) return errors::root_user_missing();
  if (!has_role(root->row, kRoot)) return errors::root_role_missing();
  storage::put_row(backend_, Bucket::kAuth, kEnabledKey, kOn);
  enabled_version_ = ++last_permissions_version_;
  state_->enabled_ = true;
  base::log::info("enabled authentication");
  return std::string();
}

Result<std::string> Store::disable() {
  if (!enabled()) return std::string();
  storage::put_row(backend_, Bucket::kAuth, kEnabledKey, kOff);
  state_->enabled_ = false;
  increment_revision();
  base::log::info("disabled authentication");
  return std::string();
}

Result<std::string> Store::status() const {
  etcdserverpb::AuthStatusResponse response;
  response.set_enabled(enabled());
  response.set_authrevision(revision());
  return response.SerializeAsString();
}

Status Store::check_login(std::string_view name) const {
  if (!enabled()) return errors::not_enabled();
  const User* user = find_user(name);
  return user == nullptr || user->row.options().no_password() ? errors::login_failed() : Status();
}

// Decodes as Go's base64.StdEncoding, which skips newlines. The bcrypt hash inside is not validated.
Result<std::string> Store::password_of_entry(const std::string& plaintext, const std::string& hashed) const {
  if (!plaintext.empty() && hashed.empty()) return hash_password_(plaintext);
  std::string text = hashed;
  text.erase(std::remove_if(text.begin(), text.end(), [](char c) { return c == '\r' || c == '\n'; }), text.end());
  std::optional<std::string> password;
  if (text.size() % 4 == 0 && text.find_first_of("-_") == std::string::npos) password = base::base64_decode(text);
  if (!password) return errors::no_password_user();
  return std::move(*password);
}

Result<std::string> Store::add_user(std::string_view body) {
  etcdserverpb::AuthUserAddRequest request;
  if (!parse(body, &request)) return malformed();
  if (request.name().empty()) return errors::user_empty();
  if (Status checked = check_name(request.name()); !checked.ok()) return checked;
  if (find_user(request.name()) != nullptr) return errors::user_exists();
  authpb::User row;
  row.set_name(request.name());
  *row.mutable_options() = request.options();  // present even when empty, as Go's
  if (!request.options().no_password()) {
    Result<std::string> password = password_of_entry(request.password(), request.hashedpassword());
    if (!password.ok()) return errors::no_password_user();
    row.set_password(std::move(*password));
  }
  put_user(std::move(row));
  increment_revision();
  User* const added = find_user(request.name());
  added->since = added->unchanged_since = revision();
  base::log::info("added a user", {{"user-name", request.name()}});
  return std::string();
}

Result<std::string> Store::delete_user(std::string_view body) {
  etcdserverpb::AuthUserDeleteRequest request;
  if (!parse(body, &request)) return malformed();
  if (enabled() && request.name() == kRoot) {
    base::log::error("cannot delete 'root' user", {{"user-name", request.name()}});
    return errors::bad_management();
  }
  const User* user = find_user(request.name());
  if (user == nullptr) return errors::user_not_found();
  const std::vector<std::string> roles = to_vector(user->row.roles());
  storage::erase_row(backend_, Bucket::kAuthUsers, request.name());
  state_->users_.erase(request.name());
  users_changed();
  increment_revision();
  base::log::info("deleted a user", {{"user-name", request.name()}, {"user-roles", roles}});
  return std::string();
}

Result<std::string> Store::change_password(std::string_view body) {
  etcdserverpb::AuthUserChangePasswordRequest request;
  if (!parse(body, &request)) return malformed();
  User* user = find_user(request.name());
  if (user == nullptr) return errors::user_not_found();
  authpb::User row = user->row;
  row.clear_password();
  if (!row.options().no_password()) {
    Result<std::string> password = password_of_entry(request.password(), request.hashedpassword());
    if (!password.ok()) return errors::no_password_user();
    row.set_password(std::move(*password));
  }
  const bool is_unchanged = is_same_password(user->row.password(), row.password());
  put_user(std::move(row));
  increment_revision();
  user->since = revision();
  if (!is_unchanged) user->unchanged_since = revision();
  base::log::info("changed a password of a user",
                  {{"user-name", request.name()}, {"user-roles", to_vector(user->row.roles())}});
  return std::string();
}

Result<std::string> Store::grant_role(std::string_view body) {
  etcdserverpb::AuthUserGrantRoleRequest request;
  if (!parse(body, &request)) return malformed();
  const User* user = find_user(request.user());
  if (user == nullptr) return errors::user_not_found();
  if (request.role() != kRoot && find_role(request.role()) == nullptr) return errors::role_not_found();
  if (has_role(user->row, request.role())) {
    base::log::warn(
        "ignored grant role request to a user",
        {{"user-name", request.user()}, {"user-roles", to_vector(user->row.roles())}, {"duplicate-role-name", request.role()}});
    return std::string();
  }
  authpb::User row = user->row;
  row.add_roles(request.role());
  std::sort(row.mutable_roles()->begin(), row.mutable_roles()->end());
  if (Status checked = check_row(row); !checked.ok()) return checked;
  put_user(std::move(row));
  increment_revision();
  base::log::info(
      "granted a role to a user",
      {{"user-name", request.user()}, {"user-roles", to_vector(user->row.roles())}, {"added-role-name", request.role()}});
  return std::string();
}

Result<std::string> Store::revoke_role(std::string_view body) {
  etcdserverpb::AuthUserRevokeRoleRequest request;
  if (!parse(body, &request)) return malformed();
  if (enabled() && request.name() == kRoot && request.role() == kRoot) {
    base::log::error("'root' user cannot revoke 'root' role", {{"user-name", request.name()}, {"role-name", request.role()}});
    return errors::bad_management();
  }
  const User* user = find_user(request.name());
  if (user == nullptr) return errors::user_not_found();
  authpb::User row = user->row;
  if (!remove_role(row, request.role())) return errors::role_not_granted();
  const std::vector<std::string> before = to_vector(user->row.roles());
  put_user(std::move(row));
  increment_revision();
  base::log::info("revoked a role from a user", {{"user-name", request.name()},
                                                 {"old-user-roles", before},
                                                 {"new-user-roles", to_vector(user->row.roles())},
                                                 {"revoked-role-name", request.role()}});
  return std::string();
}

Result<std::string> Store::get_user(const Identity& caller, std::string_view body) const {
  etcdserverpb::AuthUserGetRequest request;
  if (!parse(body, &request)) return malformed();
  if (Status allowed = check_admin(caller); !allowed.ok() && request.name() != caller.user) return allowed;
  const User* user = find_user(request.name());
  if (user == nullptr) return errors::user_not_found();
  etcdserverpb::AuthUserGetResponse response;
  *response.mutable_roles() = user->row.roles();
  return response.SerializeAsString();
}

Result<std::string> Store::list_users() const {
  etcdserverpb::AuthUserListResponse response;
  for (const auto& [name, user] : state_->users_) response.add_users(name);
  std::sort(response.mutable_users()->begin(), response.mutable_users()->end());
  return response.SerializeAsString();
}

Result<std::string> Store::add_role(std::string_view body) {
  etcdserverpb::AuthRoleAddRequest request;
  if (!parse(body, &request)) return malformed();
  if (request.name().empty()) return errors::role_empty();
  if (Status checked = check_name(request.name()); !checked.ok()) return checked;
  if (find_role(request.name()) != nullptr) return errors::role_exists();
  authpb::Role row;
  row.set_name(request.name());
  put_role(std::move(row));
  increment_revision();
  base::log::info("created a role", {{"role-name", request.name()}});
  return std::string();
}

Result<std::string> Store::delete_role(std::string_view body) {
  etcdserverpb::AuthRoleDeleteRequest request;
  if (!parse(body, &request)) return malformed();
  if (enabled() && request.role() == kRoot) {
    base::log::error("cannot delete 'root' role", {{"role-name", request.role()}});
    return errors::bad_management();
  }
  if (find_role(request.role()) == nullptr) return errors::role_not_found();
  storage::erase_row(backend_, Bucket::kAuthRoles, request.role());
  state_->roles_.erase(request.role());
  std::vector<authpb::User> holders;
  for (const auto& [name, user] : state_->users_) {
    if (has_role(user->row, request.role())) holders.push_back(user->row);
  }
  for (authpb::User& row : holders) {
    remove_role(row, request.role());
    put_user(std::move(row));
  }
  ++state_->changes_;
  increment_revision();
  base::log::info("deleted a role", {{"role-name", request.role()}});
  return std::string();
}

Result<std::string> Store::grant_permission(std::string_view body) {
  etcdserverpb::AuthRoleGrantPermissionRequest request;
  if (!parse(body, &request)) return malformed();
  if (!request.has_perm()) return errors::permission_missing();
  const Permission& permission = request.perm();
  if (!is_valid(permission)) return errors::bad_management();
  const Role* role = find_role(request.name());
  if (role == nullptr) return errors::role_not_found();
  authpb::Role row = role->row;
  const int at = lower_bound_of(row, permission.key());
  if (at < row.keypermission_size() && has_range(row.keypermission(at), permission.key(), permission.range_end())) {
    row.mutable_keypermission(at)->set_permtype(permission.permtype());
  } else {
    Permission* added = row.add_keypermission();
    added->set_permtype(permission.permtype());
    added->set_key(permission.key());
    added->set_range_end(permission.range_end());
    sort_permissions(row);
  }
  if (Status checked = check_row(row); !checked.ok()) return checked;
  put_role(std::move(row));
  increment_revision();
  base::log::info("granted/updated a permission to a user", {{"user-name", request.name()},
                                                             {"permission-name", Permission::Type_Name(permission.permtype())},
                                                             {"key", permission.key()},
                                                             {"range-end", permission.range_end()}});
  return std::string();
}

Result<std::string> Store::revoke_permission(std::string_view body) {
  etcdserverpb::AuthRoleRevokePermissionRequest request;
  if (!parse(body, &request)) return malformed();
  const Role* role = find_role(request.role());
  if (role == nullptr) return errors::role_not_found();
  authpb::Role row = role->row;
  auto* all = row.mutable_keypermission();
  const int before = all->size();
  all->erase(std::remove_if(all->begin(), all->end(),
                            [&](const Permission& p) { return has_range(p, request.key(), request.range_end()); }),
             all->end());
  if (all->size() == before) return errors::permission_not_granted();
  put_role(std::move(row));
  increment_revision();
  base::log::info("revoked a permission on range",
                  {{"role-name", request.role()}, {"key", request.key()}, {"range-end", request.range_end()}});
  return std::string();
}

Result<std::string> Store::get_role(const Identity& caller, std::string_view body) const {
  etcdserverpb::AuthRoleGetRequest request;
  if (!parse(body, &request)) return malformed();
  if (Status allowed = check_admin(caller); !allowed.ok()) {
    const User* user = find_user(caller.user);
    if (user == nullptr || !has_role(user->row, request.role())) return allowed;
  }
  const Role* role = find_role(request.role());
  if (role == nullptr) return errors::role_not_found();
  etcdserverpb::AuthRoleGetResponse response;
  if (request.role() == kRoot) {
    Permission* everything = response.add_perm();
    everything->set_permtype(Permission::READWRITE);
    everything->set_range_end(std::string(kOff));
  } else {
    *response.mutable_perm() = role->row.keypermission();
  }
  return response.SerializeAsString();
}

Result<std::string> Store::list_roles() const {
  etcdserverpb::AuthRoleListResponse response;
  for (const auto& [name, role] : state_->roles_) response.add_roles(name);
  std::sort(response.mutable_roles()->begin(), response.mutable_roles()->end());
  return response.SerializeAsString();
}

}  // namespace auth
