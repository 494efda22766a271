// The rules of the health model (health_model.h) for what an operator configures: certificates, key files and flags. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "browse.pb.h"

namespace member {

// A finding or a note; the health model knows the severity of each check.
struct Observation {
  std::string_view check;
  std::string where, what, advice;
};

std::vector<Observation> check_configuration(const std::vector<browsepb::MemberState>& members, int64_t unix_s);
// The client certificate of the program that collected the facts.
std::vector<Observation> check_observer(const std::vector<browsepb::Certificate>& certificates, int64_t unix_s);
// Notes on what a cluster in production should have. There are none unless a member listens beyond the loopback.
std::vector<Observation> check_production(const std::vector<browsepb::MemberState>& members);
// Notes on a connection that holds far more watches or leases than any other.
std::vector<Observation> check_heavy_clients(const std::vector<browsepb::MemberState>& members);
// For each name, the first to end of the certificates that clients use and that are due for renewal; the earliest first.
// `reported`: certificates that have a finding of their own, besides those of the members.
std::vector<browsepb::ClientCertificate> expiring_clients(const std::vector<browsepb::MemberState>& members,
                                                          const std::vector<browsepb::Certificate>& reported, int64_t unix_s);
std::vector<Observation> check_clients(const std::vector<browsepb::ClientCertificate>& expiring, int64_t unix_s);
// The finding behind a failed connection, if its error blames a certificate that is outdated or revoked.
std::optional<Observation> check_handshake(const std::string& where, const std::string& url,
                                           browsepb::MemberState::ErrorCause cause);

}  // namespace member
