// The part of the peer port that other members use: /raft, /raft/stream/..., /raft/snapshot, /raft/probing. Hands requests to
// the transport and its answers back. Also the two routes of --initial-cluster-state auto. Everything else on the port is
// web/pages.h. Owner: core loop. Wire-and-disk 3.
#pragma once

#include <asio.hpp>
#include <memory>
#include <string_view>

#include "base/clock.h"
#include "peer/http_transport.h"
#include "rpc/server.h"

namespace member {
class SnapshotReceiver;
}

namespace recovery {
class AutoMember;
}

namespace web {

class PeerPort {
 public:
  // All outlive it. `receiver` null: databases are refused. `auto_member` null: its routes do not exist.
  PeerPort(const base::Clock& clock, peer::HttpTransport& transport, member::SnapshotReceiver* receiver,
           recovery::AutoMember* auto_member = nullptr)
      : clock_(clock), transport_(transport), receiver_(receiver), auto_member_(auto_member) {}

  // False: not one of ours.
  bool serve(const std::shared_ptr<rpc::HttpCall>& call);
  // Whether the body of such a request is handed over as it comes (rpc::ServerOptions::streams_body).
  static bool streams_body(std::string_view method, std::string_view target);

 private:
  void serve_stream(std::shared_ptr<rpc::HttpCall> call, const peer::Request& request);
  void serve_message(rpc::HttpCall& call, const peer::Request& request);
  void serve_snapshot(std::shared_ptr<rpc::HttpCall> call, const peer::Request& request);
  void serve_probe(rpc::HttpCall& call);
  void serve_auto_report(rpc::HttpCall& call);
  void serve_auto_join(const std::shared_ptr<rpc::HttpCall>& call);
  void refuse(rpc::HttpCall& call, const peer::Refusal& refusal, bool stream = false);
  rpc::Metadata headers() const;
  rpc::Metadata stream_headers() const;

  const base::Clock& clock_;
  peer::HttpTransport& transport_;
  member::SnapshotReceiver* const receiver_;
  recovery::AutoMember* const auto_member_;
};

}  // namespace web
