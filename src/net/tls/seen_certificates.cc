#include "net/tls/seen_certificates.h"

#include <algorithm>
#include <utility>

#include "base/text/utf8.h"

namespace net {

SeenCertificates::Use SeenCertificates::record(CertificateValidity certificate, std::string_view peer, int64_t unix_ms) {
  std::string& name = certificate.common_name;
  name.resize(std::min(name.size(), kNameBytesMax));
  const bool is_utf8 = base::valid_utf8(name);
  std::ranges::replace_if(name, [is_utf8](unsigned char c) { return c < ' ' || (c > '~' && !is_utf8); }, '?');
  const auto is_same = [&certificate](const Entry& entry) {
    const CertificateValidity& known = entry.seen.certificate;
    return known.not_after == certificate.not_after && known.common_name == certificate.common_name;
  };
  const std::lock_guard lock(mutex_);
  auto entry = std::ranges::find_if(entries_, is_same);
  if (entry == entries_.end()) {
    std::erase_if(entries_, [unix_ms](const Entry& known) { return known.is_stale(unix_ms); });
    entry = entries_.emplace(entries_.end());
  }
  entry->seen = {std::move(certificate), std::string(peer.substr(0, peer.rfind(':'))), unix_ms};
  Use use = entry->use;
  if (entries_.size() > kCertificatesMax) {
    const auto dispensability = [unix_ms](const Entry& known) {
      const int64_t left_s = known.seen.certificate.not_after - unix_ms / 1000;
      return std::pair(left_s < 0, std::max(left_s, -left_s));
    };
    entries_.erase(std::ranges::max_element(entries_, {}, dispensability));
  }
  return use;
}

std::vector<SeenCertificates::Seen> SeenCertificates::list(int64_t unix_ms) const {
  std::vector<Seen> out;
  const std::lock_guard lock(mutex_);
  for (const Entry& entry : entries_) {
    if (!entry.is_stale(unix_ms)) out.push_back({entry.seen.certificate, entry.seen.address, entry.used_ms(unix_ms)});
  }
  return out;
}

}  // namespace net
