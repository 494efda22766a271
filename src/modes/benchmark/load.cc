#include "modes/benchmark/load.h"

#include <absl/strings/str_replace.h>
#include <absl/time/time.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <format>
#include <fstream>
#include <ostream>

#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "cli/invocation.h"
#include "cli/password.h"
#include "cli/progress_line.h"
#include "cli/text.h"
#include "net/run_until.h"
#include "net/spawn.h"
#include "net/timer_wait.h"
#include "net/url.h"
#include "rpc.pb.h"
#include "rpc/client/channel.h"

namespace cli::benchmark {
namespace {

constexpr size_t kConnsMax = 100'000;
constexpr size_t kClientsMax = 10'000'000;
constexpr base::Duration kSyncTimeout = std::chrono::seconds(5);

bool has_go_name() { return !is_mode_typed(); }

std::string etcdctl_variable(const std::string& name) {
  const char* const value = std::getenv(("ETCDCTL_" + name).c_str());
  return value == nullptr ? "" : value;
}

std::string comparable_address(std::string_view endpoint) {
  return absl::StrReplaceAll(std::string(net::split_scheme(base::trimmed(endpoint)).rest), {{"localhost:", "127.0.0.1:"}});
}

}  // namespace

ReportOptions GlobalFlags::report_options() const { return {precise, sample, !precise && prints_for_reading(STDOUT_FILENO)}; }

void add_global_flags(FlagSet& flags, GlobalFlags& values) {
  flags.add("endpoints", &values.endpoints, "comma-separated endpoints");
  flags.add("conns", &values.conns, "number of connections");
  flags.add("clients", &values.clients, "number of clients, each with one request in flight");
  flags.add("target-leader", &values.target_leader, "use only the leader's endpoint");
  flags.add("precise", &values.precise, "print all digits");
  flags.add("sample", &values.sample, "also print a line for each second");
  flags.add("cert", &values.tls.certificate, "file of the client's TLS certificate");
  flags.add("key", &values.tls.key, "file of the client's TLS key");
  flags.add("cacert", &values.tls.trusted_ca, "file of the CA certificates that the servers' certificates are checked against");
  flags.add("insecure-skip-tls-verify", &values.tls.insecure_skip_verify, "do not check the server's certificate");
  flags.add("user", &values.user, "name[:password] to authenticate with (asks for the password if it is missing)");
  flags.add("dial-timeout", &values.dial_timeout, "connection timeout");
  flags.add("auto-sync-interval", &values.auto_sync_interval, "interval between refreshes of the endpoint list");
  flags.add("report-perfdash", &values.report_perfdash, "also write the result as a file for perfdash");
}

const GlobalFlags& global_flags(const Command& command) { return *static_cast<GlobalFlags*>(command.root().state.get()); }

Load::Load(const Invocation& invocation, LoadFlags flags)
    : terminal_(invocation.terminal),
      flags_(global_flags(invocation.command)),
      has_endpoints_flag_(find_flag(invocation.command.visible_flags(), "endpoints")->changed),
      total_(static_cast<uint64_t>(std::max<int64_t>(flags.total, 0))),
      shows_progress_(flags.shows_progress),
      call_options_(std::make_unique<rpc::CallOptions>()) {
  if (flags.rate > 0) slot_ = std::chrono::nanoseconds(1'000'000'000) / flags.rate;
}

Load::~Load() = default;

Exit Load::connect() {
  if (flags_.conns == 0 || flags_.conns > kConnsMax) {
    return fail(kExitError, std::format("expected --conns from 1 to {}", kConnsMax));
  }
  if (flags_.clients == 0 || flags_.clients > kClientsMax) {
    return fail(kExitError, std::format("expected --clients from 1 to {}", kClientsMax));
  }
  if (flags_.endpoints.empty()) return fail(kExitError, "dial error: etcdclient: no available endpoints");
  if (Exit exit = read_environment(); exit.code != kExitOk) return exit;
  client::ClientConfig& config = config_;
  for (const std::string& endpoint : flags_.endpoints) config.endpoints.emplace_back(base::trimmed(endpoint));
  config.dial_timeout = flags_.dial_timeout;
  config.tls = flags_.tls;
  config.tls.insecure_skip_verify &= !(flags_.tls.certificate.empty() && flags_.tls.trusted_ca.empty());
  config.quiet = true;
  dial_advice_.observe(config, ::isatty(STDERR_FILENO) == 1 ? "\r\x1b[K" : "");  // The label erases the progress line.
  if (!flags_.user.empty()) {
    const size_t colon = flags_.user.find(':');
    config.user = flags_.user.substr(0, colon);
    config.password = colon == std::string::npos ? ask_password(terminal_) : flags_.user.substr(colon + 1);
  }
  if (flags_.target_leader) {
    if (const base::Status chosen = choose_leader(); !chosen.ok()) return fail(kExitError, std::string(chosen.text()));
  }
  for (uint64_t i = 0; i < flags_.conns; ++i) {
    base::Result<std::unique_ptr<client::Client>> client = client::Client::open(loop_, clock_, config);
    if (!client.ok()) {
      const bool bad_files = client.status().code() == base::Code::kInvalidArgument;
      return fail(kExitError, (bad_files ? "bad tls config: " : "dial error: ") + std::string(client.status().text()));
    }
    clients_.push_back(std::move(*client));
  }
  set_token();
  return Exit();
}

// The variables of etcdctl never choose where the load goes, since they often name a production cluster. They only supply the
// certificates for the TLS endpoints that they list.
Exit Load::read_environment() {
  const std::string listed = etcdctl_variable("ENDPOINTS");
  if (listed.empty()) return Exit();
  const std::vector<std::string> cluster = base::split(listed, ',');
  client::TlsFiles& tls = flags_.tls;
  if (!tls.trusted_ca.empty() || !tls.certificate.empty()) return Exit();
  const auto is_listed = [&](const std::string& endpoint) {
    return std::ranges::any_of(cluster, [&](const std::string& url) {
      return net::split_scheme(base::trimmed(url)).is_tls() && comparable_address(url) == comparable_address(endpoint);
    });
  };
  if (std::ranges::all_of(flags_.endpoints, is_listed)) {
    if (works_without_certificates(/*waits=*/false)) return Exit();
    tls.trusted_ca = etcdctl_variable("CACERT");
    tls.certificate = etcdctl_variable("CERT");
    tls.key = etcdctl_variable("KEY");
    return Exit();
  }
  if (has_endpoints_flag_ || etcdctl_variable("CACERT").empty() || works_without_certificates(/*waits=*/true)) return Exit();
  return fail(kExitError, std::format("no answer from {}; to send the load to {}, add --endpoints=\"$ETCDCTL_ENDPOINTS\"",
                                      flags_.endpoints[0], listed));
}

// `waits`: a failed connection is retried for a few seconds.
bool Load::works_without_certificates(bool waits) {
  client::ClientConfig config;
  config.endpoints = flags_.endpoints;
  const base::Result<std::unique_ptr<client::Client>> client = client::Client::open(loop_, clock_, config);
  if (!client.ok()) return false;
  rpc::CallOptions options;
  options.wait_for_ready = waits;
  options.deadline = clock_.now() + kSyncTimeout;
  std::optional<base::Code> code;
  (*client)->channel().unary("/etcdserverpb.Maintenance/Status", "", options,
                             [&code](const base::Result<std::string>& answer) { code = answer.status().code(); });
  net::run_until(loop_, [&code] { return code.has_value(); });
  return code != base::Code::kDeadlineExceeded && code != base::Code::kUnavailable;
}

base::Status Load::choose_leader() {
  std::string why;
  for (const std::string& endpoint : config_.endpoints) {
    client::ClientConfig config = config_;
    config.endpoints = {endpoint};
    const base::Result<std::unique_ptr<client::Client>> client = client::Client::open(loop_, clock_, config);
    if (!client.ok()) return client.status();
    etcdserverpb::StatusResponse status;
    const base::Status asked = (*client)->call("/etcdserverpb.Maintenance/Status", etcdserverpb::StatusRequest(),
                                               client::Retry::kRead, clock_.now() + kSyncTimeout, status);
    if (!asked.ok()) why = ": " + std::string(asked.text());
    if (!asked.ok() || status.leader() != status.header().member_id()) continue;
    config_.endpoints = config.endpoints;
    return {};
  }
  return base::Status(base::Code::kUnavailable, "failed to find a leader endpoint" + why);
}

void Load::set_token() {
  *call_options_ = rpc::CallOptions();
  call_options_->wait_for_ready = true;
  if (const std::string& token = first_client().token(); !token.empty()) call_options_->metadata.add("token", token);
  token_renewed_at_ = clock_.now();
}

rpc::CallOptions Load::read_options() const {
  rpc::CallOptions options = *call_options_;
  options.is_idempotent = true;
  return options;
}

void Load::run(Workload& workload, std::vector<Report*> reports) {
  workload_ = &workload;
  reports_ = std::move(reports);
  began_.resize(flags_.clients);
  const base::Instant run_began = clock_.now();
  next_slot_ = run_began - slot_;
  unix_offset_ns_ = clock_.unix_ns() - run_began.time_since_epoch().count();
  ProgressLine line(terminal_.err, "sending");
  if (shows_progress_) line.count_seconds(loop_);
  if (flags_.auto_sync_interval.count() > 0) sync_endpoints();
  for (uint64_t client = 0; client < flags_.clients && client < total_; ++client) launch(static_cast<uint32_t>(client));
  net::run_until(loop_, [&] {
    if (shows_progress_) line.show(done_, total_);
    return done_ >= total_;
  });
  elapsed_ = clock_.now() - run_began;
  sync_timer_.cancel();
}

void Load::launch(uint32_t client) {
  if (started_ == total_) return;
  ++started_;
  if (slot_.count() > 0) {
    wait_for_slot(client);
  } else {
    send(client);
  }
}

void Load::send(uint32_t client) {
  began_[client] = clock_.now();
  in_send_ = true;
  workload_->start(client, clients_[client % clients_.size()]->channel(), *this);
  in_send_ = false;
}

void Load::finished(uint32_t client, const base::Status& status, size_t report) {
  if (in_send_) {  // answered before it was sent: not from in here, the stack would grow
    asio::post(loop_, [this, client, status, report] { finished(client, status, report); });
    return;
  }
  const base::Instant began = began_[client];
  // A token ends while a long load runs. Refused with a new one too, the request failed.
  if (first_client().wants_new_token(status) && (began < token_renewed_at_ || token_has_worked_)) {
    refused_.push_back(client);
    if (refused_.size() == 1) net::spawn(loop_.get_executor(), "new token", renew_token());
    return;
  }
  if (status.ok()) {
    token_has_worked_ = true;
    reports_[report]->add(began.time_since_epoch().count() + unix_offset_ns_, clock_.now() - began);
  } else {
    reports_[report]->add_error(std::string(client::in_words(status, false).text()));
  }
  ++done_;
  launch(client);
}

asio::awaitable<void> Load::renew_token() {
  const base::Status renewed = co_await first_client().renew_token();
  if (renewed.ok()) set_token();
  token_has_worked_ = false;
  for (const uint32_t client : std::exchange(refused_, {})) {
    if (renewed.ok()) {
      send(client);
    } else {
      finished(client, renewed);
    }
  }
}

// A slot is taken when it is asked for, so that a late timer costs no throughput while several clients wait.
void Load::wait_for_slot(uint32_t client) {
  next_slot_ = std::max(next_slot_ + slot_, clock_.now());
  waiting_.push_back({next_slot_, client});
  if (waiting_.size() == 1) arm_slot_timer();
}

void Load::arm_slot_timer() {
  slot_timer_.expires_at(waiting_.front().when);
  net::on_expiry(slot_timer_, lifetime_, [this] {
    const base::Instant now = clock_.now();
    while (!waiting_.empty() && waiting_.front().when <= now) {
      const uint32_t client = waiting_.front().client;
      waiting_.pop_front();
      send(client);
    }
    if (!waiting_.empty()) arm_slot_timer();
  });
}

// Asks the cluster where its members listen and tells the connections.
void Load::sync_endpoints() {
  sync_timer_.expires_after(flags_.auto_sync_interval);
  net::on_expiry(sync_timer_, lifetime_, [this] {
    if (over()) return;
    etcdserverpb::MemberListRequest request;
    request.set_linearizable(true);
    first_client().unary("/etcdserverpb.Cluster/MemberList", request.SerializeAsString(), client::Retry::kRead,
                         clock_.now() + kSyncTimeout, [this](base::Result<std::string> answer) {
                           if (answer.ok()) take_endpoints(*answer);
                           if (!over()) sync_endpoints();
                         });
  });
}

void Load::take_endpoints(const std::string& answer) {
  etcdserverpb::MemberListResponse response;
  if (!response.ParseFromString(answer)) return;
  std::vector<std::string> endpoints;
  for (const etcdserverpb::Member& member : response.members()) {
    if (member.name().empty() || member.islearner()) continue;
    endpoints.insert(endpoints.end(), member.clienturls().begin(), member.clienturls().end());
  }
  if (endpoints.empty()) return;
  for (const auto& client : clients_) client->channel().set_endpoints(endpoints);
}

void print_report(const Invocation& invocation, const Load& load, Report& report, const std::string& operation, bool newline) {
  print_report(invocation, load, report, operation, load.elapsed(), "");
  if (newline) invocation.terminal.out << "\n" << std::flush;
}

void print_report(const Invocation& invocation, const Load& load, Report& report, const std::string& operation,
                  base::Duration elapsed, const char* title) {
  std::ostream& out = invocation.terminal.out;
  const std::string text = report.text(elapsed);
  if (load.flags().report_perfdash) {
    const char* folder = std::getenv("ARTIFACTS");
    const std::string stamp =
        absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::FromUnixNanos(load.clock().unix_ns()), absl::UTCTimeZone());
    const std::filesystem::path path = std::filesystem::path(folder != nullptr && *folder != '\0' ? folder : "_artifacts") /
                                       ("EtcdAPI_benchmark_" + operation + "_" + stamp + ".json");
    std::error_code error;
    std::filesystem::create_directories(path.parent_path(), error);
    std::ofstream file(path, std::ios::binary);
    file << report.perfdash(operation);
    file.close();
    if (file) {
      out << "Successfully created a JSON perf report at " << path.string() << "\n";
    } else {
      out << "Error writing to file: " << path.string() << "\n";
    }
  }
  out << title << text << std::flush;
}

Exit exit_for(std::initializer_list<const Report*> reports, bool is_go_command) {
  Exit exit;
  if (is_go_command && has_go_name()) return exit;
  for (const Report* report : reports) {
    if (report->count() > 0) return Exit();
    if (!report->errors().empty()) exit = fail(kExitError, "all requests failed: " + report->errors().begin()->first);
  }
  return exit;
}

}  // namespace cli::benchmark
