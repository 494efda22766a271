// A fingerprint is a digest of the last few log entries. It distinguishes clusters with the same id: the terms and indexes of
// young clusters often match by chance, but request ids do not. Pure.
#pragma once

#include <algorithm>
#include <string>

#include "backup/records.h"
#include "datadir/sha256.h"
#include "raft/log.h"

namespace backup {

inline constexpr uint64_t kFingerprintEntries = 8;  // more than one, because a leader's first entry is empty

// A full copy's fingerprint covers the entries as the log has them. A chunk may have its logins with or without their tokens.
enum class LoginTokens : uint8_t { kIncluded, kLeftOut };

class Fingerprint {
 public:
  explicit Fingerprint(LoginTokens tokens) : tokens_(tokens) {}
  void add(const raft::Entry& entry) {
    std::string record;
    append_entry(record, tokens_ == LoginTokens::kIncluded ? entry : without_token(entry));
    digest_.add(record);
  }
  std::string finish() { return digest_.finish(); }

 private:
  LoginTokens tokens_;
  datadir::Sha256 digest_;
};

// The fingerprint of the `count` entries that end at `last`; zeros if the log does not have them all.
inline std::string fingerprint_of(const raft::Log& log, base::Index last, uint64_t count = kFingerprintEntries,
                                  LoginTokens tokens = LoginTokens::kIncluded) {
  count = std::min(count, last.value());
  const base::Index first(last.value() - count + 1);
  if (count == 0 || first < log.first_index() || last > log.last_index()) return std::string(kDigestBytes, '\0');
  Fingerprint fingerprint(tokens);
  for (const raft::Entry& entry : log.slice(first, last + 1)) fingerprint.add(entry);
  return fingerprint.finish();
}

}  // namespace backup
