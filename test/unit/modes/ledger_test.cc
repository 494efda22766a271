#include "modes/utl/init/ledger.h"

#include <doctest/doctest.h>

namespace cli::utl {

TEST_CASE("certificate ledger: a revocation covers all certificates of one folder") {
  using Serials = std::vector<std::string>;
  CertificateLedger ledger =
      CertificateLedger::parse("issued 01 members/a/peer\nissued 02 members/a/server\nfound 03 clients/a b/client\n").value();
  ledger.add(CertificateLedger::State::kIssued, "04", "members/a/peer");
  ledger.add(CertificateLedger::State::kIssued, "05", "members/ab/peer");
  CHECK(ledger.revoke("members/a"));
  CHECK_FALSE(ledger.revoke("clients/a b"));  // It may have earlier certificates.
  CHECK_FALSE(ledger.revoke("clients/unknown"));
  ledger.add(CertificateLedger::State::kFound, "01", "members/a/peer");
  const CertificateLedger again = CertificateLedger::parse(ledger.text()).value();
  CHECK((again.revoked(true) == Serials{"01", "04"}));
  CHECK((again.revoked(false) == Serials{"02", "03"}));
  for (const char* line : {"issued 01", "lost 01 a", "issued xy a"}) CHECK_FALSE(CertificateLedger::parse(line).ok());
}

}  // namespace cli::utl
