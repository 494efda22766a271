#include "cluster/member_proof.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>

#include <algorithm>
#include <array>

#include "base/bytes.h"
#include "base/verify.h"
#include "cluster/config.h"

namespace cluster {
namespace {

std::string hex_mac(std::string_view key, std::string_view text) {
  std::array<unsigned char, SHA256_DIGEST_LENGTH> mac{};
  VERIFY(HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()), reinterpret_cast<const unsigned char*>(text.data()),
              text.size(), mac.data(), nullptr) != nullptr);
  return base::hex_bytes({reinterpret_cast<const char*>(mac.data()), mac.size()});
}

}  // namespace

std::string MemberProofs::proof_for(base::NodeId receiver) const {
  return base::hex(self_.value()) + "." + hex_mac(secret_, base::hex(receiver.value()));
}

std::optional<std::string> MemberProofs::page(std::string_view path) const {
  if (!path.starts_with(kProofPage)) return std::nullopt;
  const std::optional<uint64_t> receiver = base::parse_hex(path.substr(kProofPage.size()));
  if (!receiver) return std::nullopt;
  return digest_of_proof(proof_for(base::NodeId(*receiver)));
}

base::NodeId sender_of_proof(std::string_view proof) {
  return base::NodeId(base::parse_hex(proof.substr(0, proof.find('.'))).value_or(0));
}

std::string digest_of_proof(std::string_view proof) {
  return base::hex(sender_of_proof(proof).value()) + "." + hex_mac(kProofPage, proof);
}

bool checks_peer_certificates(const Config& config) {
  const TlsConfig& tls = config.peer_tls;
  return tls.has_key_pair() && (tls.client_cert_auth || !tls.trusted_ca_file.empty()) &&
         std::ranges::all_of(config.listen_peer_urls, &net::Url::is_tls);
}

}  // namespace cluster
