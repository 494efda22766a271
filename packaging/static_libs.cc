// Code that only the static build (`make static`) needs.
//
// Debian ships spdlog and fmt only as shared libraries and headers, so the parts in use are compiled here from the headers.
// This file also locates the system's CA certificates, since the linked OpenSSL looks only in Debian's location, and it
// keeps the program from loading libraries: they would bring the host's C library into a process that already has one.
#include <fmt/format-inl.h>
#include <nss.h>
#include <openssl/crypto.h>
#include <openssl/x509.h>
#include <spdlog/async.h>
#include <spdlog/async_logger-inl.h>
#include <spdlog/common-inl.h>
#include <spdlog/details/backtracer-inl.h>
#include <spdlog/details/log_msg-inl.h>
#include <spdlog/details/log_msg_buffer-inl.h>
#include <spdlog/details/null_mutex.h>
#include <spdlog/details/os-inl.h>
#include <spdlog/details/periodic_worker-inl.h>
#include <spdlog/details/registry-inl.h>
#include <spdlog/details/thread_pool-inl.h>
#include <spdlog/logger-inl.h>
#include <spdlog/pattern_formatter-inl.h>
#include <spdlog/sinks/ansicolor_sink-inl.h>
#include <spdlog/sinks/base_sink-inl.h>
#include <spdlog/sinks/sink-inl.h>
#include <spdlog/spdlog-inl.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <mutex>
#include <sstream>
#include <string>

template class spdlog::sinks::base_sink<std::mutex>;
template class spdlog::sinks::base_sink<spdlog::details::null_mutex>;
template class spdlog::sinks::ansicolor_sink<spdlog::details::console_mutex>;
template class spdlog::sinks::ansicolor_stdout_sink<spdlog::details::console_mutex>;

FMT_BEGIN_NAMESPACE
namespace detail {
template FMT_API void buffer<char>::append(const char*, const char*);
template FMT_API void vformat_to(buffer<char>&, string_view, basic_format_args<FMT_BUFFER_CONTEXT(char)>, locale_ref);
template FMT_API auto thousands_sep_impl(locale_ref) -> thousands_sep_result<char>;
template FMT_API auto decimal_point_impl(locale_ref) -> char;
template FMT_API auto locale_ref::get<std::locale>() const -> std::locale;
}  // namespace detail
FMT_END_NAMESPACE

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
