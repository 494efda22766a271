// Creates and renews certificates, for --auto-tls and `etcdutl init`. All input and output is PEM text; no file is touched.
// Any thread.
#pragma once

#include <string>
#include <vector>

#include "base/status.h"

namespace net {

struct KeyPair {
  std::string certificate, key;
};

struct CertificateRequest {
  enum class Kind {
    kAutoTls,    // self-signed, as Go etcd makes it
    kAuthority,  // self-signed; signs only leaves
    kMember,     // a server that also dials
    kClient,
  };
  Kind kind = Kind::kClient;
  std::string common_name, unit;   // of the subject; may be empty
  std::vector<std::string> hosts;  // names and IP addresses; anything else is left out
  int days = 0;
};

// Generates a key and its certificate. `authority` signs it, and is null for the self-signed kinds. Fails if the authority's
// key does not match its certificate, or if that would expire first.
base::Result<KeyPair> create_certificate(const CertificateRequest& request, const KeyPair* authority);

// A certificate with the same key, subject and extensions that is valid for `days` from now. Also fails if `authority` did not
// sign `certificate`.
base::Result<std::string> renew_certificate(const std::string& certificate, const KeyPair& authority, int days);

// A certificate for the key of `certificate`, with the contents of `request`. Any authority may have signed the old one.
base::Result<std::string> reissue_certificate(const std::string& certificate, const CertificateRequest& request,
                                              const KeyPair& authority);

struct CertificateFacts {
  std::string serial;  // hexadecimal
  std::string common_name;
  std::vector<std::string> hosts;  // IP addresses in their shortest form
  bool is_from_authority = false;
};
base::Result<CertificateFacts> inspect_certificate(const std::string& certificate, const std::string& ca_certificate);

// A revocation list with these hexadecimal serial numbers, valid for as long as `authority`.
base::Result<std::string> create_revocation_list(const std::vector<std::string>& serials, const KeyPair& authority);

// A PKCS #12 file for browsers, with `pair` and the certificate of its CA. `label` is the name that they show.
base::Result<std::string> make_pkcs12(const KeyPair& pair, const std::string& ca_certificate, const std::string& label,
                                      const std::string& password);

// 128 random bits in hexadecimal.
base::Result<std::string> random_secret();

}  // namespace net
