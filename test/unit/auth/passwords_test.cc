#include "auth/passwords.h"

#include <doctest/doctest.h>

#include "base/status.h"

namespace {

// Made by Go's golang.org/x/crypto/bcrypt at cost 4.
struct Made {
  const char* password;
  const char* hashed;
};

const std::string kSalt = "0123456789abcdef";

}  // namespace

TEST_CASE("auth: a hash has Go's format and matches only its password") {
  const base::Result<std::string> hashed = auth::hash_password("geheim", 4, kSalt);
  REQUIRE(hashed.ok());
  CHECK(hashed->size() == 60);
  CHECK(hashed->substr(0, 7) == "$2a$04$");
  CHECK(auth::matches("geheim", *hashed, 4));
  CHECK_FALSE(auth::matches("Geheim", *hashed, 4));
  CHECK_FALSE(auth::matches("", *hashed, 4));
  CHECK_FALSE(auth::matches("geheim", "", 4));
  CHECK_FALSE(auth::matches("", "", 4));
}

TEST_CASE("auth: hashes made by Go are accepted") {
  for (const Made& made : {Made{"123", "$2a$04$Y99nJnLFO/14lsO2r2P1s.nWUdVabezJO6HzVWJr0uHSHziRjvGPS"},
                           Made{"", "$2a$04$SGkduCZc1E9cFkF7BGTSTOYyqWYkubZldvGicndyI2SIHkNzE7Ecm"},
                           Made{"pässwörd €", "$2a$04$jjGDSVVVtegQqB7ovvRB7.rFFzgw33qm96H6jA.WrFxMwDhht6rYC"},
                           Made{"0123456789012345678901234567890123456789012345678901234567890123456789ab",
                                "$2a$04$5Voypno1WodH7zn3FbLSD.5Cn9PTXcUIZPMWe.Tvc10BfsdZ4yiDm"}}) {
    CAPTURE(made.password);
    CHECK(auth::matches(made.password, made.hashed, 4));
    CHECK_FALSE(auth::matches("x" + std::string(made.password), made.hashed, 4));
  }
}

TEST_CASE("auth: a password over 72 bytes cannot be set, and its first 72 bytes count at login") {
  const std::string longest(72, 'a');
  const base::Result<std::string> hashed = auth::hash_password(longest, 4, kSalt);
  REQUIRE(hashed.ok());
  CHECK(auth::matches(longest, *hashed, 4));
  CHECK(auth::matches(longest + std::string(16, 'b'), *hashed, 4));
  CHECK_FALSE(auth::matches(longest.substr(1) + "ba", *hashed, 4));
  CHECK(auth::hash_password(longest + "b", 4, kSalt).status().text() == "bcrypt: password length exceeds 72 bytes");
  CHECK(auth::hash_password(std::string("a\0b", 3), 4, kSalt).status().code() == base::Code::kInvalidArgument);
  const base::Result<std::string> a = auth::hash_password("a", 4, kSalt);
  CHECK_FALSE(auth::matches(std::string("a\0b", 3), *a, 4));
}

TEST_CASE("auth: a cached password is bound to one user and one hash") {
  auth::RememberedPasswords memory("secret");
  memory.remember("alice", "a", "$hash1");
  CHECK(memory.knows("alice", "a", "$hash1"));
  CHECK_FALSE(memory.knows("alice", "b", "$hash1"));
  CHECK_FALSE(memory.knows("alice", "a", "$hash2"));
  CHECK_FALSE(memory.knows("bob", "a", "$hash1"));
  for (size_t i = 0; i < auth::RememberedPasswords::kUsersMax + 10; ++i) memory.remember("u" + std::to_string(i), "a", "h");
  CHECK(memory.size() == auth::RememberedPasswords::kUsersMax);
}
