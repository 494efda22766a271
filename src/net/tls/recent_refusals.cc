#include "net/tls/recent_refusals.h"

#include <algorithm>
#include <utility>

namespace net {

void RecentRefusals::record(std::string_view peer, std::string_view reason, base::Instant now) {
  std::string text = "from " + std::string(peer.substr(0, peer.rfind(':'))) + ": " + std::string(reason);
  text.resize(std::min(text.size(), kTextBytesMax));
  // The reason may quote a stranger's certificate.
  std::ranges::replace_if(text, [](unsigned char c) { return c < ' ' || c > '~'; }, '?');
  const std::lock_guard lock(mutex_);
  std::erase_if(refusals_, [&text](const Refusal& known) { return known.text == text; });
  if (refusals_.size() == kRefusalsMax) refusals_.erase(refusals_.begin());
  refusals_.push_back({std::move(text), now});
}

std::vector<std::string> RecentRefusals::list(base::Instant now) const {
  std::vector<std::string> texts;
  const std::lock_guard lock(mutex_);
  for (const Refusal& refusal : refusals_) {
    if (now - refusal.at < kRetention) texts.push_back(refusal.text);
  }
  std::ranges::sort(texts);
  return texts;
}

}  // namespace net
