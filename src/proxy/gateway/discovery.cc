#include "proxy/gateway/discovery.h"

#include <algorithm>

#include "base/log.h"
#include "base/text/quote.h"
#include "net/sys.h"

namespace proxy::gateway {

using base::Code;
using base::Result;
using base::Status;

namespace {

std::vector<std::string> urls_of(const std::vector<client::SrvEndpoint>& found) {
  std::vector<std::string> urls;
  for (const client::SrvEndpoint& one : found) urls.push_back(one.url());
  return urls;
}

asio::awaitable<Status> judge(const Verifier& verifier, client::SrvEndpoint found) {
  if (!found.tls) co_return Status(Code::kInvalidArgument, base::flags::quote(found.url()) + " is insecure");
  const Status checked = co_await verifier.check(found.record.target, found.record.port);
  if (checked.ok()) co_return checked;
  const std::string why = " failed to dial (" + std::string(checked.text()) + ")";
  co_return Status(Code::kUnavailable, base::flags::quote(found.url()) + why);
}

}  // namespace

asio::awaitable<Result<std::vector<Backend>>> discover(DiscoveryOptions options, const Verifier& verifier,
                                                       Status unreadable, uint64_t seed) {
  Result<std::vector<client::SrvEndpoint>> looked_up =
      co_await client::srv_endpoints(options.domain, options.service_name, seed);
  if (!looked_up.ok()) co_return looked_up.status();
  const std::vector<client::SrvEndpoint>& found = *looked_up;
  base::log::info("discovered cluster from SRV", {{"srv-server", options.domain}, {"endpoints", urls_of(found)}});

  std::vector<client::SrvEndpoint> good = options.insecure ? found : std::vector<client::SrvEndpoint>();
  if (!options.insecure) {
    base::log::info("validating discovered SRV endpoints", {{"srv-server", options.domain}, {"endpoints", urls_of(found)}});
    std::string complaints(unreadable.text());
    for (size_t i = 0; unreadable.ok() && i < found.size(); ++i) {
      const Status judged = co_await judge(verifier, found[i]);
      if (judged.ok()) {
        good.push_back(found[i]);
      } else {
        complaints += (complaints.empty() ? "" : ",") + std::string(judged.text());
      }
    }
    if (complaints.empty()) {
      base::log::info("using validated discovered SRV endpoints",
                      {{"srv-server", options.domain}, {"endpoints", urls_of(good)}});
    } else {
      std::vector<base::log::Field> fields;
      fields.emplace_back("srv-server", options.domain);
      fields.emplace_back("endpoints", urls_of(good));
      fields.emplace_back("error", complaints);
      if (!std::ranges::all_of(found, &client::SrvEndpoint::tls)) {
        fields.emplace_back("remedy", "to use members without TLS, add --insecure-discovery");
      }
      base::log::write_fields(base::log::Level::kWarn, "failed to validate discovered endpoints", fields);
    }
  }
  std::vector<Backend> backends;
  for (client::SrvEndpoint& one : good) {
    const Rank rank{one.record.priority, one.record.weight};
    backends.push_back(Backend{std::move(one.record.target), one.record.port, rank});
  }
  co_return std::move(backends);
}

}  // namespace proxy::gateway
