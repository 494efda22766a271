// Lets a member without a peer certificate prove that it is the process at its peer URL. Member ids are public, so an id alone
// proves nothing. Pure.
//
//   sender    any request, with the header kProofField: its id in hex, a dot, and a MAC of the receiver's id
//   receiver  GET kProofPage + its own id in hex, at the URL that the membership lists for the sender
//   sender    its id, a dot, and the digest of that proof
//
// Anyone may fetch the digest, which does not reveal the proof. A proof holds for one receiver, so that no member can pass it
// on.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/ids.h"

namespace cluster {

struct Config;

inline constexpr std::string_view kProofField = "x-etcd-member-proof";
inline constexpr std::string_view kProofPage = "/members/proof/";

class MemberProofs {
 public:
  // `secret`: random bytes that only this process knows.
  MemberProofs(base::NodeId self, std::string secret) : self_(self), secret_(std::move(secret)) {}

  std::string proof_for(base::NodeId receiver) const;
  // The body of the response to a request for `path`; nullopt if that is not a proof page.
  std::optional<std::string> page(std::string_view path) const;

 private:
  base::NodeId self_;
  std::string secret_;
};

// Of a proof or its digest. kNoNode if that is malformed.
base::NodeId sender_of_proof(std::string_view proof);
std::string digest_of_proof(std::string_view proof);

// Whether every connection to the peer port needs a verified certificate. No proof is needed then.
bool checks_peer_certificates(const Config& config);

}  // namespace cluster
