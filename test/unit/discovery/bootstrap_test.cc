#include "discovery/bootstrap.h"

#include <doctest/doctest.h>

#include "base/log.h"

namespace {

using base::Code;
using base::NodeId;
using base::Result;
using base::Status;
using discovery::Bootstrap;
using cluster::Config;
using discovery::MinorVersion;

constexpr const char* kTwo = "a=http://127.0.0.1:1,b=http://127.0.0.1:2";

Config config_of(const char* initial_cluster, bool existing) {
  base::log::Options quiet;
  quiet.outputs = {"/dev/null"};
  REQUIRE(base::log::configure(quiet).ok());
  Config config = Config::defaults();
  config.name = "a";
  config.initial_cluster = initial_cluster;
  config.existing_cluster = existing;
  config.advertise_peer_urls = net::parse_url_list("http://127.0.0.1:1").value();
  return config;
}

peer::Answer answer(std::string body, std::string cluster = "2f") {
  peer::Answer out;
  out.status = 200;
  out.fields.emplace_back("x-etcd-cluster-id", std::move(cluster));
  out.body = std::move(body);
  return out;
}

// Peers that all say the same; a body of "" is a member that cannot be reached.
discovery::PeerGetter told(std::string members, std::string version = R"({"etcdserver":"3.7.1","etcdcluster":"3.7.0"})") {
  return [=](const net::Url&, const std::string& path, base::Duration) -> Result<peer::Answer> {
    const std::string body = path == "/members" ? members : path == "/version" ? version : "false";
    if (body.empty()) return Status(Code::kUnavailable, "connect: connection refused");
    return answer(body);
  };
}

constexpr const char* kBoth =
    R"([{"id":18446744073709551000,"peerURLs":["http://127.0.0.1:2"],"name":"b","clientURLs":["http://x:1"]},
        {"id":7,"peerURLs":["http://127.0.0.1:1"],"isLearner":true}])";

}  // namespace

TEST_CASE("bootstrap: founders are the same on every member, ascending by id") {
  Config config = config_of(kTwo, false);
  const Result<Bootstrap> a = discovery::bootstrap(config, told(""));
  config.name = "b";
  config.advertise_peer_urls = net::parse_url_list("http://127.0.0.1:2").value();
  const Result<Bootstrap> b = discovery::bootstrap(config, told(""));
  REQUIRE(a.ok());
  REQUIRE(b.ok());
  CHECK(a->founders == b->founders);
  CHECK(a->cluster_id == b->cluster_id);
  CHECK(a->founders.size() == 2);
  CHECK(a->founders[0].id < a->founders[1].id);
  CHECK(a->self != b->self);
}

TEST_CASE("bootstrap: a joining member takes the ids from the running members") {
  const Result<Bootstrap> joined = discovery::bootstrap(config_of(kTwo, true), told(kBoth));
  REQUIRE(joined.ok());
  CHECK(joined->self == NodeId(7));
  CHECK(joined->cluster_id == 0x2f);
  CHECK(joined->founders.empty());
  CHECK(joined->existing.size() == 2);
}

TEST_CASE("bootstrap: a joining member looks up only the URLs that are spelled differently") {
  constexpr const char* kRunning = R"([{"id":1,"peerURLs":["http://gone:3"]}, {"id":7,"peerURLs":["http://127.0.0.1:1"]},
                                       {"id":8,"peerURLs":["http://b:2", "http://gone:2"]}])";
  const Config config = config_of("a=http://127.0.0.1:1,b=http://127.0.0.1:2,b=http://gone:2,c=http://gone:3", true);
  const cluster::ResolveHost resolve = [](const std::string& host_port) -> Result<std::string> {
    CHECK(!host_port.starts_with("gone"));
    return host_port == "b:2" ? "127.0.0.1:2" : host_port;
  };
  const Result<Bootstrap> joined = discovery::bootstrap(config, told(kRunning), resolve);
  REQUIRE(joined.ok());
  CHECK(joined->self == NodeId(7));
}

TEST_CASE("bootstrap: refusals have etcd's texts") {
  struct Row {
    const char* rule;
    const char* initial_cluster;
    bool existing;
    discovery::PeerGetter ask;
    const char* error;
  };
  const Row rows[] = {
      {"our name is missing", "b=http://127.0.0.1:2", false, told(""),
       "couldn't find local name \"a\" in the initial cluster configuration"},
      {"nobody answers", kTwo, true, told(""),
       "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs"},
      {"an empty list", kTwo, true, told("[]"),
       "cannot fetch cluster info from peer urls: failed to get raft cluster member(s) from the given URLs"},
      {"not a list", kTwo, true, told("{}"),
       "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs"},
      {"one more than we know of", "a=http://127.0.0.1:1,b=http://127.0.0.1:2,c=http://127.0.0.1:3", true, told(kBoth),
       "error validating peerURLs {ClusterID:2f Members:[&{ID:7 RaftAttributes:{PeerURLs:[http://127.0.0.1:1] IsLearner:true} "
       "Attributes:{Name: ClientURLs:[]}} &{ID:fffffffffffffd98 RaftAttributes:{PeerURLs:[http://127.0.0.1:2] IsLearner:false} "
       "Attributes:{Name:b ClientURLs:[http://x:1]}}] RemovedMemberIDs:[]}: member count is unequal"},
      {"a cluster of a later version", kTwo, true, told(kBoth, R"({"etcdserver":"3.8.0","etcdcluster":"3.8.0"})"),
       "incompatible with current running cluster"},
      {"a cluster without a version", kTwo, true, told(kBoth, R"({"etcdserver":"3.7.0","etcdcluster":"not_decided"})"),
       "incompatible with current running cluster"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.rule);
    const Result<Bootstrap> done = discovery::bootstrap(config_of(row.initial_cluster, row.existing), row.ask);
    CHECK(done.status().text() == row.error);
  }
  const Result<Bootstrap> founders = discovery::bootstrap(config_of(kTwo, false), told(""));
  const std::string known = "[{\"id\":" + std::to_string(founders->self.value()) +
                            ",\"peerURLs\":[\"http://127.0.0.1:1\"],\"clientURLs\":[\"http://x:1\"]}]";
  const Result<Bootstrap> again = discovery::bootstrap(config_of(kTwo, false), told(known));
  CHECK(again.status().text().find("has already been bootstrapped") != std::string::npos);
}

TEST_CASE("bootstrap: a voter that has run cannot restart without its data") {
  struct Row {
    const char* rule;
    const char* self;  // as the others know it
    discovery::LogState log_state;
    bool joins;
  };
  constexpr const char* kVoter = R"("clientURLs":["http://x:2"])";
  for (const Row& row :
       {Row{"a voter that has published itself", kVoter, discovery::LogState::kAbsent, false},
        Row{"its log is there, and empty: it never got further", kVoter, discovery::LogState::kEmpty, true},
        Row{"a voter that was added and never started", R"("name":"")", discovery::LogState::kAbsent, true},
        Row{"a learner", R"("clientURLs":["http://x:2"],"isLearner":true)", discovery::LogState::kAbsent, true}}) {
    CAPTURE(row.rule);
    const std::string known = R"([{"id":8,"peerURLs":["http://127.0.0.1:2"],"name":"b","clientURLs":["http://x:1"]},)"
                              R"({"id":7,"peerURLs":["http://127.0.0.1:1"],)" + std::string(row.self) + "}]";
    const Result<Bootstrap> done = discovery::bootstrap(config_of(kTwo, true), told(known), nullptr, row.log_state);
    CHECK(done.ok() == row.joins);
    if (!row.joins) CHECK(done.status().text().starts_with("member 7 has already been bootstrapped"));
  }
}

TEST_CASE("bootstrap: a joiner asks the next member when a list is outdated or unconfirmed") {
  const auto list = [](const std::string& self) {
    return R"([{"id":8,"peerURLs":["http://127.0.0.1:2"]},{"id":9,"peerURLs":["http://127.0.0.1:3"]})" + self + "]";
  };
  const auto unconfirmed = [](const std::string& members) { return R"({"error":"","lastKnownMembers":)" + members + "}"; };
  const std::string without_us = list(""), added = list(R"(,{"id":7,"peerURLs":["http://127.0.0.1:1"]})");
  const std::string has_run = list(R"(,{"id":7,"peerURLs":["http://127.0.0.1:1"],"clientURLs":["http://x:1"]})");
  const std::string predecessor = list(R"(,{"id":6,"peerURLs":["http://127.0.0.1:1"],"clientURLs":["http://x:1"]})");
  const std::string unstarted_predecessor = list(R"(,{"id":6,"peerURLs":["http://127.0.0.1:1"]})");
  struct Row {
    const char* rule;
    std::string first, second;
    bool joins;
  };
  for (const Row& row : {Row{"a partitioned Go member does not know us", without_us, added, true},
                         Row{"it knows the member that we replace", predecessor, added, true},
                         Row{"a confirmed list comes first", unconfirmed(unstarted_predecessor), added, true},
                         Row{"an unconfirmed list is the last resort", unconfirmed(without_us), unconfirmed(added), true},
                         Row{"an unconfirmed list does not overrule a confirmed one", unconfirmed(added), without_us, false},
                         Row{"an older list does not hide that we have run", has_run, added, false},
                         Row{"an unconfirmed list proves that we have run", unconfirmed(has_run), added, false}}) {
    CAPTURE(row.rule);
    const discovery::PeerGetter ask = [&](const net::Url& url, const std::string& path, base::Duration timeout) {
      const std::string& members = url.text.ends_with('2') ? row.first : row.second;
      Result<peer::Answer> got = told(members)(url, path, timeout);
      if (path == "/members" && members.starts_with('{')) got->status = 503;
      return got;
    };
    const Result<Bootstrap> done =
        discovery::bootstrap(config_of("a=http://127.0.0.1:1,b=http://127.0.0.1:2,c=http://127.0.0.1:3", true), ask);
    REQUIRE(done.ok() == row.joins);
    if (row.joins) CHECK(done->self == NodeId(7));
  }
}

TEST_CASE("versions: parses the major and minor number") {
  CHECK(discovery::parse_minor_version("3.7.1") == MinorVersion{3, 7});
  CHECK(discovery::parse_minor_version("3.10.0-rc.1+git") == MinorVersion{3, 10});
  for (const char* bad : {"", "3", "3.7", "3.7.", "a.b.c", "3.7.1.2", "not_decided", "-3.7.1", "3..1", "99999999.1.1"}) {
    CAPTURE(bad);
    CHECK(!discovery::parse_minor_version(bad));
  }
}

TEST_CASE("bootstrap: the cluster versions that a member joins") {
  struct Answers {
    std::string version, downgrade;  // "": no answer
  };
  struct Row {
    std::string rule;
    Answers first, second;  // in the order in which they are asked
    bool joins;
  };
  const Row rows[] = {
      {"both ends of the range", {"3.0.0", "false"}, {"3.7.99", "false"}, true},
      {"one is too old", {"2.9.0", "false"}, {"3.7.0", "false"}, false},
      {"one is too new", {"3.7.0", "false"}, {"3.8.0", "false"}, false},
      {"one is silent", {"", ""}, {"3.6.0", ""}, true},
      {"one is undecided", {"3.6.0", "false"}, {"not_decided", "false"}, true},
      {"both are silent", {"", ""}, {"", ""}, false},
      {"a downgrade to our version", {"3.8.0", "true"}, {"3.8.0", "true"}, true},
      {"a downgrade from our version", {"3.7.0", "true"}, {"3.7.0", "true"}, false},
      {"a downgrade above our version", {"3.9.0", "true"}, {"3.9.0", "true"}, false},
      {"the first answer about a downgrade counts", {"3.8.0", "false"}, {"3.8.0", "true"}, false},
      {"an error page is no answer", {"3.8.0", "not found"}, {"3.8.0", "true"}, true},
  };
  const Config config = config_of("a=http://127.0.0.1:1,b=http://127.0.0.1:2,c=http://127.0.0.1:3", true);
  for (const Row& row : rows) {
    CAPTURE(row.rule);
    std::string first_url;
    const auto ask = [&](const net::Url& url, const std::string& path, base::Duration) -> Result<peer::Answer> {
      CHECK(url.port() != "1");
      if (path == "/members") {
        return answer(R"([{"id":1,"peerURLs":["http://127.0.0.1:1"]}, {"id":2,"peerURLs":["http://127.0.0.1:2"]},
                          {"id":3,"peerURLs":["http://127.0.0.1:3"]}])");
      }
      if (first_url.empty()) first_url = url.text;
      const Answers& says = url.text == first_url ? row.first : row.second;
      const std::string& text = path == "/version" ? says.version : says.downgrade;
      if (text.empty()) return Status(Code::kUnavailable, "connect: connection refused");
      return answer(path == "/version" ? R"({"etcdcluster":")" + text + "\"}" : text);
    };
    CHECK(discovery::bootstrap(config, ask).status().text() == (row.joins ? "" : "incompatible with current running cluster"));
  }
}
