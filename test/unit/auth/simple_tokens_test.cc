#include "auth/simple_tokens.h"

#include <doctest/doctest.h>

#include "auth_fixture.h"

namespace {

using auth::SimpleTokens;
using State = auth::SimpleTokens::State;
using base::Index;
using namespace std::chrono_literals;

constexpr auto kTtl = 300s;

base::Instant at(int64_t seconds) { return base::Instant(std::chrono::seconds(seconds)); }

std::string issue(SimpleTokens& tokens, std::string_view user, std::string_view prefix, Index index, base::Instant now) {
  std::string token = auth::simple_token(prefix, index);
  tokens.record(token, user, now);
  return token;
}

// Two members of one cluster with the same rows.
struct Members : auth_test::Fixture {
  Members() {
    add_user("root", "r");
    add_user("alice", "a");
    add_user("bob", "b");
  }
  // Both apply the entry.
  std::string login(std::string_view user, int64_t seconds, uint64_t index) {
    const std::string prefix = issuer.make_prefix();
    issue(peer, user, prefix, Index(index), at(seconds));
    return issue(issuer, user, prefix, Index(index), at(seconds));
  }
  State look_up(SimpleTokens& tokens, const std::string& token, int64_t seconds, uint64_t applied = 1000) {
    return tokens.find(token, Index(applied), at(seconds)).state;
  }
  SimpleTokens issuer{store, "one secret", kTtl}, peer{store, "another", kTtl};
};

}  // namespace

TEST_CASE("auth: a simple token has etcd's format and is valid only on members that applied the login") {
  Members m;
  const std::string token = m.login("alice", 0, 31);
  CHECK(token.substr(16) == ".30");
  for (const char letter : token.substr(0, 16)) CHECK(isalpha(letter) != 0);
  CHECK(m.issuer.find(token, Index(31), at(1)).user == "alice");
  CHECK(m.peer.find(token, Index(31), at(1)).user == "alice");
  SimpleTokens copy(m.store, "a third", kTtl);
  CHECK(m.look_up(copy, token, 1) == State::kInvalid);
  const std::string prefix = copy.make_prefix();
  CHECK(prefix != token.substr(0, 16));
  CHECK(prefix != copy.make_prefix());
  CHECK(m.look_up(m.issuer, issue(copy, "root", prefix, Index(40), at(2)), 3) == State::kInvalid);
}

TEST_CASE("auth: a simple token expires when it is unused for the TTL") {
  Members m;
  const std::string token = m.login("alice", 0, 31);
  CHECK(m.look_up(m.issuer, token, 299) == State::kValid);
  CHECK(m.look_up(m.issuer, token, 598) == State::kValid);
  CHECK(m.look_up(m.peer, token, 598) == State::kInvalid);  // never used on that member
  CHECK(m.look_up(m.issuer, token, 898) == State::kInvalid);
  CHECK(m.look_up(m.issuer, token, 899) == State::kInvalid);
}

TEST_CASE("auth: changes that invalidate one user's simple tokens, or all") {
  Members m;
  const std::string alice = m.login("alice", 0, 31), bob = m.login("bob", 0, 32);
  m.apply(wire::Op::kAuthUserChangePassword, m.password_change("alice", "new"));
  for (SimpleTokens* member : {&m.issuer, &m.peer}) {
    CHECK(m.look_up(*member, alice, 1) == State::kInvalid);
    CHECK(m.look_up(*member, bob, 1) == State::kValid);
  }
  m.delete_user("bob");
  CHECK(m.look_up(m.issuer, bob, 2) == State::kInvalid);
  m.add_user("bob", "b");
  for (SimpleTokens* member : {&m.issuer, &m.peer}) CHECK(m.look_up(*member, bob, 2) == State::kInvalid);

  const std::string root = m.login("root", 3, 40);
  CHECK(m.look_up(m.peer, root, 3) == State::kValid);
  m.peer.clear();
  CHECK(m.look_up(m.peer, root, 3) == State::kInvalid);
}

TEST_CASE("auth: malformed simple tokens, and tokens of entries not yet applied") {
  Members m;
  const std::string good = m.login("alice", 0, 31);
  std::string forged = good;
  forged[3] = forged[3] == 'a' ? 'b' : 'a';
  for (const std::string& bad :
       {std::string(), std::string("."), std::string("abcdefghijklmnop"), std::string("abcdefghijklmnop."),
        std::string("abcdefghijklmnop.x"), std::string("abcdefghijklmnop.1.2"), std::string("a.-1"),
        std::string("abcdefghijklmnop.99999999999999999999"), std::string(16, '\xff') + ".3", forged, good.substr(1),
        good.substr(0, 10)}) {
    CAPTURE(bad);
    CHECK(m.look_up(m.peer, bad, 1) == State::kInvalid);
  }
  const SimpleTokens::Lookup ahead = m.peer.find("abcdefghijklmnop.31", Index(31), at(1));
  CHECK(ahead.state == State::kNotApplied);
  CHECK(ahead.issued_at == Index(32));
}

TEST_CASE("auth: the table of simple tokens is bounded") {
  Members m;
  const std::string first = issue(m.peer, "bob", "abcdefghijklmnop", Index(2), at(0));
  for (size_t i = 0; i < SimpleTokens::kTokensMax; ++i) issue(m.peer, "bob", "abcdefghijklmnop", Index(i + 3), at(1));
  CHECK(m.peer.size() == SimpleTokens::kTokensMax);
  CHECK(m.look_up(m.peer, first, 1, 1'000'000) == State::kInvalid);
}

TEST_CASE("auth: a logout ends one token, also before its login is applied") {
  Members m;
  const std::string ended = m.login("alice", 0, 31), other = m.login("alice", 0, 32);
  const size_t login = m.issuer.find(ended, Index(32), at(1)).login;
  m.issuer.log_out(ended);
  CHECK(m.look_up(m.issuer, ended, 1) == State::kInvalid);
  CHECK(m.issuer.is_logged_out(login));
  CHECK(!m.issuer.is_logged_out(m.issuer.find(other, Index(32), at(1)).login));
  CHECK(!m.issuer.is_logged_out(0));

  m.peer.log_out(auth::simple_token("late", Index(33)));
  CHECK(m.look_up(m.peer, issue(m.peer, "bob", "late", Index(33), at(2)), 2) == State::kInvalid);

  for (size_t i = 0; i < SimpleTokens::kLogoutsMax; ++i) m.issuer.log_out("token" + std::to_string(i));
  CHECK(!m.issuer.is_logged_out(login));
  CHECK(m.look_up(m.issuer, ended, 3) == State::kInvalid);
  CHECK(m.look_up(m.issuer, other, 3) == State::kValid);
}
