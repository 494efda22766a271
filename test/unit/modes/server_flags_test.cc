#include <doctest/doctest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <set>
#include <sstream>

#include "base/flags.h"
#include "base/os/cgroup.h"
#include "modes/server/flag_table.h"
#include "modes/server/flags.h"
#include "modes/server/net_threads.h"

using base::Result;
using base::Status;
using cli::CommandLine;
using Outcome = CommandLine::Outcome;

namespace {

CommandLine read(std::vector<std::string> arguments, std::vector<std::string> environment = {}) {
  return cli::read_command_line(arguments, environment);
}

// The file is handed over instead of read.
CommandLine read_text(const std::string& text, std::vector<std::string> more = {}, std::vector<std::string> environment = {}) {
  more.emplace_back("--config-file=x.yml");
  return cli::read_command_line(more, environment, [&](const std::string&) -> Result<std::string> { return text; });
}

std::vector<std::string> messages(const std::vector<cli::Note>& notes) {
  std::vector<std::string> out;
  for (const cli::Note& note : notes) {
    std::string line = note.msg;
    for (const base::log::Field& field : note.fields) line += " " + std::string(field.value_json());
    out.push_back(line);
  }
  return out;
}

}  // namespace

TEST_CASE("server flags: net-threads is a number or auto") {
  const std::pair<unsigned, uint32_t> defaults[] = {{1, 0}, {2, 0}, {3, 1}, {4, 2}, {16, 8}, {256, 8}};
  for (const auto& [cpus, threads] : defaults) CHECK(cli::default_net_threads(cpus) == threads);
  const uint32_t automatic = cli::default_net_threads(base::usable_cpus());
  CHECK(read({"--net-threads=33", "--net-threads=auto"}).config.net_threads == automatic);
  CHECK(read({"--net-threads=many"}).outcome != Outcome::kRun);
  CHECK(read_text("net-threads: auto").outcome == Outcome::kRun);
  CHECK(read_text("net-threads: 33").config.net_threads == 33);
  CHECK(read_text("net-threads: 0").config.set_explicitly.contains("net-threads"));
  CHECK(read_text("net-threads: many").outcome != Outcome::kRun);
}

TEST_CASE("server flags: every row is read from flag and environment, and named once") {
  std::set<std::string_view> names;
  const auto look = [&](std::span<const cli::ServerFlag> flags) {
    for (const cli::ServerFlag& flag : flags) {
      CAPTURE(flag.name);
      CHECK(names.insert(flag.name).second);
      if (flag.name == "proxy" || flag.name == "initial-cluster-state" || flag.name == "discovery-fallback") continue;
      // One of these words fits every kind of value.
      const auto fits = [&](const std::string& word) {
        const CommandLine by_flag = read({"--" + std::string(flag.name) + "=" + word});
        const CommandLine by_variable = read({}, {base::flags::environment_name("ETCD", flag.name) + "=" + word});
        const bool is_ignored = !by_variable.notes.empty() && by_variable.notes[0].msg.starts_with("ignored an environment");
        if (!is_ignored) CHECK((by_flag.outcome == Outcome::kRun) == (by_variable.outcome == Outcome::kRun));
        if (by_flag.outcome == Outcome::kRun) CHECK(by_flag.config.set_explicitly.contains(std::string(flag.name)));
        return by_flag.outcome == Outcome::kRun;
      };
      const bool any =
          fits("1") || fits("5s") || fits("http://127.0.0.1:1") || fits("AllBeta=true") || fits("gone") || fits("");
      CHECK(any);
    }
  };
  for (const cli::FlagSection& section : cli::flag_sections()) look(section.flags);
  look(cli::legacy_flags());
  for (const std::string_view name : cli::ignored_flags()) {
    CHECK(names.insert(name).second);
    const CommandLine line = read({"-" + std::string(name)});
    CHECK(line.outcome == Outcome::kRun);
    const std::string expected = "flag is no longer supported - ignoring \"" + std::string(name) + "\"";
    CHECK(messages(line.notes) == std::vector<std::string>{expected});
  }
}

TEST_CASE("server flags: values arrive") {
  const CommandLine line = read({"--name=m1", "--data-dir", "/d", "-heartbeat-interval=0x10", "--pre-vote=F", "--memory-mlock",
                                 "--quota-backend-bytes=-1", "--max-concurrent-streams=7", "--backend-batch-interval=5ms",
                                 "--listen-client-urls=http://b:2,http://a:1,http://b:2", "--advertise-client-urls=http://a:1",
                                 "--log-outputs=b,a,b", "--peer-cert-allowed-cn=x,,x", "--cors=http://a:1", "--cors=*",
                                 "--host-whitelist=b,a", "--initial-cluster-state=existing", "--cert-file=c",
                                 "--peer-key-file=k",
                                 "--discovery-dial-timeout=1s", "--feature-gates=CompactHashCheck=true", "--metrics=extensive",
                                 "--listen-metrics-urls="});
  REQUIRE(line.outcome == Outcome::kRun);
  const cluster::Config& config = line.config;
  CHECK(config.name == "m1");
  CHECK(config.data_dir == "/d");
  CHECK(config.heartbeat_ms == 16);
  CHECK(!config.pre_vote);
  CHECK(config.memory_mlock);
  CHECK(config.quota_backend_bytes == -1);
  CHECK(config.max_concurrent_streams == 7);
  CHECK(config.backend_batch_interval == std::chrono::milliseconds(5));
  CHECK(net::joined(config.listen_client_urls) == "http://a:1,http://b:2");
  CHECK(config.log.outputs == std::vector<std::string>{"a", "b"});
  CHECK(config.peer_tls.allowed_cns == std::vector<std::string>{"x", "", "x"});
  CHECK(config.cors == std::set<std::string>{"*", "http://a:1"});
  CHECK(config.host_whitelist == std::set<std::string>{"a", "b"});
  CHECK(config.initial_cluster_state == "existing");
  CHECK(config.client_tls.cert_file == "c");
  CHECK(config.peer_tls.key_file == "k");
  CHECK(config.discovery.dial_timeout == std::chrono::seconds(1));
  CHECK(config.feature_gates.enabled(cluster::Feature::kCompactHashCheck));
  CHECK(config.extensive_metrics());
  CHECK(config.listen_metrics_urls.empty());
}

TEST_CASE("server flags: what older versions had") {
  CHECK(read({"--debug"}).config.log.level == "debug");
  CHECK(read({"--debug=false"}).config.log.level == "info");
  const CommandLine ca = read({"--ca-file=x", "--peer-ca-file=y"});
  CHECK(ca.config.client_tls.trusted_ca_file == "x");
  CHECK_FALSE(ca.config.client_tls.client_cert_auth);
  CHECK(ca.config.peer_tls.trusted_ca_file == "y");
  CHECK(read({"--proxy=off", "--proxy-failure-wait=1", "--log-package-levels=a=DEBUG"}).outcome == Outcome::kRun);
  CHECK(read({"--next-cluster-version-compatible", "--v2-deprecation=not-yet"}).outcome == Outcome::kRun);
  CHECK(read({"--log-output=stdout"}).config.log.outputs == std::vector<std::string>{"stdout"});
  CHECK(!read({"--proxy=off"}).proxy.on);
  const CommandLine proxy = read({"--proxy=on", "--proxy-refresh-interval=100"});
  CHECK(proxy.proxy.on);
  CHECK(proxy.proxy.refresh_interval == std::chrono::milliseconds(100));
  CHECK(!proxy.proxy.read_only);
  CHECK(read({"--proxy=readonly"}).proxy.read_only);
  CHECK(read({"--proxy=writeonly"}).outcome == Outcome::kSyntax);
  CHECK(read({"--discovery=http://x/y"}).config.initial_cluster.empty());
  const CommandLine kubeadm =
      read({"--experimental-initial-corrupt-check=true", "--experimental-watch-progress-notify-interval=5s"},
           {"ETCD_EXPERIMENTAL_MEMORY_MLOCK=true"});
  CHECK(kubeadm.config.feature_gates.enabled(cluster::Feature::kInitialCorruptCheck));
  CHECK(kubeadm.config.watch_progress_notify_interval == std::chrono::seconds(5));
  CHECK(kubeadm.config.memory_mlock);
  CHECK(messages(cli::warnings(kubeadm.config)).front() ==
        R"(flag has another name now "--experimental-initial-corrupt-check" "--feature-gates=InitialCorruptCheck=true")");
  const CommandLine k3s =
      read_text("experimental-initial-corrupt-check: true\nexperimental-watch-progress-notify-interval: 5000000000\n");
  CHECK(k3s.config.feature_gates.enabled(cluster::Feature::kInitialCorruptCheck));
  CHECK(k3s.config.watch_progress_notify_interval == std::chrono::seconds(5));
  CHECK(k3s.notes.empty());
  CHECK(read({"--experimental-enable-v2v3=/x"}).error.ends_with("move its clients to the v3 API first"));
}

TEST_CASE("server flags: ends that are no start") {
  struct Row {
    std::vector<std::string> words;
    Outcome outcome;
    const char* error;
  };
  for (const Row& row :
       {Row{{"--help"}, Outcome::kHelp, ""}, Row{{"--foo", "--help"}, Outcome::kSyntax, "flag provided but not defined: -foo"},
        Row{{"--version"}, Outcome::kVersion, ""}, Row{{"--version", "x"}, Outcome::kInvalid, "\"x\" is not a valid flag"},
        Row{{"foo"}, Outcome::kInvalid, "\"foo\" is not a valid flag"},
        Row{{"--heartbeat-interval=a"}, Outcome::kSyntax, "invalid value \"a\" for flag -heartbeat-interval: parse error"},
        Row{{"--max-concurrent-streams=4294967296"}, Outcome::kSyntax,
            "invalid value \"4294967296\" for flag -max-concurrent-streams: strconv.ParseUint: parsing \"4294967296\": value "
            "out of range"},
        Row{{"--corrupt-check-time=5"}, Outcome::kSyntax, "invalid value \"5\" for flag -corrupt-check-time: parse error"},
        Row{{"--initial-cluster-state=x"}, Outcome::kSyntax,
            "invalid value \"x\" for flag -initial-cluster-state: invalid value"},
        Row{{"--v2-deprecation=never"}, Outcome::kSyntax,
            "invalid value \"never\" for flag -v2-deprecation: invalid value \"never\""}}) {
    const CommandLine line = read(row.words);
    CHECK(line.outcome == row.outcome);
    CHECK(line.error == row.error);
  }
}

TEST_CASE("server flags: rules between flags") {
  CHECK(read({"--listen-client-urls=http://127.0.0.1:1"}).config.advertise_client_urls.empty());
  CHECK(read({}, {"ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:1"}).config.advertise_client_urls.empty());
  CHECK(!read({}).config.advertise_client_urls.empty());
  CHECK(read({"--discovery-srv=x"}).config.initial_cluster.empty());
  CHECK(read({"--discovery-srv=x", "--initial-cluster=a=http://a:1"}).config.initial_cluster == "a=http://a:1");
  const CommandLine line = read({"--raft-read-timeout=1s", "--raft-write-timeout=6s"});
  CHECK(line.config.raft_read_timeout == std::chrono::seconds(5));
  CHECK(line.config.raft_write_timeout == std::chrono::seconds(6));
  CHECK(messages(line.notes) == std::vector<std::string>{"raft-read-timeout increased to minimum value: 5s"});
  CHECK(read({"--warning-unary-request-duration=0"}).config.warning_unary_request_duration == std::chrono::milliseconds(300));
}

TEST_CASE("server flags: the environment") {
  const CommandLine used = read({"--name=a"}, {"ETCD_SNAPSHOT_COUNT=5", "ETCD_FOO=1", "PATH=/", "ETCD_PRE_VOTE=false",
                                               "ETCD_DATA_DIR=", "ETCDCTL_API=3"});
  CHECK(used.outcome == Outcome::kRun);
  CHECK(used.config.snapshot_count == 5);
  CHECK(!used.config.pre_vote);
  CHECK(messages(used.notes) ==
        std::vector<std::string>{"recognized and used environment variable \"ETCD_PRE_VOTE\" \"false\"",
                                 "recognized and used environment variable \"ETCD_SNAPSHOT_COUNT\" \"5\"",
                                 "unrecognized environment variable \"ETCD_FOO=1\"",
                                 "unrecognized environment variable \"ETCD_DATA_DIR=\""});
  const CommandLine both = read({"--name=a", "--auto-compaction=1"}, {"ETCD_NAME=b"});
  CHECK(both.outcome == Outcome::kRun);
  CHECK(both.config.name == "a");
  CHECK(both.config.auto_compaction_retention_text == "1");
  CHECK(messages(both.notes) ==
        std::vector<std::string>{"recognized environment variable, but unused: shadowed by corresponding flag \"ETCD_NAME\""});
  const CommandLine bad = read({}, {"ETCD_SNAPSHOT_COUNT=five", "ETCD_HEARTBEAT_INTERVAL=x"});
  CHECK(bad.outcome == Outcome::kInvalid);
  CHECK(bad.error == "invalid value \"five\" for ETCD_SNAPSHOT_COUNT: parse error");
  CHECK(messages(read({}, {"ETCD_VERSION=3"}).notes) ==
        std::vector<std::string>{"cannot set special environment variable \"ETCD_VERSION\" \"3\""});
}

TEST_CASE("server flags: --force-new-cluster counts beside a configuration file only if that has the auto start") {
  const std::string automatic = "initial-cluster-state: auto\n";
  CHECK_FALSE(read_text(automatic).config.force_new_cluster);
  CHECK(read_text(automatic, {}, {"ETCD_FORCE_NEW_CLUSTER=true"}).config.force_new_cluster);
  const CommandLine forced = read_text(automatic, {"--force-new-cluster"}), plain = read_text("", {"--force-new-cluster"});
  CHECK((forced.config.force_new_cluster && forced.config.ignored_settings.empty()));
  CHECK_FALSE(plain.config.force_new_cluster);
  CHECK(plain.config.ignored_settings == std::vector<std::string>{"--force-new-cluster"});
}

TEST_CASE("server flags: a duration in the file that lacks its unit is refused, or warned of if Go etcd has the key") {
  CHECK(read_text("scrub-interval: 24\n").error.starts_with("scrub-interval: 24 means 24 nanoseconds; add a unit"));
  for (const std::string value : {"0", "24h", "1000000"}) CHECK(read_text("scrub-interval: " + value).error.empty());
  const CommandLine of_go = read_text("corrupt-check-time: 24\n");
  CHECK(of_go.outcome == Outcome::kRun);
  REQUIRE(of_go.notes.size() == 1);
  CHECK(of_go.notes[0].msg == "a duration in the configuration file has no unit");
}

TEST_CASE("server flags: a configuration file counts alone") {
  const CommandLine line = read_text("name: m1\nsnapshot-count: 7\n", {"--name=other", "--pre-vote=false", "--force"},
                                     {"ETCD_SNAPSHOT_COUNT=x", "ETCD_FOO=1", "ETCD_NAME=b"});
  CHECK(line.outcome == Outcome::kRun);
  CHECK(line.config_file == "x.yml");
  CHECK(line.config.name == "m1");
  CHECK(line.config.snapshot_count == 7);
  CHECK(line.config.pre_vote);
  // Not ETCD_NAME, which the systemd unit always sets.
  CHECK(line.config.ignored_settings == std::vector<std::string>{"--force", "--name", "--pre-vote", "ETCD_SNAPSHOT_COUNT"});
  REQUIRE(line.notes.size() == 4);
  CHECK(messages(line.notes)[3] == R"(ignored a setting that is not in the configuration file "ETCD_SNAPSHOT_COUNT" "x.yml")");
  CHECK(line.config.set_explicitly == std::set<std::string>{"name", "snapshot-count"});
  CHECK(read({}, {"ETCD_CONFIG_FILE=/nonexistent/f"}).error == "open /nonexistent/f: no such file or directory");
  CHECK(read({"--config-file=/"}).error == "read /: is a directory");
}

TEST_CASE("configuration file: the flag or variable that holds the cluster version still counts") {
  CHECK(read_text("name: a", {"--hold-cluster-version"}).config.hold_cluster_version);
  CHECK(read_text("name: a", {}, {"ETCD_HOLD_CLUSTER_VERSION=true"}).config.hold_cluster_version);
  CHECK(read_text("hold-cluster-version: true").config.hold_cluster_version);
  CHECK(!read_text("name: a", {}, {"ETCD_HOLD_CLUSTER_VERSION=false"}).config.hold_cluster_version);
  CHECK(read_text("name: a", {}, {"ETCD_HOLD_CLUSTER_VERSION=yes"}).outcome == Outcome::kInvalid);
}

TEST_CASE("configuration file: blocks, lists, kinds of words") {
  const CommandLine line = read_text(R"(
Name: "5"
pre-vote: off
snapshot-count: 0x10
quota-backend-bytes: 8_000
max-txn-ops: 2e3
grpc-keepalive-interval: 1000000000
data-dir: ~
wal-dir: ""
listen-client-urls: http://b:1, http://a:1
log-outputs: [stderr, "x"]
cors: "http://c:1"
host-whitelist: a,b
feature-gates: CompactHashCheck=true
auto-compaction-retention: "5m"
initial-cluster-state: ''
client-transport-security: {cert-file: c, client-cert-auth: true, allowed-hostname: [h], allowed-cn: [bob]}
peer-transport-security:
  key-file: k
  allowed-cn: [a, b]
socket-options:
  reuse-port: true
discovery-config:
  token: t
  client:
    endpoints: [e1, e2]
    dial-timeout: 5
    request-timeout: 10m
    secure: {cacert: ca, insecure-transport: false, server-name: s}
    auth: {username: u}
unknown: {a: [b]}
)");
  REQUIRE(line.outcome == Outcome::kRun);
  const cluster::Config& config = line.config;
  CHECK(config.name == "5");
  CHECK(!config.pre_vote);
  CHECK(config.snapshot_count == 16);
  CHECK(config.quota_backend_bytes == 8000);
  CHECK(config.max_txn_ops == 2000);
  CHECK(config.grpc_keepalive_interval == std::chrono::seconds(1));
  CHECK(net::joined(config.listen_client_urls) == "http://a:1,http://b:1");
  CHECK(!config.advertise_client_urls.empty());
  CHECK(config.log.outputs == std::vector<std::string>{"stderr", "x"});
  CHECK(config.cors == std::set<std::string>{"http://c:1"});
  CHECK(config.host_whitelist == std::set<std::string>{"a", "b"});
  CHECK(config.feature_gates.text() == "CompactHashCheck=true");
  CHECK(config.initial_cluster_state == "new");
  CHECK(config.client_tls.cert_file == "c");
  CHECK(config.client_tls.client_cert_auth);
  CHECK(config.client_tls.allowed_hostnames == std::vector<std::string>{"h"});
  CHECK(config.client_tls.allowed_cns == std::vector<std::string>{"bob"});
  CHECK(config.peer_tls.allowed_cns == std::vector<std::string>{"a", "b"});
  CHECK(config.socket_reuse_port);
  CHECK(config.discovery.token == "t");
  CHECK(config.discovery.endpoints == std::vector<std::string>{"e1", "e2"});
  CHECK(config.discovery.dial_timeout.count() == 5);
  CHECK(config.discovery.request_timeout == std::chrono::minutes(10));
  CHECK(config.discovery.cacert == "ca");
  CHECK(config.discovery.server_name == "s");
  CHECK(!config.discovery.insecure_transport);
  CHECK(config.discovery.user == "u");
  CHECK(config.initial_cluster.empty());
  CHECK(read_text("{\"name\": \"j\", \"pre-vote\": false}").config.name == "j");
  CHECK(read_text("").outcome == Outcome::kRun);
  CHECK(read_text("self-signed-cert-validity: 0").config.self_signed_cert_validity_years == 1);
}

TEST_CASE("configuration file: mistakes") {
  const std::string json = "error unmarshaling JSON: while decoding JSON: json: cannot unmarshal ";
  struct Row {
    const char* text;
    Outcome outcome;
    std::string error;
  };
  for (const Row& row :
       {Row{"a: b: c", Outcome::kInvalid, "error converting YAML to JSON: yaml: line 1: "},
        Row{"\tname: a", Outcome::kInvalid, "error converting YAML to JSON: yaml: line 1: "},
        Row{"- a", Outcome::kInvalid, json + "array into Go value of type embed.configYAML"},
        Row{"foo", Outcome::kInvalid, json + "string into Go value of type embed.configYAML"},
        Row{"heartbeat-interval: abc", Outcome::kInvalid,
            json + "string into Go struct field configYAML.Config.heartbeat-interval of type uint"},
        Row{"heartbeat-interval: -1", Outcome::kInvalid,
            json + "number -1 into Go struct field configYAML.Config.heartbeat-interval of type uint"},
        Row{"heartbeat-interval: 1.5", Outcome::kInvalid,
            json + "number 1.5 into Go struct field configYAML.Config.heartbeat-interval of type uint"},
        Row{"heartbeat-interval: ! 1.5", Outcome::kInvalid,
            json + "number 1.5 into Go struct field configYAML.Config.heartbeat-interval of type uint"},
        Row{"name: 5", Outcome::kInvalid, json + "number into Go struct field configYAML.Config.name of type string"},
        Row{"name: [a]", Outcome::kInvalid, json + "array into Go struct field configYAML.Config.name of type string"},
        Row{"pre-vote: \"true\"", Outcome::kInvalid,
            json + "string into Go struct field configYAML.Config.pre-vote of type bool"},
        Row{"grpc-keepalive-interval: 10", Outcome::kRun, ""},
        Row{"grpc-keepalive-interval: 10x", Outcome::kInvalid,
            json + "string into Go struct field configYAML.Config.grpc-keepalive-interval of type time.Duration"},
        Row{"log-outputs: stderr", Outcome::kInvalid,
            json + "string into Go struct field configYAML.Config.log-outputs of type []string"},
        Row{"peer-transport-security: foo", Outcome::kInvalid,
            json + "string into Go struct field configYAML.configJSON.peer-transport-security of type embed.securityConfig"},
        Row{"client-transport-security: {client-cert-auth: maybe}", Outcome::kInvalid,
            json + "string into Go struct field securityConfig.configJSON.client-transport-security.client-cert-auth "
                   "of type bool"},
        Row{"socket-options: {reuse-address: 3}", Outcome::kInvalid,
            json + "number into Go struct field SocketOpts.Config.socket-options.reuse-address of type bool"},
        Row{"name: 5\nheartbeat-interval: x\nlisten-peer-urls: foo", Outcome::kInvalid,
            json + "string into Go struct field configYAML.Config.heartbeat-interval of type uint"},
        Row{"listen-peer-urls: foo", Outcome::kPlain,
            "unexpected error setting up listen-peer-urls: URL scheme must be http, https, unix, or unixs: foo"},
        Row{"advertise-client-urls: foo\nlisten-client-urls: foo", Outcome::kPlain,
            "unexpected error setting up listen-client-urls: URL scheme must be http, https, unix, or unixs: foo"},
        Row{"advertise-client-urls: http://a", Outcome::kPlain,
            "unexpected error setting up advertise-peer-urls: URL address does not have the form \"host:port\": http://a"},
        Row{"feature-gates: Foo=true", Outcome::kInvalid, "unrecognized feature gate: Foo"}}) {
    CAPTURE(row.text);
    const CommandLine line = read_text(row.text);
    CHECK(line.outcome == row.outcome);
    CHECK(line.error.starts_with(row.error));
  }
  CHECK(read_text(std::string(cli::kConfigFileBytesMax + 1, ' ')).error == "the configuration file is larger than 1 MiB");
}

TEST_CASE("configuration file: lines that are no lines of their own are never part of another's value") {
  const std::string start = "error converting YAML to JSON: yaml: line ";
  struct Row {
    const char* text;
    std::string error;
  };
  for (const Row& row :
       {Row{"name: m1\ninitial-cluster-token: 'etcd-prod\nclient-transport-security:\n  cert-file: c\n",
            start + "5: found unexpected end of stream (while scanning a quoted scalar that begins in line 2)"},
        Row{"initial-cluster-token: 'etcd-prod\ndata-dir: /d\nclient-transport-security:\n  cert-file: 'c'\n",
            start + "4: did not find expected key (the quote opened in line 1 ends here)"},
        Row{"initial-cluster-token: 'etcd-prod\ndata-dir: /d\nclient-transport-security:\n  cert-file: c'\n",
            "yaml: line 1: the text that begins here goes on to line 4 and takes in the key \"client-transport-security\": a "
            "quote is not closed, or the blank behind a colon is missing"},
        Row{"name: a\nquota-backend-bytes:8589934592\ndata-dir: d\n", start + "2: could not find expected ':'"},
        Row{"name: a\ndata-dir: d\nquota-backend-bytes:8589934592", start + "3: could not find expected ':'"},
        Row{"name: a\n quota-backend-bytes:8589934592\ndata-dir: d\n",
            "yaml: line 1: the text that begins here goes on to line 2 and takes in the key \"quota-backend-bytes\""},
        Row{"a: 1\nname: M\xfcnchen\n", start + "2: invalid leading UTF-8 octet (the file must be in UTF-8)"},
        Row{"a: 1\rb: 2\rname: M\xfcnchen\r", start + "3: "}, Row{"name: a\n\tdata-dir: d\n", start + "2: "},
        Row{"a: *b", start + "1: unknown anchor 'b' referenced"},
        Row{"a: &b [*b]", start + "1: anchor 'b' value contains itself"},
        Row{"<<: 5", start + "1: map merge requires map or sequence of maps as the value"}}) {
    CAPTURE(row.text);
    const CommandLine line = read_text(row.text);
    CHECK(line.outcome == Outcome::kInvalid);
    CHECK(line.error.substr(0, row.error.size()) == row.error);
  }
  CHECK(read_text("a: " + std::string(100000, '[')).error == start + "1: nested more than 1000 levels deep");
  // A text over several lines may be meant so.
  CHECK(read_text("name: 'a\n  b'\ndata-dir: |\n  wal-dir: x\n").config.name == "a b");
}

TEST_CASE("configuration file: as editors and people save it") {
  const std::string text = "name: 'm\xc3\xbc'\n# note\nsnapshot-count: 7\n";
  const auto utf16 = [&](bool big, bool mark) {
    std::string out = mark ? (big ? "\xfe\xff" : "\xff\xfe") : "";
    for (const char16_t c : std::u16string(u"name: 'm\u00fc'\r\n# note\r\nsnapshot-count: 7\r\n")) {
      const char high = static_cast<char>(c >> 8), low = static_cast<char>(c);
      out += big ? high : low;
      out += big ? low : high;
    }
    return out;
  };
  const auto ends = [&](const std::string& end) {
    std::string out;
    for (const char c : text) out += c == '\n' ? end : std::string(1, c);
    return out;
  };
  for (const std::string& saved : std::vector<std::string>{
           text, "\xef\xbb\xbf" + text, ends("\r\n"), ends("\r"), utf16(false, true), utf16(true, true),
                                   "%YAML 1.1\n---\n" + text + "...\n",
                                   "{\"name\":\"m\xc3\xbc\",\t\"snapshot-count\":7}", "---\n" + text + "---\nname: other\n"}) {
    CAPTURE(saved);
    const CommandLine line = read_text(saved);
    CHECK(line.outcome == Outcome::kRun);
    CHECK(line.config.name == "m\xc3\xbc");
    CHECK(line.config.snapshot_count == 7);
  }
  CHECK(read_text(utf16(false, false)).outcome != Outcome::kRun);
}

TEST_CASE("configuration file: merge keys, anchors and doubles count as for Go's reader") {
  const CommandLine line = read_text(R"(
tls: &tls {cert-file: c, key-file: k, client-cert-auth: true}
other: &other {key-file: o, trusted-ca-file: t}
client-transport-security:
  cert-file: before
  <<: [*tls, *other]
  client-cert-auth: false
peer-transport-security: *tls
name: &n first
name: second
initial-cluster-token: *n
)");
  REQUIRE(line.outcome == Outcome::kRun);
  const cluster::TlsConfig& tls = line.config.client_tls;
  CHECK(tls.cert_file == "c");  // what stands above the merge key is overwritten
  CHECK(tls.key_file == "k");
  CHECK(tls.trusted_ca_file == "t");
  CHECK(!tls.client_cert_auth);
  CHECK(line.config.peer_tls.client_cert_auth);
  CHECK(line.config.name == "second");
  CHECK(line.config.initial_cluster_token == "first");
}

TEST_CASE("configuration file: unknown keys are told, with the one that was meant") {
  const CommandLine line = read_text(
      "name: a\nhearbeat-interval: 50\nextra-words: true\nclient-transport-security: {cert-fil: c}\n");
  CHECK(line.outcome == Outcome::kRun);
  const std::string told = "unknown key in the configuration file is not used ";
  CHECK(messages(line.notes) ==
        std::vector<std::string>{told + "\"client-transport-security.cert-fil\" 4 \"client-transport-security.cert-file\"",
                                 told + "\"extra-words\" 3", told + "\"hearbeat-interval\" 2 \"heartbeat-interval\""});
}

TEST_CASE("server flags: a word that is wrong brings the one that was probably meant") {
  struct Row {
    const char* word;
    CommandLine::Outcome outcome;
    const char* hint;
  };
  for (const Row& row : {Row{"--data-dri", Outcome::kSyntax, "Did you mean --data-dir?\n"},
                         Row{"-nmae=x", Outcome::kSyntax, "Did you mean --name?\n"},
                         Row{"--nothing-like-it", Outcome::kSyntax, ""},
                         Row{"--max-txn-ops=x", Outcome::kSyntax, ""},
                         Row{"x", Outcome::kInvalid, ""},
                         Row{"version", Outcome::kInvalid, "Did you mean --version?\n"}}) {
    CAPTURE(row.word);
    const CommandLine line = read({row.word});
    CHECK(line.outcome == row.outcome);
    CHECK(line.hint == row.hint);
  }
}

TEST_CASE("server flags: warnings about what is deprecated") {
  CHECK(cli::warnings(read({}).config).empty());
  const std::vector<std::string> lines =
      messages(cli::warnings(read({"--max-snapshots=1", "--v2-deprecation=gone", "--discovery-token=x", "--name=a"}).config));
  REQUIRE(lines.size() >= 2);
  CHECK(lines[0] == "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.");
  CHECK(lines[1].starts_with("--v2-deprecation is deprecated"));
}

TEST_CASE("server flags: features, and the timeouts between members, are switched on without a warning") {
  CHECK(messages(cli::warnings(read({"--feature-gates=LeaseCheckpoint=true,PriorityRequest=true,FastLeaseKeepAlive=false,"
                                     "StopGRPCServiceOnDefrag=true,TxnModeWriteWithSharedBuffer=false,SetMemberLocalAddr=true",
                                     "--raft-read-timeout=7s", "--raft-write-timeout=8s"})
                                   .config))
            .empty());
}

TEST_CASE("server flags: the help text names each flag once, in etcd's layout") {
  const std::string text = cli::flags_text();
  for (const char* part :
       {"\nMember:\n  --name 'default'\n    ", "\n  --memory-mlock\n    ", "\n  --bcrypt-cost 10\n    ",
        "\n    CompactHashCheck=true|false (ALPHA - default=false)\n", "\nUnsafe feature:\n  --force-new-cluster 'false'\n    ",
        "\n  --log-rotation-config-json '{\"maxsize\": 100, "}) {
    CAPTURE(part);
    CHECK(text.find(part) != std::string::npos);
  }
  for (const cli::FlagSection& section : cli::flag_sections()) {
    for (const cli::ServerFlag& flag : section.flags) {
      CAPTURE(flag.name);
      const std::string head = "\n  --" + std::string(flag.name) + std::string(flag.shown_default) + "\n";
      const size_t at = text.find(head);
      CHECK(at != std::string::npos);
      CHECK(text.find(head, at + 1) == std::string::npos);
      CHECK(!flag.help.empty());
    }
  }
}

TEST_CASE("flags: a variable that Go etcd ignores does not stop a member") {
  for (const char* variable :
       {"ETCD_BACKUP_KEEP=7", "ETCD_BACKUP_URL=https://user:secret@example.com/b", "ETCD_BACKUP_KEY_FILE=/k",
        "ETCD_PROXY=http://proxy:3128", "ETCD_DISCOVERY=https://example.com/token", "ETCD_DEBUG=yes", "ETCD_ENABLE_V2=no",
        "ETCD_NET_THREADS=1000", "ETCD_AUTO_COMPACTION=true", "ETCD_CA_FILE=/ca.pem", "ETCD_LEADER_PRIORITY=high",
        "ETCD_EXPERIMENTAL_MAX_LEARNERS=many", "ETCD_AUTO_COMPACTION=1", "ETCD_DEBUG=true",
        "ETCD_EXPERIMENTAL_ENABLE_V2V3=/v2"}) {
    CAPTURE(variable);
    const CommandLine line = read({"--initial-cluster=default=http://localhost:2380"}, {variable});
    CHECK(line.outcome == Outcome::kRun);
    CHECK(line.config.set_explicitly.size() == 1);
    REQUIRE(line.notes.size() == 1);
    CHECK(line.notes[0].msg.starts_with("ignored an environment variable"));
    CHECK(messages(line.notes)[0].find("secret") == std::string::npos);
  }
  // Kubernetes sets these for Services named etcd, etcd-backup and etcd-discovery.
  CHECK(
      read({}, {"ETCD_PORT=tcp://10.0.0.1:2379", "ETCD_BACKUP_PORT=tcp://10.0.0.2:80", "ETCD_DISCOVERY_SERVICE_HOST=10.0.0.3"})
          .config.set_explicitly.empty());
  for (const cli::FlagSection& section : cli::flag_sections()) {
    for (const cli::ServerFlag& flag : section.flags) {
      CAPTURE(flag.name);
      CHECK((flag.name.find("-port") == flag.name.npos || flag.name == "socket-reuse-port"));
      CHECK(!flag.name.ends_with("-service-host"));
    }
  }
}

TEST_CASE("flags: the variable of each experimental flag counts, as in the releases that have the flag") {
  for (const cli::ServerFlag& flag : cli::legacy_flags()) {
    if (!flag.name.starts_with("experimental-") || flag.name == "experimental-enable-v2v3") continue;
    CAPTURE(flag.name);
    const std::string name(flag.name), variable = base::flags::environment_name("ETCD", name);
    const std::string value = read({"--" + name + "=1"}).error.empty() ? "1" : "1s";
    CHECK(read({}, {variable + "=" + value}).config.set_explicitly.contains(name));
  }
  const std::string skips = "ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION=true";
  CHECK(read({}, {skips}).config.peer_tls.skip_client_san_verification);
  CHECK_FALSE(read({"--peer-skip-client-san-verification=false"}, {skips}).config.peer_tls.skip_client_san_verification);
  CHECK(read({}, {"ETCD_ENABLE_V2=true", "ETCD_EXPERIMENTAL_ENABLE_V2V3=/v2"}).error.ends_with("to the v3 API first"));
}

TEST_CASE("flags: the backup's variables count once there is a backup URL") {
  CHECK(read({}, {"ETCD_BACKUP_URL=file:///b", "ETCD_BACKUP_KEEP=7"}).outcome == Outcome::kInvalid);
  CHECK(read({}, {"ETCD_BACKUP_URL=file:///b", "ETCD_BACKUP_KEEP=2d"}).config.backup_keep == std::chrono::hours(48));
  CHECK(read({"--backup-url=s3://b"}, {"ETCD_BACKUP_KEY_FILE=/k"}).config.backup_key_file == "/k");
}

TEST_CASE("server flags: paths-relative-to-file") {
  const auto read_at = [](const std::string& file, const std::string& value) {
    const std::string text = "paths-relative-to-file: " + value +
                             "\nname: m1\nbackup-key-file: /keys\npeer-transport-security: {key-file: peer.key}\n";
    const std::vector<std::string> arguments{"--config-file=" + file};
    return cli::read_command_line(arguments, {}, [&](const std::string&) -> Result<std::string> { return text; });
  };
  const cluster::Config copy = read_at("/etcd-copy/m1/etcd.yml", "true").config;
  CHECK(copy.data_dir == "/etcd-copy/m1/m1.etcd");
  CHECK(copy.peer_tls.key_file == "/etcd-copy/m1/peer.key");
  CHECK(copy.backup_key_file == "/keys");
  CHECK(copy.wal_dir.empty());
  const cluster::Config service = read_at("/etc/etcd/member/etcd.yml", "true").config;
  CHECK(service.data_dir == "/var/lib/etcd/m1.etcd");
  CHECK(service.peer_tls.key_file == "/etc/etcd/member/peer.key");
  CHECK(read_at("/etc/etcd/etcd.yml", "false").config.peer_tls.key_file == "peer.key");
  CHECK(read_at("/etc/etcd/etcd.yml", "'true'").error == "paths-relative-to-file must be true or false (line 1)");
}

TEST_CASE("server flags: the manual's list of flags that Go etcd refuses agrees with the table") {
  std::ostringstream page;
  page << std::ifstream(std::filesystem::path(__FILE__).parent_path() / "../../../man/migration.md").rdbuf();
  const size_t begin = page.str().find("### Flags that Go etcd refuses");
  REQUIRE(begin != std::string::npos);
  const std::string list = page.str().substr(begin, page.str().find("\n#", begin) - begin);
  for (const cli::FlagSection& section : cli::flag_sections()) {
    for (const cli::ServerFlag& flag : section.flags) {
      const std::string name(flag.name);
      CAPTURE(name);
      CHECK((list.find("`--" + name + "`") != std::string::npos) == (flag.origin != cli::FlagOrigin::kEtcd));
    }
  }
}
