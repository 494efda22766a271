// Floods of requests beside a polite client, on three members. No client starves, the queues stay bounded, and the store ends
// with every acknowledged write and without any refused one.
#include <map>
#include <set>

#include "member/admission/admission.h"
#include "member/errors.h"
#include "sim/harness/three.h"
#include "unit/sized.h"

namespace {

// A client that keeps a number of requests in flight on one member.
struct LoadClient {
  enum class Kind { kPut, kLargePut, kList };

  void begin(size_t in_flight) {
    for (size_t i = 0; i < in_flight; ++i) send(i % connections);
  }
  void send(size_t connection) {
    const std::string key = prefix + std::to_string(sent++);
    ++outstanding;
    etcdserverpb::PutRequest put;
    put.set_key(key);
    put.set_value(key + std::string(kind == Kind::kLargePut ? 40'000 : 0, '.'));  // The oracle needs unique values.
    etcdserverpb::RangeRequest list;
    list.set_key(prefix);
    list.set_range_end(prefix + "~");
    list.set_limit(3);
    const auto call = [=, this](member::Node&, const sim::Reply& to_client) {
      const size_t before = neighbour == nullptr ? 0 : neighbour->finished;
      const sim::Reply reply = [this, before, to_client](base::Status status, int64_t revision, std::string response) {
        ++finished;
        if (neighbour != nullptr) overtaken_by = neighbour->finished - before;
        to_client(std::move(status), revision, std::move(response));
      };
      rpc::LocalCaller caller;
      caller.peer = "10.0.0.1:" + std::to_string(first_port + connection);
      caller.tls_common_name = name;
      if (kind == Kind::kList) return machine->serve("/etcdserverpb.KV/Range", list.SerializeAsString(), caller, reply);
      machine->serve("/etcdserverpb.KV/Put", put.SerializeAsString(), caller, reply);
    };
    cluster->call(*machine, call, 6 * sim::kPatience, [=, this](const sim::Answer& answer) {
      --outstanding;
      outcomes[key] = answer.kind;
      if (answer.kind == sim::Answer::kOk) ++served;
      if (answer.kind != sim::Answer::kOk) errors.insert(answer.error);
      if (repeats) send(connection);
    });
  }

  sim::Cluster* cluster = nullptr;
  sim::Machine* machine = nullptr;
  Kind kind = Kind::kPut;
  std::string prefix, name;
  size_t first_port = 0, connections = 1;
  bool repeats = true;
  const LoadClient* neighbour = nullptr;
  size_t finished = 0;      // as the member counts them, without the network's delay
  size_t overtaken_by = 0;  // the neighbour's requests that finished while the member had our last one
  size_t sent = 0, outstanding = 0, served = 0;
  std::map<std::string, sim::Answer::Kind> outcomes;
  std::set<std::string> errors;
};

void check_store_against(const LoadClient& client, member::Node& node) {
  if (client.kind == LoadClient::Kind::kList) return;
  size_t wrong = 0;
  for (const auto& [key, outcome] : client.outcomes) {
    const bool stored = node.components().store.index().find(key) != nullptr;
    if (outcome != sim::Answer::kUnknown && stored != (outcome == sim::Answer::kOk)) ++wrong;
  }
  CHECK(wrong == 0);
}

void run_flood(uint64_t seed) {
  using Kind = LoadClient::Kind;
  base::Rng rng(seed);
  LoadClient flood, polite;
  sim::Three group(seed);
  sim::World& world = group.cluster.world();
  flood.cluster = polite.cluster = &group.cluster;
  flood.kind = static_cast<Kind>(seed % 3);
  polite.kind = flood.kind == Kind::kList ? Kind::kList : Kind::kPut;
  // Simulated members need no CPU time, so if small puts waited for anything, PipelineEstimate would rightly admit them all.
  if (flood.kind == Kind::kPut) {
    group.cluster.network().set_fixed_delay(std::chrono::microseconds(50));
    for (const auto& machine : group.cluster.machines()) {
      machine->disk_worker().set_cost([] { return std::chrono::microseconds(100); });
    }
  }
  flood.prefix = "/flood/";
  polite.prefix = "/polite/";
  flood.name = polite.name = rng.below(2) == 0 ? "" : "apiserver";
  flood.machine = &group.cluster.machine(rng.below(3));
  // Reads on different members share nothing.
  polite.machine = rng.below(2) == 0 || flood.kind == Kind::kList ? flood.machine : &group.cluster.machine(rng.below(3));
  const member::Lane lane = flood.kind == Kind::kList ? member::Lane::kScan : member::Lane::kWrite;
  const member::LaneLimits& limits = member::kLaneLimits[static_cast<size_t>(lane)];
  const size_t batch = flood.kind == Kind::kLargePut ? limits.batch_bytes / 40'000 + 1 : limits.batch_requests;
  const size_t in_flight = 12 * batch;
  flood.first_port = 1;
  flood.connections = rng.below(2) == 0 ? 1 : in_flight;
  polite.repeats = false;
  polite.neighbour = &flood;

  const member::Admission& admission = flood.machine->node().components().admission;
  size_t queued_max = 0, running_max = 0;
  const auto run_until = [&](const std::function<bool()>& condition) {
    REQUIRE(world.run_while_not(6 * sim::kPatience, [&] {
      queued_max = std::max(queued_max, admission.queued(lane));
      running_max = std::max(running_max, admission.running(lane));
      return condition();
    }));
  };
  flood.begin(in_flight);
  run_until([&] { return flood.served > 0; });

  // Without the queue, a polite request would wait for all that the flood has in flight.
  for (size_t round = 1; round <= 3; ++round) {
    polite.begin(1);
    run_until([&] { return polite.outstanding == 0; });
    CHECK(polite.served == round);
    CHECK(polite.overtaken_by <= in_flight / 2);
  }
  CHECK(flood.errors.empty());
  CHECK(queued_max > in_flight / 2);
  CHECK(running_max <= in_flight / 2);

  // The leader changes while the queue is full. Every request gets a response, and the only error is a timeout.
  flood.repeats = false;
  sim::Machine& old_leader = *group.cluster.leader();
  group.cut_off(old_leader);
  run_until([&] { return group.cluster.leader() != nullptr && group.cluster.leader() != &old_leader; });
  group.cluster.network().heal();
  run_until([&] { return flood.outstanding == 0; });
  group.settle();
  CHECK(queued_max <= in_flight + 1);
  CHECK(running_max <= limits.running_requests);
  CHECK(admission.queued(lane) + admission.running(lane) == 0);
  for (const std::string& error : flood.errors) CHECK(error.find("etcdserver: request timed out") != std::string::npos);
  for (const auto& machine : group.cluster.machines()) {
    check_store_against(flood, machine->node());
    check_store_against(polite, machine->node());
  }
  CHECK(group.cluster.failure() == "");
}

}  // namespace

TEST_CASE("fairness: no client starves and queues stay bounded, under a flood and across a leader change") {
  for (uint64_t seed = 1; seed <= sized(1, 5); ++seed) {
    CAPTURE(seed);
    run_flood(seed);
  }
}
