// ca/issued: the serial number of every certificate that `etcdutl init` has issued. A renewal leaves the earlier certificates
// of a key valid, so revoking a key needs all of them. One line each: `STATE SERIAL STEM`. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace cli::utl {

class CertificateLedger {
 public:
  enum class State : uint8_t {
    kIssued,
    kFound,  // in a folder: earlier certificates of its key are unknown
    kRevoked,
  };

  static base::Result<CertificateLedger> parse(std::string_view text);
  std::string text() const;

  // `stem` is the certificate's path without ".crt". A known serial number keeps its state.
  void add(State state, const std::string& serial, const std::string& stem);
  // Revokes all certificates of a member's or client's folder. False: there may be others, which are unknown.
  bool revoke(const std::string& folder);
  // Those for the peer port, or all others.
  std::vector<std::string> revoked(bool of_peers) const;

 private:
  struct Entry {
    State state;
    std::string serial, stem;
  };
  std::vector<Entry> entries_;
};

}  // namespace cli::utl
