#include "modes/ctl/denial.h"

#include "base/key_file.h"
#include "base/text/quote.h"
#include "cli/completion.h"
#include "net/tls/certificate.h"
#include "net/tls/tls_files.h"
#include "wire/etcd_errors.h"

namespace ctl {
namespace {

using base::flags::quote;

// In the order in which a server prefers them.
std::string caller_text(const GlobalFlags& flags) {
  if (!flags.token.empty()) return "the user of the token";
  if (!flags.user.empty())
    return "user " + quote(flags.password.empty() ? flags.user.substr(0, flags.user.find(':')) : flags.user);
  const base::Result<std::string> text = base::read_key_file(flags.certificate);
  const base::Result<net::Certificate> parsed = text.ok() ? net::parse_pem_certificate(*text) : text.status();
  const std::string name = parsed.ok() ? net::common_name_of(parsed->get()) : "";
  return name.empty() ? "a client that names no user" : "user " + quote(name) + " of the certificate";
}

}  // namespace

std::string keys_text(const Invocation& invocation) {
  const std::vector<std::string>& words = invocation.arguments;
  const std::string& use = invocation.command.use();
  if (words.empty() || !cli::takes_key_at(use, 0)) return "";
  const auto has = [&](const char* flag) { return invocation.command.flags().changed(flag); };
  const auto takes = [&use](const char* word) { return use.find(word) != std::string::npos; };
  if (has("prefix") || !takes("key")) return "prefix " + quote(words[0]);
  if (has("from-key")) return "keys from " + quote(words[0]);
  return words.size() > 1 && takes("range_end") ? "keys from " + quote(words[0]) + " to " + quote(words[1])
                                                : "key " + quote(words[0]);
}

std::string denial_text(const Exit& failure, const GlobalFlags& flags) {
  if (!failure.error.ends_with(wire::etcd_errors::kPermissionDenied.text)) return "";
  return failure.error + " for " + caller_text(flags) + (flags.keys.empty() ? "" : " on " + flags.keys);
}

}  // namespace ctl
