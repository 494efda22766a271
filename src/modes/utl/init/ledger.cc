#include "modes/utl/init/ledger.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_split.h>

#include <algorithm>
#include <array>

#include "base/text/quote.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"

namespace cli::utl {
namespace {

constexpr std::array<std::string_view, 3> kLedgerStates{"issued", "found", "revoked"};

}  // namespace

base::Result<CertificateLedger> CertificateLedger::parse(std::string_view text) {
  CertificateLedger ledger;
  for (const std::string& raw : base::split(text, '\n')) {
    const std::string line(base::trimmed(raw));
    if (line.empty()) continue;
    const std::vector<std::string> words = absl::StrSplit(line, absl::MaxSplits(' ', 2));
    const auto state = static_cast<size_t>(std::ranges::find(kLedgerStates, words[0]) - kLedgerStates.begin());
    if (words.size() != 3 || state == kLedgerStates.size() || !std::ranges::all_of(words[1], absl::ascii_isxdigit)) {
      return base::Status(base::Code::kInvalidArgument, "malformed line " + base::flags::quote(line));
    }
    ledger.entries_.push_back({static_cast<State>(state), words[1], words[2]});
  }
  return ledger;
}

std::string CertificateLedger::text() const {
  std::string text;
  for (const Entry& entry : entries_) {
    text += std::string(kLedgerStates[static_cast<size_t>(entry.state)]) + " " + entry.serial + " " + entry.stem + "\n";
  }
  return text;
}

void CertificateLedger::add(State state, const std::string& serial, const std::string& stem) {
  if (std::ranges::count(entries_, serial, &Entry::serial) == 0) entries_.push_back({state, serial, stem});
}

bool CertificateLedger::revoke(const std::string& folder) {
  bool is_known = false, was_found = false;
  for (Entry& entry : entries_) {
    if (!entry.stem.starts_with(folder + "/")) continue;
    is_known = true;
    was_found = was_found || entry.state == State::kFound;
    entry.state = State::kRevoked;
  }
  return is_known && !was_found;
}

std::vector<std::string> CertificateLedger::revoked(bool of_peers) const {
  std::vector<std::string> serials;
  for (const Entry& entry : entries_) {
    if (entry.state == State::kRevoked && entry.stem.ends_with("/peer") == of_peers) serials.push_back(entry.serial);
  }
  return serials;
}

}  // namespace cli::utl
