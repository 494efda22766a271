#include "auth/simple_tokens.h"

#include <charconv>
#include <utility>

#include "auth/mac.h"
#include "base/bytes.h"

namespace auth {
namespace {

using base::Index;

constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
constexpr size_t kLetterCount = 16;

size_t fingerprint(std::string_view password) { return StringHash()(password); }

// Never 0, which stands for no token.
size_t login_of(std::string_view token) { return StringHash()(token) | 1; }

}  // namespace

std::string simple_token(std::string_view prefix, Index index) {
  return std::string(prefix) + "." + std::to_string(index.value() - 1);
}

SimpleTokens::SimpleTokens(const Store& store, std::string secret, base::Duration ttl)
    : store_(store), secret_(std::move(secret)), ttl_(ttl) {}

void SimpleTokens::clear() {
  tokens_.clear();
  lru_.clear();
}

// A MAC of a counter is as unpredictable as the secret, and repeats in a simulation.
std::string SimpleTokens::make_prefix() {
  const std::string random = mac(secret_, {"simple token", std::to_string(++prefixes_made_)});
  unsigned __int128 bits = base::load_le64(random.data());
  bits = bits << 64 | base::load_le64(random.data() + sizeof(uint64_t));
  std::string prefix;
  for (; prefix.size() < kLetterCount; bits /= kLetters.size()) prefix += kLetters[static_cast<size_t>(bits % kLetters.size())];
  return prefix;
}

void SimpleTokens::record(std::string_view token, std::string_view user, base::Instant now) {
  const std::optional<Store::Credentials> credentials = store_.credentials(user);
  if (!credentials || is_logged_out(login_of(token))) return;
  if (const auto found = tokens_.find(token); found != tokens_.end()) erase(found->second);
  while (!lru_.empty() && (lru_.front().expires_at <= now || lru_.size() >= kTokensMax)) erase(lru_.begin());
  lru_.push_back({std::string(token), std::string(user), fingerprint(credentials->password), now + ttl_, login_of(token)});
  tokens_.emplace(lru_.back().token, std::prev(lru_.end()));
}

void SimpleTokens::log_out(std::string_view token) {
  if (const auto found = tokens_.find(token); found != tokens_.end()) erase(found->second);
  if (!logouts_.insert(login_of(token)).second) return;
  logout_order_.push_back(login_of(token));
  if (logout_order_.size() <= kLogoutsMax) return;
  logouts_.erase(logout_order_.front());
  logout_order_.pop_front();
}

void SimpleTokens::erase(Uses::iterator use) {
  tokens_.erase(use->token);
  lru_.erase(use);
}

bool SimpleTokens::has_same_password(Use& use) const {
  if (use.checked_version == store_.credentials_version()) return true;
  const std::optional<Store::Credentials> credentials = store_.credentials(use.user);
  if (!credentials || fingerprint(credentials->password) != use.hash_fingerprint) return false;
  use.checked_version = store_.credentials_version();
  return true;
}

SimpleTokens::Lookup SimpleTokens::find(std::string_view token, Index applied, base::Instant now) {
  if (const auto found = tokens_.find(token); found != tokens_.end()) {
    const Uses::iterator use = found->second;
    if (use->expires_at > now && has_same_password(*use)) {
      use->expires_at = now + ttl_;
      lru_.splice(lru_.end(), lru_, use);
      return {State::kValid, use->user, {}, use->login};
    }
    erase(use);
    return {};
  }
  const size_t dot = token.find('.');
  if (dot == std::string_view::npos || dot + 1 == token.size()) return {};
  uint64_t suffix = 0;
  const auto [end, error] = std::from_chars(token.data() + dot + 1, token.data() + token.size(), suffix);
  if (error != std::errc() || end != token.data() + token.size() || suffix == UINT64_MAX) return {};
  const Index issued_at(suffix + 1);
  if (issued_at > applied) return {State::kNotApplied, {}, issued_at};
  return {};
}

}  // namespace auth
