#include <algorithm>
#include <ostream>
#include <set>

#include "base/rng.h"
#include "base/text/quote.h"
#include "modes/benchmark/commands.h"
#include "modes/benchmark/key_maker.h"
#include "modes/benchmark/load.h"
#include "modes/benchmark/lockers.h"
#include "modes/benchmark/stm.h"
#include "net/run_until.h"
#include "net/spawn.h"
#include "rpc.pb.h"
#include "rpc/client/channel.h"

namespace cli::benchmark {
namespace {

constexpr int64_t kKeyBytes = 16;
constexpr int64_t kValueBytesMax = 1 << 30;
constexpr int64_t kPercent = 100;

struct StmOptions {
  LoadFlags load;
  std::string isolation = "r", locker = "stm";
  int64_t keys = 1, keys_per_txn = 1, write_percent = 50, value_size = 8;
};

// Transactions that read some keys and write a part of them, each again and again until it goes through.
class Transactions final : public Workload {
 public:
  Transactions(const StmOptions& options, Isolation isolation, Load& load, uint64_t seed)
      : options_(options), isolation_(isolation), keys_(KeyFlags{kKeyBytes, options.value_size, options.keys}, seed) {
    const uint64_t total = static_cast<uint64_t>(std::max<int64_t>(options.load.total, 0));
    for (uint64_t i = 0; i < load.flags().clients && i < total; ++i) {
      lockers_.push_back(make_locker(options.locker, load, load.channel(i)));
    }
  }

  // Makes what the lockers need.
  base::Status open(Load& load) {
    size_t open = 0;
    base::Status status;
    for (auto& locker : lockers_) net::spawn(load.loop().get_executor(), "locker", open_one(*locker, open, status));
    net::run_until(load.loop(), [&] { return open >= lockers_.size(); });
    return status;
  }

  void start(uint32_t client, rpc::Channel& channel, Load& load) override {
    net::spawn(load.loop().get_executor(), "stm", run(client, channel, load));
  }

 private:
  static asio::awaitable<void> open_one(Locker& locker, size_t& open, base::Status& status) {
    const base::Status opened = co_await locker.open();
    if (!opened.ok()) status = opened;
    ++open;
  }

  asio::awaitable<void> run(uint32_t client, rpc::Channel& channel, Load& load) {
    Locker& locker = *lockers_[client];
    base::Status status = co_await locker.lock();
    if (status.ok()) {
      status = co_await transact(channel, load);
      const base::Status unlocked = co_await locker.unlock();
      if (status.ok()) status = unlocked;
    }
    load.finished(client, status);
  }

  asio::awaitable<base::Status> transact(rpc::Channel& channel, Load& load) {
    std::set<std::string> keys;
    while (keys.size() < static_cast<size_t>(options_.keys_per_txn)) keys.insert(keys_.key(keys_.any()));
    const size_t writes_max = keys.size() * static_cast<size_t>(options_.write_percent) / kPercent;
    OptimisticTxn txn(isolation_, std::vector<std::string>(keys.begin(), keys.end()), writes_max, keys_.value());
    for (;;) {
      etcdserverpb::TxnResponse response;
      std::string request = txn.next_request().SerializeAsString();
      const base::Status status = co_await call(channel, load, std::move(request), &response);
      if (!status.ok() || txn.advance(response)) co_return status;
    }
  }

  static asio::awaitable<base::Status> call(rpc::Channel& channel, Load& load, std::string request,
                                            etcdserverpb::TxnResponse* response) {
    rpc::CallOptions options = load.call_options();
    const base::Result<std::string> answer =
        co_await channel.unary("/etcdserverpb.KV/Txn", std::move(request), std::move(options));
    if (!answer.ok()) co_return answer.status();
    if (response->ParseFromString(*answer)) co_return base::Status();
    co_return base::Status(base::Code::kInternal, "grpc: failed to unmarshal the received message");
  }

  const StmOptions& options_;
  const Isolation isolation_;
  KeyMaker keys_;
  std::vector<std::unique_ptr<Locker>> lockers_;  // by client
};

Exit check_stm_options(const StmOptions& options) {
  const auto wrong = [](const char* what, const std::string& range, int64_t got) {
    return fail(kExitError, "expected " + std::string(what) + range + ", got (" + std::to_string(got) + ")");
  };
  if (options.keys <= 0) return wrong("positive --keys", "", options.keys);
  if (options.write_percent < 0 || options.write_percent > kPercent) {
    return wrong("[0, 100] --txn-wr-percent", "", options.write_percent);
  }
  if (options.keys_per_txn < 0 || options.keys_per_txn > options.keys) {
    return wrong("--keys-per-txn between 0 and ", std::to_string(options.keys), options.keys_per_txn);
  }
  if (options.value_size < 0 || options.value_size > kValueBytesMax) return wrong("--val-size", "", options.value_size);
  return Exit();
}

Exit run_stm(const Invocation& invocation, const StmOptions& options) {
  if (Exit exit = check_stm_options(options); exit.code != kExitOk) return exit;
  Isolation isolation{};
  if (options.isolation == "c") {
    isolation = Isolation::kReadCommitted;
  } else if (options.isolation == "r") {
    isolation = Isolation::kRepeatableReads;
  } else if (options.isolation == "s") {
    isolation = Isolation::kSerializable;
  } else if (options.isolation == "ss") {
    isolation = Isolation::kSerializableSnapshot;
  } else {
    invocation.terminal.err << usage_text(invocation.command);
    return Exit{kExitError, ""};
  }
  if (options.locker != "stm" && options.locker != "lock-client" && options.locker != "lock-rpc") {
    return fail(kExitError, "unexpected stm locker " + base::flags::quote(options.locker));
  }
  Load load(invocation, options.load);
  if (Exit exit = load.connect(); exit.code != kExitOk) return exit;
  Report report(load.report_options(), static_cast<size_t>(std::max<int64_t>(options.load.total, 0)));
  Transactions transactions(options, isolation, load, static_cast<uint64_t>(load.clock().unix_ns()));
  if (const base::Status opened = transactions.open(load); !opened.ok()) {
    return fail(kExitError, std::string(client::in_words(opened, false).text()));
  }
  load.run(transactions, {&report});
  print_report(invocation, load, report, "stm", false);
  return exit_for({&report});
}

}  // namespace

std::unique_ptr<Command> make_stm_command() {
  auto command = std::make_unique<Command>("stm", "Runs optimistic transactions, retrying on conflict");
  StmOptions& options = command->run_with(run_stm);
  FlagSet& flags = command->flags();
  flags.add("isolation", &options.isolation,
            "c: read committed, r: repeatable reads, s: serializable, ss: serializable snapshot");
  flags.add("keys", &options.keys, "number of different keys");
  flags.add("total", &options.load.total, "number of transactions");
  flags.add("keys-per-txn", &options.keys_per_txn, "keys that a transaction reads");
  flags.add("txn-wr-percent", &options.write_percent, "percentage of those keys that it writes");
  flags.add("stm-locker", &options.locker, "lock around each transaction: stm (none), lock-client, lock-rpc");
  flags.add("val-size", &options.value_size, "bytes of a value");
  flags.add("rate", &options.load.rate, "maximum transactions per second (0: no limit)");
  return command;
}

}  // namespace cli::benchmark
