#include <algorithm>
#include <format>
#include <ostream>

#include "base/json/writer.h"
#include "base/text/size_text.h"
#include "clients.pb.h"
#include "modes/ctl/health/each_member.h"
#include "modes/ctl/own_commands.h"
#include "modes/ctl/print/columns.h"
#include "modes/ctl/print/readable.h"

namespace ctl {
namespace {

constexpr const char* kClientsDetails =
    R"(Lists the client connections of all members, the heaviest first: the watches that each holds, the leases that it granted
or renewed last, its calls per second, and the bytes that wait for it to read them. The order is by their sum, in which a
kilobyte counts as one. It needs the root role. A member that does not answer is named, and the exit code is then 1.)";

struct ClientsOptions {
  uint64_t limit = 0;
};

double calls_per_second(const clientspb::Client& client) { return static_cast<double>(client.calls_per_minute()) / 60; }

struct MemberClient {
  std::string member;
  clientspb::Client client;
};

std::string clients_json(const std::vector<MemberClient>& all, size_t count) {
  base::JsonWriter json(base::kTerminalJson);
  json.begin_object().key("clients").begin_array();
  for (const auto& [member, client] : all) {
    json.begin_object()
        .bytes_field("member", member)
        .bytes_field("address", client.address())
        .bytes_field("user", client.user());
    json.field("age_seconds", client.age_ms() / 1000).field("watches", client.watches()).field("leases", client.leases());
    json.key("calls_per_second").raw(std::format("{:.1f}", calls_per_second(client)));
    json.field("queued_bytes", client.queued_bytes()).end_object();
  }
  return json.end_array().field("count", uint64_t{count}).end_object().take() + "\n";
}

std::string clients_text(const std::vector<MemberClient>& all, size_t count) {
  constexpr size_t kNumberColumns = 5;
  std::vector<cli::Row> rows = {{"WATCHES", "LEASES", "CALLS/S", "QUEUED", "AGE", "MEMBER", "ADDRESS", "USER"}};
  for (const auto& [member, client] : all) {
    rows.push_back({std::to_string(client.watches()), std::to_string(client.leases()),
                    std::format("{:.1f}", calls_per_second(client)), base::size_text(client.queued_bytes()),
                    short_time(client.age_ms()), escape_name(member), escape_name(client.address()),
                    client.user().empty() ? "-" : escape_name(client.user())});
  }
  return columns_text(rows, kNumberColumns) + (count > all.size() ? std::format("and {} more\n", count - all.size()) : "");
}

Exit run_clients(const Invocation& invocation, const ClientsOptions& options) {
  if (!invocation.arguments.empty()) return cli::fail(cli::kExitBadArguments, "clients takes no arguments");
  Setup setup;
  if (Exit exit = prepare(invocation, setup, {Format::kSimple, Format::kJson}); exit.code != cli::kExitOk) return exit;
  std::vector<MemberClient> all;
  const std::vector<MemberFailure> failures =
      ask_each_member(setup, [&all](const std::string& name, EndpointConnection& member) {
        clientspb::ClientsResponse response;
        base::Status status =
            member.call("/browsepb.Browse/Clients", clientspb::ClientsRequest(), client::Retry::kRead, response);
        for (clientspb::Client& client : *response.mutable_clients()) all.push_back({name, std::move(client)});
        return status;
      });
  const size_t count = all.size();
  std::ranges::sort(all, std::greater<>(),
                    [](const MemberClient& one) { return std::pair(one.client.weight(), one.client.age_ms()); });
  if (options.limit > 0 && options.limit < count) all.resize(options.limit);
  const bool is_json = setup.printer->format() == Format::kJson;
  if (count > 0) invocation.terminal.out << (is_json ? clients_json(all, count) : clients_text(all, count));
  std::string error;
  for (const MemberFailure& failure : failures) {
    error += (error.empty() ? "" : "; ") + escape_name(failure.name) + ": " + escape_name(failure.error.text());
  }
  return error.empty() ? Exit() : cli::fail(cli::kExitError, error);
}

}  // namespace

std::unique_ptr<Command> make_clients_command() {
  auto command = std::make_unique<Command>("clients [options]", "Lists the client connections, the heaviest first");
  ClientsOptions& options = command->run_with(run_clients);
  command->flags().add("limit", &options.limit, "connections shown (0: all)");
  command->details = kClientsDetails;
  return command;
}

}  // namespace ctl
