#include "lifecycle/probes.h"

#include <poll.h>
#include <pthread.h>
#include <sys/socket.h>

#include <array>
#include <list>
#include <thread>
#include <utility>

#include "lifecycle/runtime.h"
#include "lifecycle/start/standby.h"
#include "net/spawn.h"
#include "net/tls/browser_hello.h"
#include "net/tls/probe_hello.h"
#include "net/tls/tls.h"
#include "net/tls/tls_policy.h"

namespace lifecycle {
namespace {

constexpr base::Duration kHeldCheckInterval = std::chrono::milliseconds(100);
// Beyond this many, connections that their clients have closed are dropped. A client may also close only its sending side.
constexpr size_t kHeldBeforeCleanup = 64;
constexpr size_t kPeekBytesMax = 4096;  // a ClientHello with post-quantum keys has about 2,000

// Leaves the bytes in the socket.
std::string peek(const net::Socket& socket) {
  std::array<char, kPeekBytesMax> bytes{};
  const ssize_t size = ::recv(socket.fd(), bytes.data(), bytes.size(), MSG_PEEK | MSG_DONTWAIT);
  return {bytes.data(), size > 0 ? static_cast<size_t>(size) : 0};
}

// The path in the first line of a request; empty if the bytes are none.
std::string requested_path(std::string_view sent) {
  const size_t begin = sent.find(' '), end = begin == std::string_view::npos ? begin : sent.find(' ', begin + 1);
  return end == std::string_view::npos ? std::string() : web::parse_target(sent.substr(begin + 1, end - begin - 1)).path;
}

bool has_hung_up(const net::Socket& socket) {
  pollfd state{socket.fd(), POLLRDHUP, 0};
  return ::poll(&state, 1, 0) > 0;
}

}  // namespace

// One thread with its server. Its ports are added before start().
class Probes::Responder {
 public:
  Responder(const cluster::Config& config, web::Outage outage) : config_(config), outage_(std::move(outage)) {
    server_.set_http_handler([this](const std::shared_ptr<rpc::HttpCall>& call) {
      rpc::HttpResponse response = web::answer_during_outage(config_, outage_, call->request());
      // The next request may be one that waits for the member. The console's never do, and it has many.
      response.closes = !held_ports_.empty() && !call->request().target.starts_with(web::kConsoleRoot);
      call->finish(std::move(response));
    });
  }
  ~Responder();
  Responder(const Responder&) = delete;
  Responder& operator=(const Responder&) = delete;

  base::Status serve(const Ports& ports, const Ports::Group& group, const Ports::Port& port) {
    return ports.serve(group, port, runtime_.home(), server_, standby_options(group));
  }
  base::Status hold(const Ports& ports, const Ports::Group& group, const Ports::Port& port);
  void start();
  void set_outage(const web::Outage& outage) {
    runtime_.loop().post([this, outage] { outage_ = outage; });
  }

 private:
  struct Held {
    net::Listener::Accepted connection;
    base::Instant since;
  };
  struct HeldPort {
    net::BoundPort* socket;
    bool clear_text;
    std::shared_ptr<net::TlsPolicy> tls;  // null: none
    rpc::ServerOptions options;
    std::unique_ptr<net::Listener> listener;
    std::list<Held> held;  // limited by the descriptors that the listener leaves to clients
  };
  asio::awaitable<void> accept(HeldPort* port);
  bool is_answered(std::string_view request) const;
  void answer_held_probes();
  asio::awaitable<void> close();

  Runtime runtime_;  // first: everything below uses it
  const cluster::Config& config_;
  web::Outage outage_;
  rpc::Server server_{runtime_.home(), {}, runtime_.clock(), rpc::ServerOptions()};
  std::list<HeldPort> held_ports_;
  bool is_closing_ = false;
  std::thread thread_;
};

// NOLINTNEXTLINE(bugprone-exception-escape): the thread was started, and is not this one.
Probes::Responder::~Responder() {
  runtime_.loop().post([this] { net::spawn(runtime_.home().get_executor(), "close the probes' ports", close()); });
  thread_.join();
  runtime_.drain();
  runtime_.discard();
  for (HeldPort& port : held_ports_) {
    for (Held& held : port.held) port.socket->put_back(std::move(held.connection));
  }
}

base::Status Probes::Responder::hold(const Ports& ports, const Ports::Group& group, const Ports::Port& port) {
  base::Result<std::unique_ptr<net::Listener>> listener = port.socket->accept_on(runtime_.home());
  if (!listener.ok()) return listener.status();
  rpc::ServerOptions options = standby_options(group);
  options.serve_http = true;  // for doctor, also on a port for gRPC only
  const bool clear_text = port.clear_text && group.options.serve_http;
  held_ports_.push_back(
      {port.socket.get(), clear_text, port.tls ? ports.client_tls() : nullptr, std::move(options), std::move(*listener), {}});
  net::spawn(runtime_.home().get_executor(), "hold clients", accept(&held_ports_.back()));
  return {};
}

void Probes::Responder::start() {
  if (!held_ports_.empty()) runtime_.loop().post([this] { answer_held_probes(); });
  thread_ = std::thread([this] { runtime_.run(); });
  (void)pthread_setname_np(thread_.native_handle(), "etcd-probes");
}

asio::awaitable<void> Probes::Responder::accept(HeldPort* port) {
  for (;;) {
    base::Result<net::Listener::Accepted> accepted = co_await port->listener->accept_socket();
    if (!accepted.ok()) co_return;
    port->held.push_back({std::move(*accepted), runtime_.clock().now()});
  }
}

bool Probes::Responder::is_answered(std::string_view request) const {
  const std::string path = requested_path(request);
  return (request.starts_with("GET ") && web::is_probe(path)) || (config_.enable_console && web::is_for_console(path, request));
}

void Probes::Responder::answer_held_probes() {
  if (is_closing_) return;
  const base::Instant now = runtime_.clock().now();
  for (HeldPort& port : held_ports_) {
    for (Held& held : port.held) {
      net::Socket& socket = held.connection.socket;
      const std::string sent = now - held.since >= kProbeHoldTime ? peek(socket) : std::string();
      const bool is_tls_browser = port.tls != nullptr && config_.enable_console && net::is_browser_hello(sent);
      const bool is_tls = is_tls_browser || (port.tls != nullptr && net::is_probe_hello(sent));
      if (is_tls || (port.clear_text && is_answered(sent))) {
        std::unique_ptr<net::Stream> stream = net::make_socket_stream(runtime_.home(), socket.release(), held.connection.peer);
        if (is_tls) stream = net::make_tls_server(std::move(stream), port.tls->current());
        rpc::ServerOptions options = port.options;
        options.serve_http2 = is_tls_browser;
        server_.serve(std::move(stream), std::move(options));
      } else if (port.held.size() > kHeldBeforeCleanup && has_hung_up(socket)) {
        socket.close();
      }
    }
    port.held.remove_if([](const Held& held) { return held.connection.socket.fd() < 0; });
  }
  runtime_.loop().after(kHeldCheckInterval, [this] { answer_held_probes(); });
}

asio::awaitable<void> Probes::Responder::close() {
  is_closing_ = true;
  for (HeldPort& port : held_ports_) port.listener->close();
  co_await server_.stop(kStandbyDrainTimeout);
  runtime_.stop();
}

Probes::Probes(const cluster::Config& config, Ports& ports) : config_(config), ports_(ports) {}
Probes::~Probes() = default;

base::Status Probes::answer(Clients clients, const web::Outage& outage) {
  set_outage(outage);
  if (std::exchange(clients_, clients) != clients) release(web::Port::kClient);
  const base::Status taken = on_client_ports_ == nullptr ? take_client_ports() : base::Status();
  return taken.ok() && on_metrics_ports_ == nullptr ? take_metrics_ports() : taken;
}

void Probes::set_outage(const web::Outage& outage) {
  outage_ = outage;
  for (Responder* responder : {on_metrics_ports_.get(), on_client_ports_.get()}) {
    if (responder != nullptr) responder->set_outage(outage);
  }
}

void Probes::release(web::Port kind) { (kind == web::Port::kMetrics ? on_metrics_ports_ : on_client_ports_).reset(); }

base::Status Probes::take_metrics_ports() {
  base::Status status;
  for (const Ports::Group& group : ports_.groups()) {
    if (group.kind != web::Port::kMetrics) continue;
    if (on_metrics_ports_ == nullptr) on_metrics_ports_ = std::make_unique<Responder>(config_, outage_);
    for (const Ports::Port& port : group.ports) {
      if (status.ok()) status = on_metrics_ports_->serve(ports_, group, port);
    }
  }
  if (on_metrics_ports_ != nullptr) on_metrics_ports_->start();
  return status;
}

base::Status Probes::take_client_ports() {
  base::Status status;
  for (const Ports::Group& group : ports_.groups()) {
    if (group.kind != web::Port::kClient) continue;
    for (const Ports::Port& port : group.ports) {
      const bool holds = clients_ == Clients::kHold;
      if (holds ? port.tls || group.options.serve_http : clients_ == Clients::kReject) {
        if (on_client_ports_ == nullptr) on_client_ports_ = std::make_unique<Responder>(config_, outage_);
        if (status.ok())
          status = holds ? on_client_ports_->hold(ports_, group, port) : on_client_ports_->serve(ports_, group, port);
      } else if (!holds) {
        port.socket->refuse();
      }
    }
  }
  if (on_client_ports_ != nullptr) on_client_ports_->start();
  return status;
}

}  // namespace lifecycle
