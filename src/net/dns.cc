#include "net/dns.h"

#include <absl/strings/numbers.h>
#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <fcntl.h>
#include <netdb.h>
#include <resolv.h>
#include <strings.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <algorithm>
#include <asio.hpp>
#include <atomic>
#include <cerrno>
#include <cstdlib>
#include <fstream>
#include <sstream>

#include "base/text/split.h"
#include "net/socket.h"
#include "net/sys.h"

namespace net {

using base::Code;
using base::Result;
using base::Status;

namespace {

Status srv_failure(const std::string& name, const char* why, base::Cause cause = base::Cause::kOther) {
  const sockaddr_in& first = _res.nsaddr_list[0];  // glibc keeps IPv6 servers elsewhere
  const std::string address = asio::ip::address_v4(ntohl(first.sin_addr.s_addr)).to_string();
  const std::string where = first.sin_family == AF_INET ? " on " + join_host_port(address, ntohs(first.sin_port)) : "";
  return Status(Code::kUnavailable, "lookup " + name + where + ": " + why, cause);
}

// Errors are worded for `name`.
Result<std::vector<SrvRecord>> ask_for_srv(const std::string& question, const std::string& name) {
  constexpr size_t kTargetAt = 6;  // behind priority, weight and port
  std::vector<unsigned char> answer(NS_MAXMSG);
  const int size = res_search(question.c_str(), ns_c_in, ns_t_srv, answer.data(), NS_MAXMSG);
  if (size < 0 && h_errno != HOST_NOT_FOUND && h_errno != NO_DATA) {
    return srv_failure(name, "server misbehaving");  // glibc reports a timeout as it does SERVFAIL
  }
  ns_msg message{};
  if (size >= 0 && ns_initparse(answer.data(), size, &message) != 0) return srv_failure(name, "cannot unmarshal DNS message");
  std::vector<SrvRecord> records;
  for (int i = 0; i < ns_msg_count(message, ns_s_an); ++i) {
    ns_rr record{};
    char target[NS_MAXDNAME];
    if (ns_parserr(&message, ns_s_an, i, &record) != 0) return srv_failure(name, "cannot unmarshal DNS message");
    if (ns_rr_type(record) != ns_t_srv) continue;
    const unsigned char* const data = ns_rr_rdata(record);
    if (ns_rr_rdlen(record) <= kTargetAt ||
        dn_expand(ns_msg_base(message), ns_msg_end(message), data + kTargetAt, target, sizeof target) < 0) {
      return srv_failure(name, "cannot unmarshal DNS message");
    }
    const auto number_at = [data](size_t at) { return static_cast<uint16_t>(ns_get16(data + at)); };
    records.push_back({std::string(target) + ".", number_at(4), number_at(0), number_at(2)});
  }
  if (records.empty()) return srv_failure(name, "no such host", base::Cause::kNoSuchHost);
  return records;
}

}  // namespace

bool is_localhost(const std::string& name) {
  return strcasecmp(name.c_str(), "localhost") == 0 || strcasecmp(name.c_str(), "localhost.") == 0;
}

bool is_in_hosts_file(const std::string& name) {
  std::ifstream hosts("/etc/hosts");
  for (std::string line; std::getline(hosts, line);) {
    std::istringstream words(line.substr(0, line.find('#')));
    std::string word;
    words >> word;  // the address
    while (words >> word) {
      if (strcasecmp(word.c_str(), name.c_str()) == 0) return true;
    }
  }
  return false;
}

std::string dialable_name(const std::string& target) {
  if (!target.ends_with('.')) return target;
  const std::string bare = target.substr(0, target.size() - 1);
  asio::error_code not_an_address;
  (void)asio::ip::make_address(bare, not_an_address);
  return !not_an_address || is_localhost(bare) || is_in_hosts_file(bare) ? bare : target;
}

void order_by_priority(std::vector<SrvRecord>& records, base::Rng& rng) {
  std::ranges::sort(records, {}, [](const SrvRecord& record) { return std::pair(record.priority, record.weight); });
  for (size_t first = 0; first < records.size();) {
    size_t last = first;
    uint64_t weights = 0;
    for (; last < records.size() && records[last].priority == records[first].priority; ++last) weights += records[last].weight;
    for (; weights > 0 && first + 1 < last; ++first) {
      uint64_t left = rng.below(weights);
      size_t chosen = first;
      while (left >= records[chosen].weight) left -= records[chosen++].weight;
      std::rotate(records.begin() + static_cast<ptrdiff_t>(first), records.begin() + static_cast<ptrdiff_t>(chosen),
                  records.begin() + static_cast<ptrdiff_t>(chosen) + 1);
      weights -= records[first].weight;
    }
    first = last;
  }
}

Status configure_resolver() {
  // glibc does not reload the file for a thread that has changed its options.
  if (res_init() != 0) return Status(Code::kUnavailable, "read /etc/resolv.conf: " + errno_text(errno));
  // As Go, with its switch for name servers that refuse EDNS0. Without EDNS0, an answer of more than 512 bytes needs TCP.
  const char* const go_settings = std::getenv("GODEBUG");
  _res.options |= RES_USE_EDNS0;
  if (go_settings != nullptr && std::string_view(go_settings).contains("netedns0=0")) _res.options &= ~RES_USE_EDNS0;
  const char* const servers = std::getenv("ETCD_DNS_SERVERS");
  if (servers == nullptr || *servers == '\0') return {};
  Status malformed(Code::kInvalidArgument, std::string("ETCD_DNS_SERVERS: not a list of IPv4 address:port: ") + servers);
  _res.nscount = 0;
  for (const std::string& server : base::split(servers, ',')) {
    if (server.empty()) continue;
    const size_t colon = server.find(':');
    uint32_t port = NAMESERVER_PORT;
    sockaddr_in address{.sin_family = AF_INET};
    if (inet_pton(AF_INET, server.substr(0, colon).c_str(), &address.sin_addr) != 1 ||
        (colon != std::string::npos && !absl::SimpleAtoi(server.substr(colon + 1), &port)) || port > UINT16_MAX) {
      return malformed;
    }
    address.sin_port = htons(static_cast<uint16_t>(port));
    if (_res.nscount < MAXNS) _res.nsaddr_list[_res.nscount++] = address;
  }
  return _res.nscount > 0 ? Status() : malformed;
}

NameServerConnection::NameServerConnection() : descriptor_(_res._vcsock), timeout_(std::chrono::seconds(_res.retrans)) {}

// glibc may close the descriptor at any moment, and another thread may then get its number. So this works on a duplicate, and
// knows the socket by its inode.
void NameServerConnection::end_if_overdue(base::Instant now) {
  const int descriptor = std::atomic_ref(descriptor_).load();
  if (descriptor < 0) return;
  const Socket socket(::fcntl(descriptor, F_DUPFD_CLOEXEC, 0));
  struct stat info{};
  if (::fstat(socket.fd(), &info) != 0) return;
  if (std::exchange(seen_, info.st_ino) != info.st_ino) {
    seen_since_ = now;
  } else if (now - seen_since_ >= timeout_) {
    (void)::shutdown(socket.fd(), SHUT_RDWR);
  }
}

// res_search() on its own stops at the first answer, even if that is only the CNAME of a wildcard in a search domain. It also
// leaves out the other search domains after one that is refused.
Result<std::vector<SrvRecord>> query_srv(const std::string& name) {
  if (name.ends_with('.')) return ask_for_srv(name, name);
  const std::string absolute = name + ".";
  std::vector<std::string> questions;
  for (const char* const* domain = _res.dnsrch; *domain != nullptr; ++domain) {
    const std::string expanded = absolute + *domain;
    if (expanded != absolute + ".") questions.push_back(expanded.ends_with('.') ? expanded : expanded + ".");
  }
  const bool is_list_cut = questions.size() == MAXDNSRCH;  // glibc shows no more, but searches them all
  const bool has_enough_dots = std::ranges::count(name, '.') >= static_cast<int>(_res.ndots);
  questions.insert(has_enough_dots ? questions.begin() : questions.end(), absolute);
  if (is_list_cut) questions.push_back(name);
  Status failure;
  for (const std::string& question : questions) {
    Result<std::vector<SrvRecord>> records = ask_for_srv(question, name);
    if (records.ok()) return records;
    if (question == absolute) failure = records.status();
  }
  return failure;
}

}  // namespace net
