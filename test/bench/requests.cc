// The load of the benchmarks' rows: closed-loop requests on 100,000 keys in random order, with values that do not compress, and
// with a compaction every 5 s during writes. h2load repeats one request, and `benchmark` one value and one key to read.
//
//   bench_requests KIND ENDPOINT[,...] CONNECTIONS STREAMS SECONDS VALUE_BYTES [USER CA CERTIFICATE KEY]
//
// KIND is put, txn, get, serializable-get, or fill, which writes each key once and ignores SECONDS. A user's password is its
// name. It prints the number of requests, their seconds, the median and p99 in ms, and the number of compactions.
// The first failed request ends it with exit code 1.
#include <absl/strings/numbers.h>

#include <algorithm>
#include <array>
#include <asio.hpp>
#include <cstdio>
#include <cstdlib>
#include <format>
#include <memory>
#include <numeric>
#include <print>
#include <string>
#include <vector>

#include "base/rng.h"
#include "base/text/split.h"
#include "client/client.h"
#include "modes/benchmark/report.h"
#include "net/run_until.h"
#include "rpc.pb.h"
#include "rpc/client/channel.h"

namespace {

constexpr uint64_t kKeys = 100'000;
constexpr uint64_t kFillPuts = 100;          // in one transaction
constexpr size_t kRandomBytes = 16'000'000;  // Values are cut from these. No compressor of a store looks that far back.
constexpr base::Duration kCompactEvery = std::chrono::seconds(5);

enum class Kind { kFill, kPut, kTxn, kGet, kSerializableGet };

struct Options {
  Kind kind = Kind::kFill;
  std::vector<std::string> endpoints;
  uint64_t connections = 0, streams = 0, value_bytes = 0;
  double seconds = 0;
  std::string user;
  client::TlsFiles tls;
};

[[noreturn]] void fail(std::string_view why) {
  std::println(stderr, "bench_requests: {}", why);
  std::exit(1);
}

class Load {
 public:
  explicit Load(Options options) : options_(std::move(options)) {
    for (char& byte : random_bytes_) byte = static_cast<char>(random_.next());
    std::ranges::iota(unfilled_, uint64_t{0});
    for (size_t i = 1; i < kKeys; ++i) std::swap(unfilled_[i], unfilled_[random_.below(i + 1)]);
    for (size_t i = 0; i < options_.connections; ++i) clients_.push_back(connect(i, options_.user));
    compactor_ = connect(0, options_.user.empty() ? "" : "root");
    if (const std::string& token = clients_[0]->token(); !token.empty()) call_options_.metadata.add("token", token);
  }

  void run() {
    const base::Instant began = clock_.now();
    end_ = began + std::chrono::duration_cast<base::Duration>(std::chrono::duration<double>(options_.seconds));
    compact_at_ = began + kCompactEvery;
    for (const auto& client : clients_) {
      for (uint64_t stream = 0; stream < options_.streams; ++stream) send(client->channel());
    }
    net::run_until(loop_, [this] { return in_flight_ == 0; });
    using Milliseconds = std::chrono::duration<double, std::milli>;
    std::println("{} {} {} {} {}", report_.count(), std::chrono::duration<double>(clock_.now() - began).count(),
                 Milliseconds(report_.percentile(50)).count(), Milliseconds(report_.percentile(99)).count(), compactions_);
  }

 private:
  bool reads() const { return options_.kind == Kind::kGet || options_.kind == Kind::kSerializableGet; }

  // The first call makes the connection, so that its handshake is in no latency.
  std::unique_ptr<client::Client> connect(size_t number, const std::string& user) {
    client::ClientConfig config;
    config.endpoints = {options_.endpoints[number % options_.endpoints.size()]};
    config.tls = options_.tls;
    config.user = config.password = user;
    base::Result<std::unique_ptr<client::Client>> opened = client::Client::open(loop_, clock_, config);
    if (!opened.ok()) fail(opened.status().text());
    const base::Result<std::string> status =
        (*opened)->call("/etcdserverpb.Maintenance/Status", "", client::Retry::kRead, clock_.now() + std::chrono::seconds(30));
    if (!status.ok()) fail(status.status().text());
    return std::move(*opened);
  }

  static std::string key(uint64_t number) { return std::format("bench/{:06}", number); }

  void set_put(etcdserverpb::PutRequest& put, const std::string& name) {
    put.set_key(name);
    put.set_value(random_bytes_.data() + random_.below(kRandomBytes - options_.value_bytes), options_.value_bytes);
  }

  // The method and its request.
  std::pair<std::string_view, std::string> next_request() {
    const std::string name = key(random_.below(kKeys));
    if (reads()) {
      etcdserverpb::RangeRequest range;
      range.set_key(name);
      range.set_serializable(options_.kind == Kind::kSerializableGet);
      return {"/etcdserverpb.KV/Range", range.SerializeAsString()};
    }
    if (options_.kind == Kind::kPut) {
      etcdserverpb::PutRequest put;
      set_put(put, name);
      return {"/etcdserverpb.KV/Put", put.SerializeAsString()};
    }
    etcdserverpb::TxnRequest txn;
    if (options_.kind == Kind::kTxn) {  // If the key exists, as each does, put it.
      etcdserverpb::Compare& compare = *txn.add_compare();
      compare.set_key(name);
      compare.set_result(etcdserverpb::Compare::GREATER);
      compare.set_version(0);
      set_put(*txn.add_success()->mutable_request_put(), name);
    } else {
      for (uint64_t i = 0; i < kFillPuts; ++i) {
        set_put(*txn.add_success()->mutable_request_put(), key(unfilled_.back()));
        unfilled_.pop_back();
      }
    }
    return {"/etcdserverpb.KV/Txn", txn.SerializeAsString()};
  }

  void send(rpc::Channel& channel) {
    const base::Instant began = clock_.now();
    if (options_.kind == Kind::kFill ? unfilled_.empty() : began >= end_) return;
    if (began >= compact_at_ && !reads() && options_.kind != Kind::kFill) compact();
    auto [method, request] = next_request();
    ++in_flight_;
    channel.unary(method, std::move(request), call_options_, [this, &channel, began](base::Result<std::string> answer) {
      if (!answer.ok()) fail(answer.status().text());
      if (reads() && answer->size() < options_.value_bytes) fail("a key is missing");
      report_.add(0, clock_.now() - began);
      --in_flight_;
      send(channel);
    });
  }

  // Drops all history. The next one is due 5 s after this one was, but waits for it.
  void compact() {
    const base::Instant next = std::exchange(compact_at_, base::Instant::max()) + kCompactEvery;
    etcdserverpb::RangeRequest range;
    range.set_key(key(0));
    compactor_->unary("/etcdserverpb.KV/Range", range.SerializeAsString(), client::Retry::kRead, std::nullopt,
                      [this, next](base::Result<std::string> answer) {
                        etcdserverpb::RangeResponse response;
                        if (!answer.ok() || !response.ParseFromString(*answer)) fail("no revision to compact to");
                        compact_to(response.header().revision(), next);
                      });
  }

  void compact_to(int64_t revision, base::Instant next) {
    etcdserverpb::CompactionRequest request;
    request.set_revision(revision);
    compactor_->unary("/etcdserverpb.KV/Compact", request.SerializeAsString(), client::Retry::kWrite, std::nullopt,
                      [this, next](const base::Result<std::string>& answer) {
                        if (!answer.ok()) fail(answer.status().text());
                        ++compactions_;
                        compact_at_ = next;
                      });
  }

  const Options options_;
  base::RealClock clock_;
  asio::io_context loop_{1};
  base::Rng random_{static_cast<uint64_t>(options_.kind)};  // Both servers get the same requests.
  std::string random_bytes_ = std::string(kRandomBytes, '\0');
  std::vector<uint64_t> unfilled_ = std::vector<uint64_t>(kKeys);
  std::vector<std::unique_ptr<client::Client>> clients_;  // one for each connection
  std::unique_ptr<client::Client> compactor_;
  rpc::CallOptions call_options_;
  cli::benchmark::Report report_{cli::benchmark::ReportOptions(), kKeys};
  base::Instant end_{}, compact_at_{};
  uint64_t in_flight_ = 0, compactions_ = 0;
};

Options parse(const std::vector<std::string>& words) {
  constexpr std::array<std::string_view, 5> kKinds{"fill", "put", "txn", "get", "serializable-get"};  // in the order of Kind
  Options options;
  if ((words.size() != 6 && words.size() != 10) || !std::ranges::contains(kKinds, words[0]) ||
      !absl::SimpleAtoi(words[2], &options.connections) || !absl::SimpleAtoi(words[3], &options.streams) ||
      !absl::SimpleAtod(words[4], &options.seconds) || !absl::SimpleAtoi(words[5], &options.value_bytes) ||
      options.connections == 0 || options.value_bytes >= kRandomBytes) {
    fail("usage: KIND ENDPOINT[,...] CONNECTIONS STREAMS SECONDS VALUE_BYTES [USER CA CERTIFICATE KEY]");
  }
  options.kind = static_cast<Kind>(std::ranges::find(kKinds, words[0]) - kKinds.begin());
  options.endpoints = base::split(words[1], ',');
  if (words.size() == 10) {
    options.user = words[6];
    options.tls.trusted_ca = words[7];
    options.tls.certificate = words[8];
    options.tls.key = words[9];
  }
  return options;
}

}  // namespace

// NOLINTNEXTLINE(bugprone-exception-escape): only a failure to allocate or to print throws, and should end the program.
int main(int argc, char** argv) { Load(parse({argv + 1, argv + argc})).run(); }
