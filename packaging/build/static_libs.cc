// Code that only the static build (`make static`) needs.
//
// It locates the system's CA certificates, since the linked OpenSSL looks only in Debian's location, and it
// keeps the program from loading libraries: they would bring the host's C library into a process that already has one.
#include <nss.h>
#include <openssl/crypto.h>
#include <openssl/x509.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <sstream>
#include <string>

namespace {

// Runs before main(), because changing the environment is unsafe once other threads exist.
__attribute__((constructor)) void find_certificates() {
  if (std::getenv("SSL_CERT_DIR") != nullptr) return;
  if (::access(X509_get_default_cert_file(), R_OK) == 0 || ::access(X509_get_default_cert_dir(), R_OK) == 0) return;
  for (const char* file : {"/etc/ssl/certs/ca-certificates.crt",                 // Debian, Arch, Gentoo
                           "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  // Fedora, RHEL
                           "/etc/pki/tls/certs/ca-bundle.crt",                   // older Fedora and RHEL
                           "/etc/ssl/ca-bundle.pem",                             // SUSE
                           "/etc/ssl/cert.pem"}) {                               // Alpine
    if (::access(file, R_OK) == 0) {
      ::setenv("SSL_CERT_FILE", file, 0);
      return;
    }
  }
}

// The sources of host names in nsswitch.conf, in its order, reduced to the two that are built into the C library. As in a Go
// program without cgo, DNS stands in for the others.
std::string built_in_host_sources() {
  std::ifstream file("/etc/nsswitch.conf");
  std::string sources;
  for (std::string line; sources.empty() && std::getline(file, line);) {
    std::istringstream words(line.substr(0, line.find('#')));
    std::string word;
    if (!std::getline(words >> std::ws, word, ':') || word != "hosts") continue;
    const bool names_dns = words.str().find("dns") != std::string::npos;
    while (words >> word) {
      const bool is_action = word.find_first_of("[=]") != std::string::npos;
      if (is_action || (word != "files" && word != "dns" && names_dns)) continue;
      const char* source = word == "files" ? "files " : "dns ";
      if (sources.find(source) == std::string::npos) sources += source;
    }
  }
  return sources.empty() ? "files dns" : sources;
}

// Any other source in nsswitch.conf is a shared library.
__attribute__((constructor)) void use_built_in_name_services() {
  (void)__nss_configure_lookup("hosts", built_in_host_sources().c_str());
  for (const char* database : {"passwd", "group", "initgroups", "services", "protocols"}) {
    (void)__nss_configure_lookup(database, "files");
  }
}

// The host's openssl.cnf is written for its own OpenSSL, and may replace the built-in algorithms with a shared library.
__attribute__((constructor)) void ignore_openssl_configuration() {
  (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, nullptr);
}

}  // namespace

// The linker sends all calls of dlopen() here.
void* refuse_to_load(const char* path, int flags) asm("__wrap_dlopen");
void* refuse_to_load(const char* /*path*/, int /*flags*/) { return nullptr; }
