// Advice for the user when no endpoint is reachable. The client keeps retrying, as etcdctl does, because the member may be
// starting. Without this advice a wrong port or scheme would show only as "context deadline exceeded", with the cause buried in
// a log line.
#pragma once

#include <map>
#include <string>

#include "base/status.h"

namespace ctl {

class DialAdvice {
 public:
  // On a terminal, prints the first failure of each endpoint at once. `has_certificate`: the client offered one.
  void record_attempt(const std::string& endpoint, const base::Status& outcome, bool has_certificate = false);
  // One line per cause, with its endpoints. Empty if an endpoint was reached or no cause is known.
  std::string text() const;

 private:
  std::map<std::string, std::string> endpoints_;  // advice -> comma-separated endpoints
  bool connected_ = false;
  bool may_be_peer_port_ = false;  // A peer port often has another CA.
};

}  // namespace ctl
