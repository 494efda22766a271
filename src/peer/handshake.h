// What a request between members says of its sender, and what is answered to one that does not fit. Pure. Texts and statuses
// are etcd's, because the other side acts on them. Wire-and-disk 3.2-3.6.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "http1/parser.h"
#include "net/url.h"
#include "peer/frames.h"

namespace peer {

inline constexpr std::string_view kMinClusterVersion = "3.0.0";
inline constexpr std::string_view kStreamPrefix = "/raft/stream/";

// Who we are to others.
struct Identity {
  base::NodeId self;
  uint64_t cluster_id = 0;
  std::string version;                 // "3.7.1"
  std::vector<std::string> peer_urls;  // as advertised
  bool takes_promises = true;
};

// Header fields of a request of ours; `to`: streams only.
http1::Fields request_fields(const Identity& us, std::optional<base::NodeId> to, std::string_view content_type);

// A request that came in. `header` gives the first value of a field (name in lower case), empty when absent.
struct Request {
  std::string_view method;
  std::string_view path;
  std::function<std::string_view(std::string_view)> header;
};
// The bodies of status 412, which are Go etcd's.
inline constexpr const char* kClusterIdMismatch = "cluster ID mismatch";
inline constexpr const char* kIncompatibleVersion = "incompatible version";
// Ours. The field is in requests and in the responses that open a stream.
inline constexpr const char* kLineageMismatch = "lineage mismatch";
inline constexpr const char* kLineageField = "x-etcd-lineage";
// Ours, in requests for a stream: the sender understands commit promises.
inline constexpr const char* kPromisesField = "x-etcd-commit-promises";
// Ours, in the response that opens a stream. Nothing here reads it, but release 9 opens its members' routes to anyone
// while a peer sends kLineageField without it.
inline constexpr const char* kProofsField = "x-etcd-member-proofs";
// Ours, in the refusal of a stream: the member has left Raft, and listens only for the repair of its store.
inline constexpr const char* kRepairingField = "x-etcd-repairing";

struct Refusal {
  int status = 400;
  std::string text;    // without the line's end
  std::string allow;   // of 405
  std::string reason;  // for the log
};

// Version and cluster id; the checks that every kind of request begins with.
std::optional<Refusal> check_sender(const Identity& us, const Request& request);
// Method, then check_sender.
std::optional<Refusal> check_post(const Identity& us, const Request& request);
// Method, sender, path. Fills in what the path says.
std::optional<Refusal> check_stream(const Identity& us, const Request& request, Channel* channel, base::NodeId* from);
// Of X-Server-From and X-PeerURLs; no URLs: absent.
struct Sender {
  base::NodeId id;
  std::vector<std::string> urls;
};
Sender sender_of(const Request& request);

// <0, 0, >0 by major and minor; nullopt: one of the two is no version. Empty counts as 2.0.0.
std::optional<int> compare_minor(std::string_view a, std::string_view b);

// Whether the answer to a Raft request says that this member was removed. The status alone does not: a proxy may send any, and
// Go etcd also answers 403 to a message for another member. `cluster`: the answer's X-Etcd-Cluster-ID.
bool tells_of_removal(const Identity& us, int status, std::string_view cluster, std::string_view body);

// "http://host:port[/]" apart; of a unix socket's URL all behind the slashes is its path. nullopt: no such URL.
struct PeerUrl {
  std::string scheme, host;
  uint16_t port = 0;
  std::string authority;  // for the Host field; a unix socket's path

  bool is_unix() const { return scheme.starts_with("unix"); }
  bool is_tls() const { return scheme == "https" || scheme == "unixs"; }
};
std::optional<PeerUrl> parse_peer_url(std::string_view url);
// The address of an http or https URL, whose port may be left out. nullopt: another scheme, no host, or an invalid port.
std::optional<PeerUrl> http_address(const net::Url& url);

}  // namespace peer
