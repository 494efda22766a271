// Forwards calls to the members and responses back, changing only the keys of a namespace. Errors keep their code and text, so
// clients retry exactly what they would retry against a member. A long response with keys is relayed as its client reads it,
// so a client that does not read holds one stream window. Owner: one loop.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/metrics.h"
#include "proxy/grpc/key_space.h"
#include "proxy/grpc/leasing.h"
#include "proxy/grpc/members.h"
#include "proxy/grpc/open_access.h"
#include "proxy/grpc/range_cache.h"
#include "rpc/response_queue.h"

namespace proxy::grpc {

struct ReadMetrics {
  explicit ReadMetrics(base::metrics::Registry& registry);
  base::metrics::Single<base::metrics::Gauge> hits, misses;  // serializable reads answered locally, and by a member
};

class Forwarder {
 public:
  Forwarder(asio::io_context& loop, Members& members, const KeySpace& keys, const Config& config, OpenAccess& access,
            RangeCache& cache, Leasing& leasing, ReadMetrics& metrics)
      : loop_(loop),
        members_(members),
        keys_(keys),
        config_(config),
        access_(access),
        cache_(cache),
        leasing_(leasing),
        metrics_(metrics) {}

  // For calls that finish quickly.
  void unary(rpc::UnaryCall call);
  // Answers serializable reads from the cache. Identical concurrent reads with the same credentials share one call to a member,
  // so no client sees anything that a member would not have returned to it.
  void range(rpc::UnaryCall call);
  // For all other calls, streaming or not. The call to the member is cancelled when the client disconnects.
  asio::awaitable<base::Status> stream(std::shared_ptr<rpc::ServerStream> client);

 private:
  struct SharedRead {
    std::optional<base::Instant> deadline;
    std::vector<std::shared_ptr<rpc::UnaryCall>> calls;
    bool cacheable = false;  // in the cache
  };
  struct Uncollected {
    std::shared_ptr<rpc::UnaryCall> call;  // the first of those that wait for it
    bool is_shared = false;                // further calls may join
    std::unique_ptr<rpc::Source> source;
    rpc::Channel::UnaryDone done;
    rpc::ResponseQueue::Grant room = nullptr;
  };
  void finish(rpc::UnaryCall& call, std::string_view method, base::Result<std::string> answer);
  bool may_relay(std::string_view method) const;
  // Reads a long response that is needed whole. Only a few are read at a time, and only while there is room to keep them for
  // clients that do not read; the others wait at their members.
  void collect(std::shared_ptr<Uncollected> response);
  void wait_for_room(const std::shared_ptr<Uncollected>& response);
  asio::awaitable<void> run_collector();
  void on_long_shared_read(const std::string& question, std::unique_ptr<rpc::Source> source);
  void start(std::shared_ptr<rpc::UnaryCall> call, std::string request);
  bool lease(rpc::UnaryCall& call);
  asio::awaitable<void> answer_by_leasing(std::shared_ptr<rpc::UnaryCall> call);
  void forget_written(std::string_view method, std::string_view request);
  void ask_again(std::shared_ptr<rpc::UnaryCall> call, std::string request);
  void answered(const std::string& question, const base::Result<std::string>& answer);
  asio::awaitable<void> pass_requests(std::shared_ptr<rpc::ServerStream> client, std::shared_ptr<rpc::ClientStream> member);

  asio::io_context& loop_;
  Members& members_;
  const KeySpace& keys_;
  const Config& config_;
  OpenAccess& access_;
  RangeCache& cache_;
  Leasing& leasing_;
  ReadMetrics& metrics_;
  std::map<std::string, std::shared_ptr<SharedRead>> shared_reads_;  // by metadata and request
  int64_t newest_revision_ = 0;                                      // the highest that a serializable read has returned
  std::deque<std::shared_ptr<Uncollected>> uncollected_;
  size_t collectors_ = 0;
};

}  // namespace proxy::grpc
