#include "net/tls/tls_files.h"

#include <absl/strings/ascii.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <optional>
#include <vector>

#include "base/bytes.h"
#include "base/key_file.h"
#include "base/text/quote.h"
#include "base/text/take.h"
#include "base/text/trimmed.h"
#include "base/text/utf8.h"
#include "base/verify.h"
#include "net/tls/certificate.h"
#include "net/tls/openssl_types.h"
#include "net/tls/pem.h"

namespace net {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr int kRsaBitsMin = 1024;  // Go refuses to sign with a smaller key

Status unusable(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }

// --- PEM --------------------------------------------------------------------------------------------------------------------

bool holds_certificate(const PemBlock& block) { return block.label == "CERTIFICATE"; }
bool holds_private_key(const PemBlock& block) { return (" " + block.label).ends_with(" PRIVATE KEY"); }

// The error for a "certificate" or "key" file that has none.
Status missing_block(const std::string& wanted, std::string_view pem) {
  std::vector<std::string> labels;
  for (const PemBlock& block : pem_blocks(pem)) {
    if (holds_certificate(block)) return unusable("tls: found a certificate rather than a key; are the files swapped?");
    if (holds_private_key(block)) return unusable("tls: no certificate, but did find a private key; are the files swapped?");
    labels.push_back(block.label);
  }
  if (labels.empty()) return unusable("tls: failed to find any PEM data in " + wanted + " input");
  return unusable("tls: no " + wanted + " among the PEM blocks " + base::flags::quote_list(labels));
}

Result<std::vector<PemBlock>> certificate_blocks(std::string_view pem) {
  std::vector<PemBlock> blocks = pem_blocks(pem);
  std::erase_if(blocks, [](const PemBlock& block) { return !holds_certificate(block); });
  if (blocks.empty()) return missing_block("certificate", pem);
  return blocks;
}

Result<PemBlock> key_block(std::string_view pem) {
  for (PemBlock& block : pem_blocks(pem)) {
    if (holds_private_key(block)) return std::move(block);
  }
  return missing_block("key", pem);
}

// --- certificates and keys --------------------------------------------------------------------------------------------------

Result<Certificate> parse_certificate(const std::string& der) {
  const auto* at = reinterpret_cast<const unsigned char*>(der.data());
  Certificate certificate(d2i_X509(nullptr, &at, static_cast<long>(der.size())));
  ERR_clear_error();
  if (certificate == nullptr) return unusable("x509: malformed certificate");
  if (at != reinterpret_cast<const unsigned char*>(der.data() + der.size())) return unusable("x509: trailing data");
  EVP_PKEY* const key = X509_get0_pubkey(certificate.get());
  ERR_clear_error();
  if (key == nullptr || EVP_PKEY_get_base_id(key) != EVP_PKEY_EC || is_known_to_go(key)) return certificate;
  return unusable("x509: unsupported elliptic curve");
}

// Checks that Go could sign a handshake with this key.
Status check_key_type(const EVP_PKEY* key) {
  const int kind = key == nullptr ? EVP_PKEY_NONE : EVP_PKEY_get_base_id(key);
  if (kind == EVP_PKEY_EC && curve_of(key) == "secp224r1") return unusable("tls: unsupported certificate curve (P-224)");
  if (kind == EVP_PKEY_EC || kind == EVP_PKEY_ED25519) return Status();
  if (kind != EVP_PKEY_RSA) return unusable("tls: unknown public key algorithm");
  const int bits = EVP_PKEY_get_bits(key);
  if (bits >= kRsaBitsMin) return Status();
  return unusable("crypto/rsa: " + std::to_string(bits) + "-bit keys are insecure: at least " + std::to_string(kRsaBitsMin) +
                  " are needed");
}

Result<Key> parse_key(const PemBlock& block) {
  const auto* at = reinterpret_cast<const unsigned char*>(block.bytes.data());
  Key key(block.encrypted ? nullptr : d2i_AutoPrivateKey(nullptr, &at, static_cast<long>(block.bytes.size())));
  ERR_clear_error();
  if (key != nullptr) return key;
  return unusable(std::string("tls: failed to parse private key") +
                  (block.encrypted ? ": it is protected by a pass phrase" : ""));
}

// A server names its CAs without their keys. So the name of a renewed CA does not show that the server has the new certificate.
bool has_ambiguous_issuer(SSL_CTX* context) {
  const X509_NAME* const issuer = X509_get_issuer_name(SSL_CTX_get0_certificate(context));
  const STACK_OF(X509_NAME)* const trusted = SSL_CTX_get_client_CA_list(context);
  int count = 0;
  for (int i = 0; i < sk_X509_NAME_num(trusted); ++i) count += X509_NAME_cmp(issuer, sk_X509_NAME_value(trusted, i)) == 0;
  return count > 1;
}

bool has_counted_serial(const STACK_OF(X509) * chain) {
  for (int i = 0; i < sk_X509_num(chain); ++i) {
    if (serial_of(sk_X509_value(chain, i)).size() < kRandomSerialBytesMin) return true;
  }
  return false;
}

int omit_unneeded_chain(SSL* connection, void*) {
  if (SSL_is_server(connection) == 1) return 1;
  const X509_NAME* const issuer = X509_get_issuer_name(SSL_get_certificate(connection));
  const STACK_OF(X509_NAME)* const trusted = SSL_get0_peer_CA_list(connection);
  for (int i = 0; i < sk_X509_NAME_num(trusted); ++i) {
    if (X509_NAME_cmp(issuer, sk_X509_NAME_value(trusted, i)) == 0) return static_cast<int>(SSL_clear_chain_certs(connection));
  }
  return 1;
}

}  // namespace

Result<Certificate> parse_pem_certificate(std::string_view pem) {
  const Result<std::vector<PemBlock>> blocks = certificate_blocks(pem);
  if (!blocks.ok()) return blocks.status();
  return parse_certificate(blocks->front().bytes);
}

Result<Key> parse_pem_key(std::string_view pem) {
  const Result<PemBlock> block = key_block(pem);
  if (!block.ok()) return block.status();
  return parse_key(*block);
}

Status load_key_pair(asio::ssl::context& context, std::string_view certificate_text, std::string_view key_text) {
  const Result<std::vector<PemBlock>> blocks = certificate_blocks(certificate_text);
  if (!blocks.ok()) return blocks.status();
  const Result<PemBlock> key_pem = key_block(key_text);
  if (!key_pem.ok()) return key_pem.status();
  const Result<Certificate> leaf = parse_certificate(blocks->front().bytes);
  if (!leaf.ok()) return leaf.status();
  const Result<Key> key = parse_key(*key_pem);
  if (!key.ok()) return key.status();

  const EVP_PKEY* const public_key = X509_get0_pubkey(leaf->get());
  if (Status usable = check_key_type(public_key); !usable.ok()) return usable;
  if (EVP_PKEY_get_base_id(public_key) != EVP_PKEY_get_base_id(key->get())) {
    return unusable("tls: private key type does not match public key type");
  }
  if (EVP_PKEY_eq(public_key, key->get()) != 1) return unusable("tls: private key does not match public key");
  SSL_CTX* const native = context.native_handle();
  bool loaded = SSL_CTX_use_certificate(native, leaf->get()) == 1 && SSL_CTX_clear_chain_certs(native) == 1;
  for (size_t i = 1; loaded && i < blocks->size(); ++i) {
    const auto* at = reinterpret_cast<const unsigned char*>((*blocks)[i].bytes.data());
    const Certificate intermediate(d2i_X509(nullptr, &at, static_cast<long>((*blocks)[i].bytes.size())));
    if (intermediate != nullptr) loaded = SSL_CTX_add1_chain_cert(native, intermediate.get()) == 1;
  }
  loaded = loaded && SSL_CTX_use_PrivateKey(native, key->get()) == 1;
  const char* const reason = ERR_reason_error_string(ERR_peek_last_error());
  ERR_clear_error();
  return loaded ? Status() : unusable("tls: " + std::string(reason != nullptr ? reason : "unusable certificate"));
}

Status load_trusted(asio::ssl::context& context, std::string_view bundle) {
  SSL_CTX* native = context.native_handle();
  for (const PemBlock& block : pem_blocks(bundle)) {
    const Result<Certificate> certificate = parse_certificate(block.bytes);
    if (!certificate.ok()) return certificate.status();
    (void)X509_STORE_add_cert(SSL_CTX_get_cert_store(native), certificate->get());
    (void)SSL_CTX_add_client_CA(native, certificate->get());
  }
  ERR_clear_error();
  return Status();
}

void complete_chain(asio::ssl::context& context) {
  SSL_CTX* const native = context.native_handle();
  STACK_OF(X509)* chain = nullptr;
  if (SSL_CTX_get0_certificate(native) == nullptr) return;
  if (SSL_CTX_get0_chain_certs(native, &chain) == 1 && sk_X509_num(chain) > 0) return;
  constexpr int kAllowPartialChain = SSL_BUILD_CHAIN_FLAG_IGNORE_ERROR | SSL_BUILD_CHAIN_FLAG_CLEAR_ERROR;
  (void)SSL_CTX_build_cert_chain(native, SSL_BUILD_CHAIN_FLAG_NO_ROOT | kAllowPartialChain);
  if (SSL_CTX_get0_chain_certs(native, &chain) == 1 && has_counted_serial(chain) && !has_ambiguous_issuer(native)) {
    SSL_CTX_set_cert_cb(native, omit_unneeded_chain, nullptr);
  }
  ERR_clear_error();
}

// --- revocation lists -------------------------------------------------------------------------------------------------------

namespace {

std::string bytes_of(const ASN1_INTEGER* serial) {
  const BigNumber number(ASN1_INTEGER_to_BN(serial, nullptr));
  if (number == nullptr) return {};
  std::string out(static_cast<size_t>(BN_num_bytes(number.get())), '\0');
  BN_bn2bin(number.get(), reinterpret_cast<unsigned char*>(out.data()));
  return out;
}

// Also true for a line that is cut off inside the boundary.
bool begins_block(std::string_view line, std::string_view boundary) {
  return line.find(boundary) != line.npos || (line.starts_with("-----B") && boundary.starts_with(line));
}

bool is_base64_line(std::string_view line) {
  line = base::trimmed(line);
  return !line.empty() &&
         std::ranges::all_of(line, [](unsigned char c) { return absl::ascii_isalnum(c) || c == '+' || c == '/' || c == '='; });
}

// Whether the text begins or ends more lists than the `whole` ones, or ends inside a certificate, behind which lists may have
// been. An END line without data before it ends nothing.
bool has_lost_lists(std::string_view text, size_t whole) {
  size_t begun = 0, ended = 0;
  bool is_in_certificate = false, has_data = false;
  for (; !text.empty(); base::take_prefix(text, "\n")) {
    std::string_view line = base::take_until(text, "\n");
    line = line.substr(0, line.find_last_not_of(" \t\r") + 1);
    if (line.starts_with('#')) continue;
    if (begins_block(line, "-----BEGIN X509 CRL")) ++begun;
    if (has_data && line.find("-----END X509 CRL") != line.npos) ++ended;
    has_data = (has_data || is_base64_line(line)) && line.find("-----END ") == line.npos;
    if (line.find("-----END CERTIFICATE") != line.npos) is_in_certificate = false;
    if (begins_block(line, "-----BEGIN CERTIFICATE")) is_in_certificate = true;
  }
  return begun != whole || ended > whole || is_in_certificate;
}

}  // namespace

std::string serial_of(const X509* certificate) { return bytes_of(X509_get0_serialNumber(certificate)); }
std::string serial_of(const X509_REVOKED* entry) { return bytes_of(X509_REVOKED_get0_serialNumber(entry)); }

Result<std::vector<RevocationList>> read_revocation_lists(const std::string& crl_file) {
  const Result<std::string> bytes = base::read_key_bytes(crl_file);
  if (!bytes.ok()) return bytes.status();
  std::vector<RevocationList> lists;
  const auto take_list = [&lists](std::string_view& der) {
    const auto *const begin = reinterpret_cast<const unsigned char*>(der.data()), *at = begin;
    RevocationList list(d2i_X509_CRL(nullptr, &at, static_cast<long>(der.size())));
    ERR_clear_error();
    if (list == nullptr) return false;
    lists.push_back(std::move(list));
    der.remove_prefix(static_cast<size_t>(at - begin));
    return true;
  };
  const Status unknown_format = unusable("x509: malformed crl (" + crl_file + "): it must be one list in DER, or PEM in UTF-8");
  if (std::string_view rest = *bytes; take_list(rest)) {
    // A further list that is ignored would undo its revocations.
    if (rest.find_first_not_of(std::string_view(" \t\r\n\0", 5)) != rest.npos) return unknown_format;
    return lists;
  }
  Result<std::string> decoded = base::decode_key_text(*bytes, crl_file);
  if (!decoded.ok() || !base::valid_utf8(*decoded)) return unknown_format;
  std::string& text = *decoded;
  // A list in UTF-8 behind one in UTF-16 decodes to other characters, and would be taken for a comment.
  const bool has_utf16_mark = bytes->starts_with("\xff\xfe") || bytes->starts_with("\xfe\xff");
  if (has_utf16_mark && !std::ranges::all_of(text, absl::ascii_isascii)) return unknown_format;
  std::erase(text, '\0');  // the terminator of a C string
  for (const PemBlock& block : pem_blocks(text)) {
    std::string_view der = block.bytes;
    if (block.label == "X509 CRL") take_list(der);
  }
  // A list that is skipped would undo its revocations.
  if (lists.empty() || has_lost_lists(text, lists.size())) return unusable("x509: malformed crl (" + crl_file + ")");
  return lists;
}

}  // namespace net
