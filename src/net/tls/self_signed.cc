#include "net/tls/self_signed.h"

#include <fcntl.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <asio/ip/address.hpp>
#include <cerrno>

#include "base/log.h"
#include "net/sys.h"
#include "net/tls/openssl_types.h"

namespace net {

using base::Code;
using base::Status;

namespace {

constexpr uint64_t kValidityYearsMax = 1000;

Status invalid_certificate(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }

Status openssl_failed(const char* what) {
  ERR_clear_error();
  return Status(Code::kInternal, std::string(what) + " failed");
}

bool add_extension(X509* certificate, int kind, const std::string& value) {
  X509V3_CTX context;
  X509V3_set_ctx_nodb(&context);
  X509V3_set_ctx(&context, certificate, certificate, nullptr, nullptr, 0);
  X509_EXTENSION* extension = X509V3_EXT_conf_nid(nullptr, &context, kind, value.c_str());
  if (extension == nullptr) return false;
  const bool added = X509_add_ext(certificate, extension, -1) == 1;
  X509_EXTENSION_free(extension);
  return added;
}

std::string alternative_names(const std::vector<std::string>& hosts) {
  std::string names;
  for (const std::string& host : hosts) {
    if (host.empty() || host.find_first_of(",:\n") != std::string::npos) {
      asio::error_code not_an_address;
      (void)asio::ip::make_address(host, not_an_address);
      if (host.empty() || not_an_address) continue;
    }
    asio::error_code is_name;
    (void)asio::ip::make_address(host, is_name);
    names += (names.empty() ? "" : ",") + std::string(is_name ? "DNS:" : "IP:") + host;
  }
  return names;
}

// Writes atomically, so that a crash leaves no partial file.
Status write_file(const std::string& path, const std::string& bytes, mode_t mode) {
  const std::string temp_path = path + ".tmp";
  (void)unlink(temp_path.c_str());
  const int fd = ::open(temp_path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
  if (fd < 0) return invalid_certificate("open " + path + ": " + errno_text(errno));
  const bool written = ::write(fd, bytes.data(), bytes.size()) == static_cast<ssize_t>(bytes.size()) && fsync(fd) == 0;
  if (!written) {
    Status failed = invalid_certificate("write " + path + ": " + errno_text(errno));
    ::close(fd);
    return failed;
  }
  ::close(fd);
  if (rename(temp_path.c_str(), path.c_str()) != 0) return invalid_certificate("rename " + path + ": " + errno_text(errno));
  return Status();
}

std::string text_of(BIO* bio) {
  char* data = nullptr;
  const long size = BIO_get_mem_data(bio, &data);
  return std::string(data, static_cast<size_t>(size));
}

// Creates the missing folders of `dir` with mode 0700, since the data directory may be one of them.
Status make_private_folders(const std::string& dir) {
  for (size_t end = 0; end != std::string::npos;) {
    end = dir.find('/', end + 1);
    if (mkdir(dir.substr(0, end).c_str(), 0700) == 0 || errno == EEXIST) continue;
    return invalid_certificate("mkdir " + dir + ": " + errno_text(errno));
  }
  return Status();
}

}  // namespace

Status make_self_signed(const std::string& dir, const std::vector<std::string>& hosts, uint64_t validity_years) {
  if (validity_years == 0) return invalid_certificate("selfSignedCertValidity is invalid,it should be greater than 0");
  const std::string cert_file = dir + "/cert.pem", key_file = dir + "/key.pem";
  if (access(cert_file.c_str(), F_OK) == 0 && access(key_file.c_str(), F_OK) == 0) return Status();
  if (Status status = make_private_folders(dir); !status.ok()) return status;

  const Key key(EVP_EC_gen("P-521"));
  const Certificate certificate(X509_new());
  if (key == nullptr || certificate == nullptr) return openssl_failed("ecdsa: key generation");
  unsigned char random[16];
  if (RAND_bytes(random, sizeof random) != 1) return openssl_failed("crypto/rand");
  random[0] &= 0x7f;
  const BigNumber serial(BN_bin2bn(random, sizeof random, nullptr));
  (void)BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(certificate.get()));
  X509_set_version(certificate.get(), X509_VERSION_3);
  X509_gmtime_adj(X509_getm_notBefore(certificate.get()), 0);
  const auto days = static_cast<int>(std::min(validity_years, kValidityYearsMax) * 365);
  X509_time_adj_ex(X509_getm_notAfter(certificate.get()), days, 0, nullptr);
  X509_NAME* name = X509_get_subject_name(certificate.get());
  X509_NAME_add_entry_by_txt(name, "O", MBSTRING_ASC, reinterpret_cast<const unsigned char*>("etcd"), -1, -1, 0);
  X509_set_issuer_name(certificate.get(), name);
  X509_set_pubkey(certificate.get(), key.get());
  bool ok = add_extension(certificate.get(), NID_key_usage, "critical,digitalSignature,keyEncipherment,cRLSign") &&
            add_extension(certificate.get(), NID_ext_key_usage, "serverAuth") &&
            add_extension(certificate.get(), NID_basic_constraints, "critical,CA:TRUE");
  ok = ok && add_extension(certificate.get(), NID_subject_key_identifier, "hash");  // strict clients require this of a CA
  const std::string names = alternative_names(hosts);
  if (!names.empty()) ok = ok && add_extension(certificate.get(), NID_subject_alt_name, names);
  if (!ok || X509_sign(certificate.get(), key.get(), EVP_sha512()) == 0) return openssl_failed("x509: certificate creation");
  base::log::warn("automatically generate certificates", {{"certificate-validity-days", days}});

  const Bio cert_text(BIO_new(BIO_s_mem())), key_text(BIO_new(BIO_s_mem()));
  if (PEM_write_bio_X509(cert_text.get(), certificate.get()) != 1 ||
      PEM_write_bio_PrivateKey_traditional(key_text.get(), key.get(), nullptr, nullptr, 0, nullptr, nullptr) != 1) {
    return openssl_failed("pem: encoding");
  }
  if (Status done = write_file(cert_file, text_of(cert_text.get()), 0644); !done.ok()) return done;
  base::log::info("created cert file", {{"path", cert_file}});
  if (Status done = write_file(key_file, text_of(key_text.get()), 0600); !done.ok()) return done;
  base::log::info("created key file", {{"path", key_file}});
  return Status();
}

}  // namespace net
