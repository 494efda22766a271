// /v2: the API of etcd 2 as far as discovery services and the tools of that time need it. /v2/keys is served in full (values,
// folders, TTL, comparisons, waiting) out of cluster::V2Store; /v2/members lists and changes members, /v2/machines tells where
// they serve; /new makes a place where the founders of a cluster find each other. Clients with users would need those of
// version 2, which do not exist, so nothing is served while users are on. Owner: core loop. Source: etcd 3.5
// server/etcdserver/api/v2http.
#pragma once

#include <asio.hpp>
#include <list>
#include <memory>
#include <string>

#include "cluster/v2_store.h"
#include "etcdserver.pb.h"
#include "rpc/server.h"
#include "web/http_access.h"
#include "web/v2_stats.h"

namespace member {
class Node;
}  // namespace member

namespace web {

inline constexpr size_t kV2WaitsMax = 10'000;
inline constexpr auto kV2WaitTime = std::chrono::minutes(5);  // then the answer ends without an event

class V2Keys {
 public:
  V2Keys(asio::io_context& home, member::Node& node);
  ~V2Keys();
  V2Keys(const V2Keys&) = delete;
  V2Keys& operator=(const V2Keys&) = delete;

  // Whether the path is one of ours.
  static bool owns(std::string_view path) { return path.starts_with("/v2/") || path == "/new"; }
  void serve(const std::shared_ptr<rpc::HttpCall>& call, const Target& target, const rpc::Metadata& cors);

 private:
  struct Question {
    std::shared_ptr<rpc::HttpCall> call;
    rpc::Metadata cors;
    etcdserverpb::Request request;
    bool no_value = false;  // the answer to a change says only what was done
  };
  struct Waiting {
    std::shared_ptr<rpc::HttpCall> call;
    cluster::V2Store::Wait wait;
    bool stream = false;
    base::Instant until;
  };
  class Waiter;

  void serve_keys(Question question, const Target& target);
  // As discovery.etcd.io: a new token for `size` founders, as the URL for --discovery.
  void serve_new(const Question& question, const Target& target);
  void serve_stats(const Question& question, std::string_view which);
  void serve_members(const Question& question, std::string_view below);
  void list_members(const Question& question, std::string_view below) const;
  void tell_members(const Question& question, int status, std::string body) const;
  void read(const Question& question);
  void wait(const Question& question);
  void propose(Question question);
  void answer(const Question& question, cluster::V2Answer answer) const;
  void add_headers(const Question& question, uint64_t index, rpc::Metadata* headers) const;
  // False: it waits for more.
  bool tell(Waiting& waiting) const;
  void tell_all();
  void tick();

  member::Node& node_;
  cluster::V2Store& store_;
  std::list<Waiting> waiting_;
  asio::steady_timer timer_;
  V2Stats stats_;
};

}  // namespace web
