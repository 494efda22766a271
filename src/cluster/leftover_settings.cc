#include "cluster/leftover_settings.h"

#include <algorithm>
#include <charconv>

#include "base/flags.h"

namespace cluster {

std::vector<LeftoverSetting> leftover_settings(const Config& config, std::string_view version) {
  int minor = -1;
  if (version.starts_with("3.")) (void)std::from_chars(version.data() + 2, version.data() + version.size(), minor);
  const auto since = [minor](int first) { return minor < 0 || minor >= first; };
  const bool has_tls_from_file = std::ranges::any_of(
      config.set_explicitly, [](const std::string& name) { return name.find("-transport-security.") != std::string::npos; });
  const TlsConfig &client = config.client_tls, &peer = config.peer_tls;
  const bool skips_san = peer.skip_client_san_verification;
  constexpr std::string_view kSkipsSan = "admits peers whose certificates do not name their address";

  std::vector<LeftoverSetting> found;
  const auto key = [&](const std::string& name, bool differs, std::string_view effect) {
    if (differs && config.set_explicitly.contains(name)) found.push_back({name, effect});
  };
  const auto variable = [&](const std::string& flag, bool differs, std::string_view effect) {
    if (differs && config.set_explicitly.contains(flag)) {
      found.push_back({base::flags::environment_name("ETCD", flag) + " (" + flag + ")", effect});
    }
  };
  variable("ca-file", since(4) && !client.trusted_ca_file.empty(), "refuses clients without a certificate of this CA");
  variable("peer-ca-file", since(4) && !peer.trusted_ca_file.empty(), "refuses peers without a certificate of this CA");
  variable("enable-v2", since(6) && config.enable_v2, "serves the v2 keys API");
  variable("experimental-enable-distributed-tracing", since(7) && config.tracing.enabled, "sends traces to a collector");
  if (has_tls_from_file) {
    key("client-transport-security.crl-file", !client.crl_file.empty(), "refuses clients with a revoked certificate");
    key("peer-transport-security.crl-file", !peer.crl_file.empty(), "refuses peers with a revoked certificate");
    key("peer-transport-security.skip-client-san-verification", minor < 6 && skips_san, kSkipsSan);
    key("experimental-peer-skip-client-san-verification", minor != 6 && skips_san, kSkipsSan);
  } else {
    variable("client-cert-allowed-cn", !client.allowed_cns.empty(), "refuses clients with another common name");
    variable("peer-skip-client-san-verification", minor < 6 && skips_san, kSkipsSan);
    variable("experimental-peer-skip-client-san-verification", since(7) && skips_san, kSkipsSan);
  }
  return found;
}

}  // namespace cluster
