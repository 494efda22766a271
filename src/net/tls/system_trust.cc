#include "net/tls/system_trust.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509_vfy.h>

#include <cstdlib>
#include <filesystem>
#include <mutex>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "base/verify.h"

namespace net {
namespace {

namespace fs = std::filesystem;

constexpr const char* kFolders = "/etc/ssl/certs:/etc/pki/tls/certs";

constexpr const char* kBundle = "ca-certificates.crt";  // repeats the certificates that have hash links

// Skips links within the folder: they are hash links, whose targets OpenSSL has already seen.
void read_folder(X509_LOOKUP* lookup, const std::string& folder) {
  std::set<std::string> seen;
  std::vector<std::string> names;
  std::error_code failed, unreadable;
  for (fs::directory_iterator entry(folder, failed), end; !failed && entry != end; entry.increment(failed)) {
    const fs::path target = entry->is_symlink(unreadable) ? fs::read_symlink(entry->path(), unreadable) : fs::path();
    if (!target.empty() && !target.has_parent_path()) {
      seen.insert(target.string());
    } else if (entry->is_regular_file(unreadable)) {
      names.push_back(entry->path().filename().string());
    }
  }
  if (!seen.empty()) seen.insert(kBundle);
  for (const std::string& name : names) {
    if (!seen.contains(name)) (void)X509_load_cert_file(lookup, (folder + "/" + name).c_str(), X509_FILETYPE_PEM);
  }
}

void read_folders(X509_LOOKUP* lookup) {
  const char* const configured = std::getenv("SSL_CERT_DIR");
  std::istringstream folders(configured != nullptr && *configured != '\0' ? configured : kFolders);
  for (std::string folder; std::getline(folders, folder, ':');) read_folder(lookup, folder);
  ERR_clear_error();
}

int make_state(X509_LOOKUP* lookup) { return X509_LOOKUP_set_method_data(lookup, new std::once_flag); }
void free_state(X509_LOOKUP* lookup) { delete static_cast<std::once_flag*>(X509_LOOKUP_get_method_data(lookup)); }

// OpenSSL calls this, from any thread, for an issuer that it did not find elsewhere.
int find_by_subject(X509_LOOKUP* lookup, X509_LOOKUP_TYPE type, const X509_NAME* name, X509_OBJECT* found) {
  if (type != X509_LU_X509) return 0;
  std::call_once(*static_cast<std::once_flag*>(X509_LOOKUP_get_method_data(lookup)), [lookup] { read_folders(lookup); });
  X509_STORE* const store = X509_LOOKUP_get_store(lookup);
  X509_STORE_lock(store);
  const X509_OBJECT* const cached = X509_OBJECT_retrieve_by_subject(X509_STORE_get0_objects(store), type, name);
  X509* const certificate = cached == nullptr ? nullptr : X509_OBJECT_get0_X509(cached);
  const bool is_found = certificate != nullptr && X509_OBJECT_set1_X509(found, certificate) == 1;
  X509_STORE_unlock(store);
  if (is_found) X509_free(certificate);  // The store keeps a reference, and the caller takes its own.
  return is_found ? 1 : 0;
}

X509_LOOKUP_METHOD* folder_lookup_method() {
  static X509_LOOKUP_METHOD* const kMethod = [] {
    X509_LOOKUP_METHOD* const method = X509_LOOKUP_meth_new("folders");
    VERIFY(method != nullptr);
    X509_LOOKUP_meth_set_new_item(method, make_state);
    X509_LOOKUP_meth_set_free(method, free_state);
    X509_LOOKUP_meth_set_get_by_subject(method, find_by_subject);
    return method;
  }();
  return kMethod;
}

}  // namespace

void trust_system(asio::ssl::context& context) {
  SSL_CTX* const native = context.native_handle();
  SSL_CTX_set_default_verify_paths(native);
  VERIFY(X509_STORE_add_lookup(SSL_CTX_get_cert_store(native), folder_lookup_method()) != nullptr);
  ERR_clear_error();
}

}  // namespace net
