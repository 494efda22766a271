#include "recovery/protocol.h"

#include <doctest/doctest.h>

namespace recovery {

TEST_CASE("auto start protocol: a report is read, and each of its fields is required") {
  const std::vector<std::string> fields{R"("state":"running")",
                                        R"("id":"ffffffffffffffff")",
                                        R"("name":"m1")",
                                        R"("tokenDigest":"t")",
                                        R"("clusterID":"1f")",
                                        R"("foundersDigest":"")",
                                        R"("proposedClusterID":"0")",
                                        R"("leader":"2")",
                                        R"("removed":["a"])",
                                        R"("term":"10")",
                                        R"("lastTerm":"f")",
                                        R"("lastIndex":"20")",
                                        R"("lineage":"")",
                                        R"("superseded":"")",
                                        R"("peerURLs":"http://a:1")",
                                        R"("revision":"5")",
                                        R"("lastWrite":"1e")",
                                        R"("acknowledged":{"2":"ff"})",
                                        R"("members":[{"id":9,"peerURLs":["http://b:1"]},{"id":2,"peerURLs":["http://a:1"]}])"};
  const auto without = [&fields](size_t omitted) {
    std::string text = R"({"unknown":1)";
    for (size_t i = 0; i < fields.size(); ++i) text += i == omitted ? "" : "," + fields[i];
    return parse_report(text + "}");
  };
  const Report report = without(fields.size()).value();
  CHECK(report.state == Report::State::kRunning);
  CHECK(report.id == base::NodeId(UINT64_MAX));
  CHECK(report.term == base::Term(16));
  CHECK(report.last_index == base::Index(32));
  CHECK(report.acknowledged.at(base::NodeId(2)) == base::Index(255));
  CHECK(report.members.at(0).id == base::NodeId(2));
  for (size_t i = 0; i < fields.size(); ++i) CHECK_MESSAGE(!without(i).ok(), fields[i]);
}

// Members of different releases compare these. They are `printf report:apples | sha256sum`, and the same with `join:`.
TEST_CASE("auto start protocol: the digest and the proof of a token") {
  CHECK(token_digest("apples") == "e9a1ce1ca6a241764a0114e9fdab91008025bb221017bbde24e554e29c5b85db");
  CHECK(token_proof("apples") == "24c9f39d37464de1283451be160335a442202218226de72f64232709b6838d09");
}

}  // namespace recovery
