#include "member/observe/client_table.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "rpc/memory_budget.h"
#include "rpc/unnamed_certificate.h"

namespace member {

ClientTable::Client* ClientTable::client_of(const rpc::CallContext& context) {
  if (context.connection == nullptr) return nullptr;
  const auto [entry, is_new] = clients_.try_emplace(context.connection);
  Client& client = entry->second;
  if (is_new) {
    client.account = context.connection->weak_from_this();
    client.address = context.peer;
    if (context.tls_common_name != rpc::kUnnamedCertificate) client.user = context.tls_common_name;
    client.opened = clock_.now();
  }
  return &client;
}

void ClientTable::count(const rpc::CallContext& context, std::string_view user) {
  Client* const client = client_of(context);
  if (client == nullptr) return;
  ++client->calls;
  if (!user.empty() && user != client->user) client->user = user;
}

std::string ClientTable::user_of(const rpc::CallContext& context) const {
  const auto found = clients_.find(context.connection);
  return found == clients_.end() ? std::string() : found->second.user;
}

std::shared_ptr<const lease::Holder> ClientTable::holder_of(const rpc::CallContext& context, const std::string& user) {
  Client* const client = client_of(context);
  if (client == nullptr) return nullptr;
  std::shared_ptr<const lease::Holder>& holder = client->holders[user];
  if (holder == nullptr) holder = std::make_shared<const lease::Holder>(client->address, user.empty() ? client->user : user);
  return holder;
}

void ClientTable::end_window() {
  const base::Instant now = clock_.now();
  const double seconds = std::chrono::duration<double>(now - std::exchange(window_began_, now)).count();
  absl::erase_if(clients_, [](const auto& entry) { return entry.second.account.expired(); });
  for (auto& [account, client] : clients_) {
    client.calls_per_second = static_cast<double>(std::exchange(client.calls, 0)) / std::max(seconds, 1.0);
  }
}

std::vector<clientspb::Client> ClientTable::list(const WatchLoads& loads) const {
  const base::Instant now = clock_.now();
  std::vector<clientspb::Client> all;
  all.reserve(clients_.size());
  for (const auto& [key, client] : clients_) {
    const std::shared_ptr<const rpc::MemoryAccount> account = client.account.lock();
    if (account == nullptr) continue;
    const auto found = loads.find(key);
    const WatchLoad load = found == loads.end() ? WatchLoad() : found->second;
    clientspb::Client& out = all.emplace_back();
    out.set_address(client.address);
    out.set_user(client.user);
    out.set_age_ms(std::chrono::duration_cast<std::chrono::milliseconds>(now - client.opened).count());
    out.set_watches(load.watches);
    for (const auto& [user, holder] : client.holders)
      out.set_leases(out.leases() + static_cast<uint64_t>(holder.use_count() - 1));
    out.set_calls_per_minute(static_cast<uint64_t>(60 * client.calls_per_second));
    // An event may be in both figures.
    out.set_queued_bytes(std::max<uint64_t>(load.queued_bytes, account->bytes(rpc::Use::kUnsent) + account->unread_bytes()));
    out.set_weight(1000 * (out.watches() + out.leases()) + 1000 * out.calls_per_minute() / 60 + out.queued_bytes());
  }
  return all;
}

}  // namespace member
