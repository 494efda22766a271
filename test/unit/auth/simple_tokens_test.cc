#include "auth/simple_tokens.h"

#include <doctest/doctest.h>

#include "auth_fixture.h"

namespace {

using auth::SimpleTokens;
using State = auth::SimpleTokens::State;
using base::Index;
using namespace std::chrono_literals;

constexpr auto kTtl = 300s;

SimpleTokens::Time at(int64_t seconds) { return {base::Instant(std::chrono::seconds(seconds)), 1'800'000'000 + seconds}; }

// Two members of one cluster with the same rows.
struct Members : auth_test::Fixture {
  Members() {
    add_user("root", "r");
    add_user("alice", "a");
    add_user("bob", "b");
    for (SimpleTokens* tokens : {&issuer, &peer}) tokens->set_enabled_at(Index(20));
  }
  std::string login(std::string_view user, int64_t seconds, uint64_t index) {
    return issuer.issue(user, issuer.make_prefix(user, at(seconds).unix_s), Index(index), at(seconds));
  }
  State look_up(SimpleTokens& tokens, const std::string& token, int64_t seconds, uint64_t applied = 1000) {
    return tokens.find(token, Index(applied), at(seconds)).state;
  }
  SimpleTokens issuer{store, 7, kTtl}, peer{store, 7, kTtl};
};

}  // namespace

TEST_CASE("auth: a simple token has etcd's format and is valid on members that missed the login") {
  Members m;
  const std::string token = m.login("alice", 0, 31);
  CHECK(token.substr(16) == ".30");
  for (const char letter : token.substr(0, 16)) CHECK(isalpha(letter) != 0);
  CHECK(m.issuer.find(token, Index(31), at(1)).user == "alice");
  CHECK(m.peer.find(token, Index(31), at(1)).user == "alice");
  // A newly created user, and a token issued by Go etcd.
  const std::string foreign = m.peer.issue("bob", "abcdefghijklmnop", Index(40), at(2));
  CHECK(foreign == "abcdefghijklmnop.39");
  CHECK(m.peer.find(foreign, Index(40), at(3)).user == "bob");
  CHECK(m.look_up(m.issuer, foreign, 3) == State::kInvalid);
}

TEST_CASE("auth: a simple token expires when it is unused for the TTL") {
  Members m;
  const std::string token = m.login("alice", 0, 31);
  CHECK(m.look_up(m.issuer, token, 299) == State::kValid);
  CHECK(m.look_up(m.issuer, token, 598) == State::kValid);
  CHECK(m.look_up(m.peer, token, 598) == State::kInvalid);  // never used on that member
  CHECK(m.look_up(m.issuer, token, 898) == State::kInvalid);
  CHECK(m.look_up(m.issuer, token, 899) == State::kInvalid);
  // The token holds the low bits of a time in seconds: they repeat after 48 days, but the signature does not.
  CHECK(m.look_up(m.peer, token, int64_t{1} << 22) == State::kInvalid);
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
  for (SimpleTokens* member : {&m.issuer, &m.peer}) CHECK(m.look_up(*member, bob, 2) == State::kInvalid);
  m.add_user("bob", "b");
  for (SimpleTokens* member : {&m.issuer, &m.peer}) CHECK(m.look_up(*member, bob, 2) == State::kInvalid);

  const std::string root = m.login("root", 3, 40);
  CHECK(m.look_up(m.peer, root, 3) == State::kValid);
  for (SimpleTokens* member : {&m.issuer, &m.peer}) member->set_enabled_at(Index(50));
  for (SimpleTokens* member : {&m.issuer, &m.peer}) CHECK(m.look_up(*member, root, 3) == State::kInvalid);
  const std::string later_suffix = root.substr(0, 16) + ".55";
  for (SimpleTokens* member : {&m.issuer, &m.peer}) CHECK(m.look_up(*member, later_suffix, 3) == State::kInvalid);
  CHECK(m.look_up(m.peer, m.login("root", 3, 58), 3) == State::kValid);
  SimpleTokens other_cluster(m.store, 8, kTtl);
  other_cluster.set_enabled_at(Index(50));
  CHECK(m.look_up(other_cluster, m.login("root", 3, 60), 3) == State::kInvalid);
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
  const std::string first = m.peer.issue("bob", "abcdefghijklmnop", Index(2), at(0));
  for (size_t i = 0; i < SimpleTokens::kTokensMax; ++i) m.peer.issue("bob", "abcdefghijklmnop", Index(i + 3), at(1));
  CHECK(m.peer.size() == SimpleTokens::kTokensMax);
  CHECK(m.look_up(m.peer, first, 1, 1'000'000) == State::kInvalid);
}
