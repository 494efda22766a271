#include "net/tls/system_trust.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sys/stat.h>

#include <cstdlib>
#include <filesystem>
#include <format>
#include <functional>
#include <mutex>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/key_file.h"
#include "base/log.h"
#include "base/text/split.h"
#include "net/tls/openssl_types.h"
#include "net/tls/pem.h"
#include "net/tls/reloaded_file.h"

namespace net {
namespace {

constexpr const char* kFolders = "/etc/ssl/certs:/etc/pki/tls/certs";

const char* location_from(const char* variable, const char* otherwise) {
  const char* const value = std::getenv(variable);
  return value != nullptr && *value != '\0' ? value : otherwise;
}

std::string bundle_path() { return location_from("SSL_CERT_FILE", X509_get_default_cert_file()); }

// Leaves `bundle` as it is while the file is missing, empty or cut off.
void read_bundle(std::string& bundle) {
  base::Result<std::string> fresh = base::read_key_file(bundle_path());
  const base::Status whole = fresh.ok() ? check_not_cut_off(bundle_path(), bundle, *fresh) : fresh.status();
  if (!whole.ok() && !bundle.empty()) {
    base::log::warn("failed to reload the system's CAs; keeping the previous ones", {{"error", whole}});
  } else if (fresh.ok()) {
    bundle = std::move(*fresh);
  }
}

void collect_plain_certificates(std::string_view pem, std::set<std::string>& out) {
  for (PemBlock& block : pem_blocks(pem)) {
    if (block.label == "CERTIFICATE" && !block.has_headers) out.insert(std::move(block.bytes));
  }
}

struct SystemFiles {
  std::vector<std::string> paths;
  uint64_t mark = 0;
};

// Looks at each file, because a folder does not change when a file in it, or the target of a link, is overwritten.
SystemFiles find_system_files() {
  SystemFiles files;
  std::string facts;
  const auto add = [&](const std::string& path, bool may_be_pipe) {
    struct stat info{};
    if (::stat(path.c_str(), &info) != 0 || !(may_be_pipe || S_ISREG(info.st_mode))) return;
    files.paths.push_back(path);
    facts += std::format("{} {} {} {}.{} {}.{}\n", path, info.st_ino, info.st_size, info.st_mtim.tv_sec, info.st_mtim.tv_nsec,
                         info.st_ctim.tv_sec, info.st_ctim.tv_nsec);
  };
  add(bundle_path(), /*may_be_pipe=*/true);
  for (const std::string& folder : base::split(location_from("SSL_CERT_DIR", kFolders), ':')) {
    std::error_code failed;
    for (std::filesystem::directory_iterator entry(folder, failed), end; !failed && entry != end; entry.increment(failed)) {
      add(entry->path().string(), /*may_be_pipe=*/false);
    }
    facts += std::to_string(failed.value());  // What was read without free descriptors is read again.
  }
  files.mark = std::hash<std::string>()(facts) | 1;
  return files;
}

std::vector<Certificate> read_authorities(std::string_view bundle, const std::vector<std::string>& paths) {
  std::set<std::string> encoded;  // Most are found several times, and parsing costs much more than reading.
  collect_plain_certificates(bundle, encoded);
  for (const std::string& path : paths) {
    if (path == bundle_path()) continue;
    if (const base::Result<std::string> pem = base::read_key_file(path); pem.ok()) collect_plain_certificates(*pem, encoded);
  }
  std::vector<Certificate> authorities;
  for (const std::string& der : encoded) {
    const auto* at = reinterpret_cast<const unsigned char*>(der.data());
    const unsigned char* const end = at + der.size();
    Certificate certificate(d2i_X509(nullptr, &at, end - at));
    if (certificate != nullptr && at == end) authorities.push_back(std::move(certificate));
  }
  return authorities;
}

struct Authorities {
  std::mutex mutex;
  uint64_t mark = 0;
  std::string bundle;
  std::vector<Certificate> certificates;
};

}  // namespace

uint64_t system_trust_mark() { return find_system_files().mark; }

uint64_t trust_system(asio::ssl::context& context) {
  static auto* const kRead = new Authorities;  // Never destroyed: threads may dial while the process exits.
  const std::lock_guard lock(kRead->mutex);
  const SystemFiles files = find_system_files();
  if (std::exchange(kRead->mark, files.mark) != files.mark) {
    read_bundle(kRead->bundle);
    kRead->certificates = read_authorities(kRead->bundle, files.paths);
  }
  for (const Certificate& certificate : kRead->certificates) {
    (void)X509_STORE_add_cert(SSL_CTX_get_cert_store(context.native_handle()), certificate.get());
  }
  ERR_clear_error();
  return files.mark;
}

}  // namespace net
