#include "lifecycle/service/ready_notice.h"

#include <absl/strings/str_join.h>

#include <cerrno>
#include <string>
#include <vector>

#include "base/brief_log.h"
#include "base/text/shell_word.h"
#include "cluster/membership.h"
#include "member/access/access.h"
#include "member/consensus.h"
#include "net/url.h"

namespace lifecycle {
namespace {

// Clients cannot dial a wildcard, and a certificate is more likely to name the advertised host.
std::string url_to_dial(const cluster::Config& config, const std::string& bound) {
  const base::Result<net::Url> url = net::parse_url(bound);
  if (!url.ok() || url->is_unix()) return bound;
  const auto is_wildcard = [](const net::Url& one) { return one.hostname() == "0.0.0.0" || one.hostname() == "::"; };
  for (const net::Url& advertised : config.advertise_client_urls) {
    if (url->is_tls() && advertised.is_tls() && advertised.port() == url->port() && !is_wildcard(advertised)) {
      return advertised.text;
    }
  }
  return is_wildcard(*url) ? url->scheme + "://localhost:" + url->port() : bound;
}

// Upper-case words stand for files that only the user knows.
std::string client_command(const member::Components& parts, const std::string& url) {
  std::string command = base::shell_word(program_invocation_name) + " ctl";
  if (url != "http://localhost:2379" && url != "http://127.0.0.1:2379") command += " --endpoints " + base::shell_word(url);
  if (net::split_scheme(url).is_tls()) {
    const auto& tls = parts.config.client_tls;
    command += tls.auto_tls ? " --insecure-skip-tls-verify" : " --cacert CA_FILE";
    if (tls.client_cert_auth || !tls.trusted_ca_file.empty()) return command + " --cert CERT_FILE --key KEY_FILE";
  }
  return parts.access.enabled() ? command + " --user root" : command;
}

}  // namespace

void log_ready_notice(const member::Components& parts, const BoundUrls& urls) {
  const cluster::Config& config = parts.config;
  const auto& members = parts.membership.members();
  const auto self = members.find(parts.consensus.id());
  const bool is_learner = self != members.end() && self->second.is_learner;
  const bool is_leader = parts.consensus.leader() == parts.consensus.id();
  const char* const role = is_leader ? "the leader" : is_learner ? "a learner" : "a follower";

  std::string clients = "Clients  " + absl::StrJoin(urls.client, ", ");
  for (const std::string& url : urls.client_http.empty() ? urls.client : urls.client_http) {
    if (!config.enable_console || net::split_scheme(url).is_unix()) continue;
    clients += "; the console is at " + url_to_dial(config, url) + "/ui/";
    break;
  }
  std::vector<std::string> details{clients, "Peers    " + absl::StrJoin(urls.peer, ", ")};
  if (!urls.metrics.empty()) details.push_back("Metrics  " + absl::StrJoin(urls.metrics, ", "));
  if (!urls.client.empty()) {
    const char* const request = is_learner ? " endpoint status" : " put greeting hello";
    details.push_back("Try it   " + client_command(parts, url_to_dial(config, urls.client.front())) + request);
  }
  base::log::notice(config.name + " is " + role + " and ready to serve client requests", details);
}

}  // namespace lifecycle
