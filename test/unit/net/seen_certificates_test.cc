#include "net/tls/seen_certificates.h"

#include <doctest/doctest.h>

#include <algorithm>

TEST_CASE("seen certificates: one is listed while it is in use, and for a day after that") {
  constexpr int64_t kLater = 3 * net::SeenCertificates::kRetentionMs;
  net::SeenCertificates seen;
  net::SeenCertificates::Use use = seen.record({"app\n\xff", 0, 100}, "10.0.0.1:5", 0);
  REQUIRE(seen.list(kLater).size() == 1);
  CHECK(seen.list(kLater)[0].certificate.common_name == "app??");
  CHECK(seen.list(kLater)[0].address == "10.0.0.1");
  CHECK(seen.list(kLater)[0].used_ms == kLater);
  seen.record({"app\n\xff", 0, 100}, "10.0.0.1:5", kLater);
  use.reset();
  CHECK(seen.list(kLater + net::SeenCertificates::kRetentionMs).size() == 1);
  CHECK(seen.list(kLater + net::SeenCertificates::kRetentionMs + 1).empty());
}

TEST_CASE("seen certificates: a full table keeps those that end next") {
  constexpr int64_t kMax = net::SeenCertificates::kCertificatesMax;
  net::SeenCertificates seen;
  seen.record({"expired", 0, 1}, "a:1", 0);
  for (int64_t end = 4 * kMax; end >= 10; --end) seen.record({"app", 0, end}, "a:1", 5000);
  seen.record({"late", 0, 10 * kMax}, "a:1", 5000);
  const auto listed = seen.list(5000);
  CHECK(listed.size() == net::SeenCertificates::kCertificatesMax);
  CHECK(std::ranges::all_of(
      listed, [](const auto& one) { return one.certificate.not_after >= 10 && one.certificate.not_after < 10 + kMax; }));
}
