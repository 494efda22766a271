// One HTTP page of a member, read whole: what commands need of its /metrics and /health.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/clock.h"
#include "base/status.h"
#include "client/client_tls.h"
#include "net/tls/certificate.h"

namespace cli {

inline constexpr size_t kPageBytesMax = 64u << 20;

// What came with a page, in seconds since 1970 where it was told.
struct PageFacts {
  std::optional<int64_t> date;                          // the server's clock
  std::optional<net::CertificateValidity> certificate;  // the server's
};

// The body of http(s)://host:port/path; `endpoint` without a scheme is clear text. Blocks. Any answer's body counts, whatever
// its status. Errors: as peer::fetch(); kResourceExhausted if it is larger than kPageBytesMax.
base::Result<std::string> read_page(const std::string& endpoint, const std::string& path, const client::TlsFiles& tls,
                                    base::Duration timeout, PageFacts* facts = nullptr);

}  // namespace cli
