// The v2 API. /v2/keys is served in full (values, directories, TTLs, comparisons, waits) from cluster::V2Store. /v2/members
// lists and changes members, /v2/machines lists client URLs, /v2/stats has statistics, and /new creates a discovery token.
// There are no v2 users, so nothing is served while authentication is enabled. Owner: core loop. Source: etcd 3.5
// server/etcdserver/api/v2http.
#pragma once

#include <asio.hpp>
#include <map>
#include <memory>
#include <string>

#include "cluster/v2_store.h"
#include "etcdserver.pb.h"
#include "member/admission/admission.h"
#include "member/components.h"
#include "net/lifetime.h"
#include "rpc/server.h"
#include "web/http_access.h"
#include "web/v2_stats.h"

namespace cluster {
struct Config;
class Membership;
}  // namespace cluster

namespace member {
class Access;
class Consensus;
struct Environment;
class Reconfiguration;
}  // namespace member

namespace web {

class V2Keys {
 public:
  V2Keys(asio::io_context& home, const member::Components& parts);
  ~V2Keys();
  V2Keys(const V2Keys&) = delete;
  V2Keys& operator=(const V2Keys&) = delete;

  // Whether the path belongs to the v2 API.
  static bool owns(std::string_view path) { return path.starts_with("/v2/") || path == "/new"; }
  void serve(const std::shared_ptr<rpc::HttpCall>& call, const Target& target, const rpc::Metadata& cors);

 private:
  void route(const std::shared_ptr<rpc::HttpCall>& call, const Target& target, const rpc::Metadata& cors);

  struct V2Call {
    std::shared_ptr<rpc::HttpCall> call;
    rpc::Metadata cors;
    etcdserverpb::Request request;
    bool no_value = false;                                    // the response to a write has only the action
    std::shared_ptr<member::Admission::Slot> slot = nullptr;  // held by a read or write that has started
  };
  struct PendingWatch {
    std::shared_ptr<rpc::HttpCall> call;
    cluster::V2Store::Wait wait;
    bool stream = false;
  };
  class Waiter;
  class QueuedCall;

  void serve_keys(V2Call v2_call, const Target& target);
  // As discovery.etcd.io: a new token for `size` founders, as the URL for --discovery.
  void serve_new(const V2Call& v2_call, const Target& target);
  void serve_stats(const V2Call& v2_call, std::string_view which);
  void serve_members(const V2Call& v2_call, std::string_view subpath);
  void list_members(const V2Call& v2_call, std::string_view subpath) const;
  void respond_members(const V2Call& v2_call, int status, std::string body) const;
  // Passes a read or write through admission control, then runs it.
  void admit(V2Call v2_call, bool writes);
  void run(V2Call v2_call, bool writes, member::Admission::Slot slot);
  // `has_waited`: for room for the response.
  void read(const V2Call& v2_call, bool has_waited = false);
  void wait(const V2Call& v2_call);
  void propose(V2Call v2_call);
  void answer(const V2Call& v2_call, cluster::V2Response answer) const;
  void add_headers(const V2Call& v2_call, int status, uint64_t index, rpc::Metadata* headers) const;
  // Sends the events that are due. False: the wait continues.
  bool notify(PendingWatch& watch) const;
  void notify_all();
  void tick();

  const member::Components parts_;
  cluster::V2Store& store_;
  std::map<uint64_t, PendingWatch> watches_;  // in order of arrival
  uint64_t watches_begun_ = 0;
  asio::steady_timer timer_;
  net::Lifetime lifetime_;
  V2Stats stats_;
};

}  // namespace web
