#include "cluster/leftover_settings.h"

#include <doctest/doctest.h>

#include "modes/server/flags.h"

namespace cli {

TEST_CASE("leftover settings: each is named for the releases that ignore it") {
  struct Setting {
    std::string setting;     // a variable, or the text of a file
    std::string ignored_by;  // minor versions
  };
  const std::vector<Setting> rows = {
      {"ETCD_CA_FILE=/ca", "4567"},
      {"ETCD_PEER_CA_FILE=/ca", "4567"},
      {"ETCD_TRUSTED_CA_FILE=/ca", ""},
      {"ETCD_DEBUG=true", ""},
      {"ETCD_LOG_LEVEL=debug", ""},
      {"ETCD_ENABLE_V2=true", "67"},
      {"ETCD_ENABLE_V2=false", ""},
      {"enable-v2: true", "67"},
      {"ETCD_AUTO_COMPACTION=1", ""},
      {"ETCD_CLIENT_CERT_ALLOWED_CN=a", "34567"},
      {"client-transport-security: {allowed-cn: [a]}", ""},
      {"ETCD_CLIENT_CRL_FILE=/crl", ""},
      {"client-transport-security: {crl-file: /crl}", "34567"},
      {"peer-transport-security: {crl-file: /crl}", "34567"},
      {"ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION=true", "345"},
      {"ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION=true", "7"},
      {"ETCD_EXPERIMENTAL_ENABLE_DISTRIBUTED_TRACING=true", "7"},
      {"peer-transport-security: {skip-client-san-verification: true}", "345"},
      {"peer-transport-security: {auto-tls: true}\nexperimental-peer-skip-client-san-verification: true", "3457"},
  };
  for (const Setting& row : rows) {
    CAPTURE(row.setting);
    const std::vector<std::string> environment = {"ETCD_AUTO_TLS=true", "ETCD_PEER_AUTO_TLS=true",
                                                  row.setting.starts_with("ETCD_") ? row.setting : "ETCD_CONFIG_FILE=file"};
    const CommandLine line = read_command_line({}, environment, [&row](const std::string&) { return row.setting; });
    REQUIRE(line.error == "");
    std::string named_for;
    for (const std::string minor : {"3", "4", "5", "6", "7"}) {
      if (!cluster::leftover_settings(line.config, "3." + minor + ".0").empty()) named_for += minor;
    }
    CHECK(named_for == row.ignored_by);
    CHECK(cluster::leftover_settings(line.config, "").empty() == row.ignored_by.empty());
  }
}

}  // namespace cli
