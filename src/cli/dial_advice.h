// Advice for the user when no endpoint is reachable. The client keeps retrying, as etcdctl does, because the member may be
// starting. Without this advice a wrong port or scheme would show only as "context deadline exceeded", with the cause buried in
// a log line.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "base/status.h"
#include "cli/command.h"

namespace cli {

class DialAdvice {
 public:
  // Follows the clients that are opened with `config`, a client::ClientConfig with its TLS files set. While one waits for a
  // server, each endpoint is named on stderr after `label`, once per outage. This object must outlive the clients.
  template <class Config>
  void observe(Config& config, const std::string& label = "") {
    const bool has_certificate = !config.tls.certificate.empty();
    config.on_dialed = [=, this](const auto& endpoint, const auto& outcome) {
      record_attempt(endpoint, outcome, has_certificate);
    };
    config.on_waiting = [=, this](const auto& endpoint, const auto& why) {
      report_wait(label, endpoint, why, has_certificate);
    };
  }
  // `has_certificate`: the client was given one.
  void record_attempt(const std::string& endpoint, const base::Status& outcome, bool has_certificate = false);
  bool has_connected() const { return connected_; }

  // What follows Go's error text: one line per cause, with its endpoints. Empty if an endpoint was reached or no cause is
  // known.
  std::string text() const;
  // What replaces Go's error text for a person: the cause and the endpoints. `endpoints` are named if no attempt has ended.
  std::string one_line(const Exit& failure, const std::vector<std::string>& endpoints) const;

 private:
  struct Attempt {
    std::string endpoint;
    base::Status outcome;
    std::string advice;  // the endpoint follows it; empty: there is none
  };
  void report_wait(const std::string& label, const std::string& endpoint, const base::Status& why, bool has_certificate);
  std::vector<std::string> lines(bool with_unexplained) const;

  std::vector<Attempt> attempts_;   // the last one of each endpoint
  std::set<std::string> reported_;  // endpoints whose outage has been printed
  bool connected_ = false;          // at any time
};

}  // namespace cli
