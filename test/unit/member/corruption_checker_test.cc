#include "member/integrity/corruption_checker.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "member/errors.h"
#include "mvcc/request.h"

namespace {

using base::Code;
using base::NodeId;
using base::Result;
using base::Status;
using member::HashAnswer;

constexpr HashAnswer kLeaderHash{.hash = 'a', .compact_revision = 20, .revision = 50, .current_revision = 50};

// The leader has id 1, and these peers have the ids from 2 on.
member::PeerHashes peers_answering(const std::vector<Result<HashAnswer>>& answers) {
  member::PeerHashes peers;
  for (const Result<HashAnswer>& answer : answers) peers.push_back({{.id = NodeId(peers.size() + 2)}, answer});
  return peers;
}

// A letter is a hash, without its revision as from etcd 3.5. '<' is a hash after an older compaction, and '?' a failure.
Result<HashAnswer> hash_answer_of(char symbol) {
  if (symbol == '?') return Status(Code::kUnavailable, "connection refused");
  return HashAnswer{static_cast<uint32_t>(symbol), symbol == '<' ? 10 : 20, 0, 50};
}

}  // namespace

TEST_CASE("corruption: the verdict at a compaction, for all clusters of up to five members") {
  std::vector<std::string> clusters{"a"};
  for (size_t i = 0; clusters[i].size() < 5; ++i) {
    for (const char symbol : {'a', 'b', 'c', '<', '?'}) clusters.push_back(clusters[i] + symbol);
  }
  for (const std::string& symbols : clusters) {
    CAPTURE(symbols);
    std::vector<Result<HashAnswer>> answers;
    for (const char symbol : symbols.substr(1)) answers.push_back(hash_answer_of(symbol));
    const member::CompactionVerdict verdict = member::judge_compaction_hashes(NodeId(1), kLeaderHash, peers_answering(answers));

    const auto prevails = [&](char hash) { return std::ranges::count(symbols, hash) > std::ssize(symbols) / 2; };
    const bool has_majority = prevails('a') || prevails('b') || prevails('c');
    const bool has_evidence = symbols.find_first_of("bc") != std::string::npos;
    CHECK(verdict.is_confirmed == (symbols.size() > 1 && symbols == std::string(symbols.size(), 'a')));
    CHECK(verdict.blamed.empty() == !has_evidence);
    CHECK(verdict.blamed.contains(base::kNoNode) == (has_evidence && !has_majority));
    for (size_t i = 0; i < symbols.size(); ++i) {
      CHECK(verdict.blamed.contains(NodeId(i + 1)) == (has_majority && symbols[i] >= 'a' && !prevails(symbols[i])));
    }
  }
}

TEST_CASE("corruption: the member that a full check blames") {
  struct Row {
    std::string rule;
    std::vector<Result<HashAnswer>> answers;
    HashAnswer after;
    std::optional<NodeId> blamed;
  };
  const HashAnswer later{'z', 30, 60, 60};
  const Row rows[] = {
      {"all agree", {kLeaderHash, hash_answer_of('a')}, kLeaderHash, {}},
      {"failures and older compactions prove nothing", {hash_answer_of('?'), hash_answer_of('<')}, kLeaderHash, {}},
      {"the lowest id that differs", {kLeaderHash, hash_answer_of('b'), hash_answer_of('c')}, later, NodeId(3)},
      {"a peer is exactly as far as we are afterwards", {HashAnswer{'b', 30, 50, 60}}, later, {}},
      {"a peer is one revision further", {HashAnswer{'a', 20, 50, 61}}, later, NodeId(2)},
      {"a peer has compacted one revision further", {HashAnswer{'b', 31, 50, 60}}, later, NodeId(2)},
      {"a write changed our hash", {}, {'b', 20, 51, 51}, {}},
      {"a compaction changed our hash", {}, {'b', 21, 50, 50}, {}},
      {"our hash changed without a cause", {hash_answer_of('b')}, {'b', 20, 50, 50}, NodeId(1)},
  };
  for (const Row& row : rows) {
    CAPTURE(row.rule);
    CHECK(member::judge_full_check(NodeId(1), kLeaderHash, peers_answering(row.answers), row.after) == row.blamed);
  }
}

TEST_CASE("corruption: parsing the responses of other members") {
  const auto parse = [](int status, std::string body) {
    peer::Answer answer;
    answer.status = status;
    answer.body = std::move(body);
    return member::parse_hash_answer(answer);
  };
  const Result<HashAnswer> full =
      parse(200, R"({"header":{"revision":7},"hash":4294967295,"compact_revision":-1,"hash_revision":6})");
  REQUIRE(full.ok());
  CHECK(full->hash == 4294967295);
  CHECK(full->compact_revision == -1);
  CHECK(full->revision == 6);
  CHECK(full->current_revision == 7);
  REQUIRE(parse(200, R"({"header":{}})").ok());  // Zeroes are left out.
  CHECK(parse(200, R"({"header":{}})")->hash == 0);
  CHECK(parse(200, "{}").ok());
  CHECK(parse(400, "mvcc: required revision has been compacted\n").status() == mvcc::errors::compacted());
  CHECK(parse(400, "mvcc: required revision is a future revision\n").status() == mvcc::errors::future_revision());
  CHECK(parse(412, "cluster ID mismatch\n").status() == member::errors::cluster_id_mismatch());
  CHECK(parse(404, "404 page not found\n").status().text() == "unknown error: 404 page not found\n");
  for (const char* bad :
       {"", "[]", "7", R"({"hash":"7"})", R"({"hash":1.5})", R"({"header":3})", R"({"header":{"revision":"x"}})"}) {
    CAPTURE(bad);
    CHECK_FALSE(parse(200, bad).ok());
  }
}
