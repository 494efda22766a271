// The key exchange that a handshake ends with. It depends on the OpenSSL that the test runs with.
#include "net/tls/go_compat.h"

#include <doctest/doctest.h>
#include <openssl/ssl.h>
#include <strings.h>

#include "net/tls/openssl_types.h"

namespace net {
namespace {

using TlsConnection = std::unique_ptr<SSL, Free<SSL, SSL_free>>;

void use_p384_certificate(SSL_CTX* context) {
  const Key key(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-384"));
  const Certificate certificate(X509_new());
  X509_gmtime_adj(X509_getm_notBefore(certificate.get()), 0);
  X509_gmtime_adj(X509_getm_notAfter(certificate.get()), 60);
  X509_set_pubkey(certificate.get(), key.get());
  REQUIRE(X509_sign(certificate.get(), key.get(), EVP_sha384()) > 0);
  REQUIRE(SSL_CTX_use_cert_and_key(context, certificate.get(), key.get(), nullptr, 1) == 1);
}

// Both sides have a certificate on P-384, which no choice of a group may exclude.
struct Handshake {
  Handshake() {
    for (asio::ssl::context* context : {&server, &client}) {
      set_go_algorithms(*context);
      use_p384_certificate(context->native_handle());
    }
    SSL_CTX_set_verify(server.native_handle(), SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
                       [](int, X509_STORE_CTX*) { return 1; });
  }
  // The client sends key shares for the groups with a star, or else for the first.
  void offer(const char* groups) { REQUIRE(SSL_CTX_set1_groups_list(client.native_handle(), groups) == 1); }
  void check_ends_with(const std::string& group) {
    const TlsConnection accepting(SSL_new(server.native_handle())), dialing(SSL_new(client.native_handle()));
    BIO *near = nullptr, *far = nullptr;
    REQUIRE(BIO_new_bio_pair(&near, 0, &far, 0) == 1);
    SSL_set_bio(accepting.get(), near, near);
    SSL_set_bio(dialing.get(), far, far);
    for (int round_trip = 0; round_trip < 3; ++round_trip) {
      (void)SSL_connect(dialing.get());
      (void)SSL_accept(accepting.get());
    }
    REQUIRE(SSL_is_init_finished(accepting.get()) == 1);
    const std::string chosen = SSL_group_to_name(accepting.get(), static_cast<int>(SSL_get_negotiated_group(accepting.get())));
    CHECK_MESSAGE(strcasecmp(chosen.c_str(), group.c_str()) == 0, chosen);
  }

  asio::ssl::context server{asio::ssl::context::tls_server}, client{asio::ssl::context::tls_client};
};

bool has_post_quantum_groups() { return OpenSSL_version_num() >= 0x30500000; }

}  // namespace

TEST_CASE("tls groups: the key shares of Go 1.27 lead to the post-quantum exchange, or else to a fast one") {
  Handshake handshake;
  handshake.offer(has_post_quantum_groups() ? "*X25519MLKEM768:*P-384:P-521:X25519:P-256" : "P-384:P-521:X25519:P-256");
  handshake.check_ends_with(has_post_quantum_groups() ? "X25519MLKEM768" : "x25519");
}

TEST_CASE("tls groups: our own client gets the same") {
  Handshake().check_ends_with(has_post_quantum_groups() ? "X25519MLKEM768" : "x25519");
}

TEST_CASE("tls groups: a client gets a slow group only if it has no other") {
  for (const auto& [offered, chosen] : {std::pair("P-384", "secp384r1"), std::pair("P-521", "secp521r1"),
                                        std::pair("P-384:P-256", "secp256r1"), std::pair("P-256:X25519", "secp256r1")}) {
    CAPTURE(offered);
    Handshake handshake;
    handshake.offer(offered);
    handshake.check_ends_with(chosen);
  }
}

TEST_CASE("tls groups: TLS 1.2 still accepts a client certificate on a slow curve") {
  for (const bool is_server_limited : {true, false}) {
    CAPTURE(is_server_limited);
    Handshake handshake;
    SSL_CTX_set_max_proto_version((is_server_limited ? handshake.server : handshake.client).native_handle(), TLS1_2_VERSION);
    handshake.check_ends_with("x25519");
  }
}

}  // namespace net
