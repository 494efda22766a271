#include "datadir/registry.h"

#include <algorithm>
#include <charconv>
#include <set>

#include "base/log.h"
#include "net/url.h"

namespace datadir {
namespace {

using base::Code;
using base::Result;
using base::Status;
using Founders = std::vector<Registry::Founder>;

constexpr size_t kFoundersLoggedMax = 1000;  // in the log

Status refused(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }
bool is_transient(const Status& status) {
  return status.code() == Code::kUnavailable || status.code() == Code::kDeadlineExceeded;
}

std::string joined(const Founders& founders) {
  std::string out;
  for (const Registry::Founder& founder : founders) out += (out.empty() ? "" : ",") + founder.urls;
  return out;
}

// Checks that all entries parse and that names and URLs are unique.
Status check_founders(const Founders& founders) {
  std::set<std::string> names, seen;
  for (const Registry::Founder& founder : founders) {
    const Result<net::UrlsMap> members = net::parse_urls_map(founder.urls);
    if (!members.ok() || members->size() != 1) return refused("discovery: invalid peer URL");
    const auto& [name, urls] = *members->begin();
    if (!names.insert(name).second) return refused("discovery: found duplicate name");
    for (const net::Url& url : urls) {
      if (!seen.insert(url.text).second) return refused("discovery cluster " + joined(founders) + " has duplicate url");
    }
  }
  return {};
}

class Joining {
 public:
  Joining(Registry& registry, const std::string& id, const std::string& urls, const std::function<void(base::Duration)>& pause)
      : registry_(registry), self_{id, urls, 0}, pause_(pause) {}

  Result<std::string> run() {
    Result<std::string> cluster = join();
    if (!cluster.ok() && registered_) (void)registry_.remove(self_.id);
    return cluster;
  }

  Result<std::string> observe() {
    for (;;) {
      const Result<size_t> size = read_size();
      if (!size.ok()) return size.status();
      const Result<Founders> found = read_founders();
      if (!found.ok()) return found.status();
      if (found->size() >= *size) return complete(*found, *size);
      wait_for_more(found->size(), *size);
    }
  }

 private:
  Result<std::string> join() {
    for (;;) {
      const Result<size_t> size = read_size();
      if (!size.ok()) return size.status();
      Result<Founders> found = read_founders();
      if (!found.ok()) return found.status();
      const auto self = std::ranges::find(*found, self_.id, &Registry::Founder::id);
      if (static_cast<size_t>(self - found->begin()) >= *size) return refused(std::string(kClusterFull));
      if (self == found->end() || self->urls != self_.urls) {
        if (Status added = add_self(*found, self - found->begin()); !added.ok()) return added;
        continue;  // Others may have come first.
      }
      if (found->size() >= *size) return complete(*found, *size);
      wait_for_more(found->size(), *size);
    }
  }

  static Result<std::string> complete(Founders found, size_t size) {
    found.resize(size);
    if (Status fit = check_founders(found); !fit.ok()) return fit;
    base::log::info("found all needed peers from discovery service", {{"clusterSize", size}, {"found-peers", size}});
    return joined(found);
  }

  void wait_for_more(size_t found, size_t size) {
    if (std::exchange(waits_for_, size - found) != size - found) {
      base::log::info("waiting for peers from discovery service", {{"clusterSize", size}, {"found-peers", found}});
    }
    pause_(kFoundersPause);
  }

  // Calls `ask` until it gives an answer or a final error.
  template <class Ask>
  auto with_retries(const char* reason, Ask ask) -> decltype(ask()) {
    for (;;) {
      auto answer = ask();
      const Status status = status_of(answer);
      if (status.ok()) tries_ = 0;
      if (status.ok() || !is_transient(status)) return answer;
      if (Status again = wait_to_retry(reason, status, &tries_); !again.ok()) return again;
    }
  }
  static Status status_of(const Status& status) { return status; }
  template <class Value>
  static Status status_of(const Result<Value>& result) {
    return result.status();
  }

  Status wait_to_retry(const char* reason, const Status& why, int* tries) {
    if (*tries == kRegistryRetriesMax) {
      base::log::error("giving up on the discovery service", {{"reason", reason}, {"error", why}});
      return refused("discovery: too many retries");
    }
    const base::Duration pause = std::chrono::seconds(1 << ++*tries);
    base::log::warn("retry connecting to discovery service",
                    {{"reason", reason}, {"error", why}, base::log::Field::duration("backoff", pause.count())});
    pause_(pause);
    return {};
  }

  Result<size_t> read_size() {
    const Result<std::string> text = with_retries("cluster status check", [this] { return registry_.size(); });
    if (text.status().code() == Code::kNotFound) return refused("discovery: size key not found");
    if (!text.ok()) return text.status();
    const char* begin = text->data() + (text->starts_with('+') ? 1 : 0);
    const char* end = text->data() + text->size();
    size_t size = 0;
    const auto read = std::from_chars(begin, end, size);
    if (read.ec != std::errc() || read.ptr != end || size == 0) return refused("discovery: size key is bad");
    return size;
  }

  // In order of registration.
  Result<Founders> read_founders() {
    Result<Founders> found = with_retries("cluster status check", [this] { return registry_.founders(); });
    if (!found.ok()) return found;
    std::ranges::stable_sort(*found, {}, &Registry::Founder::created);
    for (const Registry::Founder& founder : *found) {
      if (logged_.size() == kFoundersLoggedMax || !logged_.insert(founder.id).second) continue;
      const bool good = founder.urls.find('=') != std::string::npos;
      base::log::write(good ? base::log::Level::kInfo : base::log::Level::kWarn,
                       good ? "found peer from discovery service" : "invalid peer info returned from discovery service",
                       {{"memberKey", founder.id}, {"memberInfo", founder.urls}});
    }
    std::erase_if(*found, [](const Registry::Founder& founder) { return founder.urls.find('=') == std::string::npos; });
    return found;
  }

  Status add_self(Founders with_us, ptrdiff_t place) {
    if (registered_) {  // The service lost the entry, or answered from a lagging member.
      const Status lost(Code::kUnavailable, "the service does not show the member that was registered");
      if (Status again = wait_to_retry("register member itself", lost, &times_lost_); !again.ok()) return again;
    }
    with_us.resize(std::max(with_us.size(), static_cast<size_t>(place) + 1));
    with_us[static_cast<size_t>(place)] = self_;
    if (Status fit = check_founders(with_us); !fit.ok()) return fit;
    const Status added = with_retries("register member itself", [this] { return registry_.add(self_.id, self_.urls); });
    if (!added.ok()) return added;
    registered_ = true;
    base::log::info("register member itself successfully", {{"memberKey", self_.id}, {"memberInfo", self_.urls}});
    return {};
  }

  Registry& registry_;
  const Registry::Founder self_;
  const std::function<void(base::Duration)>& pause_;
  std::set<std::string> logged_;
  size_t waits_for_ = 0;
  int tries_ = 0, times_lost_ = 0;
  bool registered_ = false;  // by this process
};

}  // namespace

Result<std::string> join_registry(Registry& registry, const std::string& id, const std::string& urls,
                                  const std::function<void(base::Duration)>& pause) {
  Result<std::string> cluster = Joining(registry, id, urls, pause).run();
  if (cluster.ok()) {
    base::log::info("discovery joined cluster successfully", {{"cluster", *cluster}});
  } else {
    base::log::error("discovery failed to join cluster", {{"error", cluster.status()}});
  }
  return cluster;
}

Result<std::string> read_registry(Registry& registry, const std::function<void(base::Duration)>& pause) {
  return Joining(registry, "", "", pause).observe();
}

}  // namespace datadir
