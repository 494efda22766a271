#include "discovery/registry.h"

#include <algorithm>
#include <charconv>
#include <set>

#include "base/log.h"
#include "base/text/trimmed.h"
#include "net/url.h"

namespace discovery {
namespace {

using base::Code;
using base::Result;
using base::Status;
using Founders = std::vector<Registry::Founder>;

constexpr size_t kFoundersLoggedMax = 1000;

Status discovery_error(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }
bool is_transient(const Status& status) {
  return status.code() == Code::kUnavailable || status.code() == Code::kDeadlineExceeded;
}

std::string to_initial_cluster(const Founders& founders) {
  std::string out;
  for (const Registry::Founder& founder : founders) out += (out.empty() ? "" : ",") + founder.urls;
  return out;
}

// Checks that all entries parse and that names and URLs are unique.
Status check_founders(const Founders& founders) {
  std::set<std::string> names, seen;
  for (const Registry::Founder& founder : founders) {
    const Result<net::UrlsMap> members = net::parse_urls_map(founder.urls);
    if (!members.ok() || members->size() != 1) return discovery_error("discovery: invalid peer URL");
    const auto& [name, urls] = *members->begin();
    if (!names.insert(name).second) return discovery_error("discovery: found duplicate name");
    for (const net::Url& url : urls) {
      if (!seen.insert(url.text).second)
        return discovery_error("discovery cluster " + to_initial_cluster(founders) + " has duplicate url");
    }
  }
  return {};
}

class RegistryClient {
 public:
  RegistryClient(Registry& registry, const std::string& id, const std::string& urls,
                 const std::function<void(base::Duration)>& sleep)
      : registry_(registry), self_{id, urls, 0}, sleep_(sleep) {}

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
      if (static_cast<size_t>(self - found->begin()) >= *size) {
        return Status(Code::kInvalidArgument, "discovery: cluster is full", base::Cause::kClusterFull);
      }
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
    if (Status checked = check_founders(found); !checked.ok()) return checked;
    base::log::info("found all needed peers from discovery service",
                    {{"clusterSize", size}, {"found-peers", size}, base::log::shown()});
    return to_initial_cluster(found);
  }

  void wait_for_more(size_t found, size_t size) {
    if (std::exchange(missing_logged_, size - found) != size - found) {
      base::log::info("waiting for peers from discovery service",
                      {{"clusterSize", size}, {"found-peers", found}, base::log::shown()});
    }
    sleep_(kFoundersPollInterval);
  }

  // Calls `request` until it succeeds or fails with a final error.
  template <class Request>
  auto with_retries(const char* reason, Request request) -> decltype(request()) {
    for (;;) {
      auto result = request();
      const Status status = status_of(result);
      if (status.ok()) retries_ = 0;
      if (status.ok() || !is_transient(status)) return result;
      wait_to_retry(reason, status, &retries_);
    }
  }
  static Status status_of(const Status& status) { return status; }
  template <class Value>
  static Status status_of(const Result<Value>& result) {
    return result.status();
  }

  void wait_to_retry(const char* reason, const Status& why, int* retries) {
    *retries = std::min(*retries + 1, kRegistryDoublingsMax);
    const base::Duration backoff = std::chrono::seconds(1 << *retries);
    base::log::warn("retry connecting to discovery service",
                    {{"reason", reason}, {"error", why}, base::log::Field::duration("backoff", backoff.count())});
    sleep_(backoff);
  }

  Result<size_t> read_size() {
    const Result<std::string> text = with_retries("cluster status check", [this] { return registry_.size(); });
    if (text.status().code() == Code::kNotFound) return discovery_error("discovery: size key not found");
    if (!text.ok()) return text.status();
    const std::string_view number = base::trimmed(*text);
    const char* begin = number.data() + (number.starts_with('+') ? 1 : 0);
    const char* end = number.data() + number.size();
    size_t size = 0;
    const auto read = std::from_chars(begin, end, size);
    if (read.ec != std::errc() || read.ptr != end || size == 0) return discovery_error("discovery: size key is bad");
    return size;
  }

  // In order of registration.
  Result<Founders> read_founders() {
    Result<Founders> found = with_retries("cluster status check", [this] { return registry_.founders(); });
    if (!found.ok()) return found;
    std::ranges::stable_sort(*found, {}, &Registry::Founder::created);
    for (const Registry::Founder& founder : *found) {
      if (logged_.size() == kFoundersLoggedMax || !logged_.insert(founder.id).second) continue;
      const bool is_valid = founder.urls.find('=') != std::string::npos;
      base::log::write(is_valid ? base::log::Level::kInfo : base::log::Level::kWarn,
                       is_valid ? "found peer from discovery service" : "invalid peer info returned from discovery service",
                       {{"memberKey", founder.id}, {"memberInfo", founder.urls}});
    }
    std::erase_if(*found, [](const Registry::Founder& founder) { return founder.urls.find('=') == std::string::npos; });
    return found;
  }

  Status add_self(Founders founders, ptrdiff_t position) {
    if (registered_) {  // The service lost the entry, or answered from a lagging member.
      const Status lost(Code::kUnavailable, "the service does not show the member that was registered");
      wait_to_retry("register member itself", lost, &times_lost_);
    }
    founders.resize(std::max(founders.size(), static_cast<size_t>(position) + 1));
    founders[static_cast<size_t>(position)] = self_;
    if (Status checked = check_founders(founders); !checked.ok()) return checked;
    Status added = with_retries("register member itself", [this] { return registry_.add(self_.id, self_.urls); });
    if (added.code() == Code::kAlreadyExists) added = check_existing_entry();
    if (!added.ok()) return added;
    registered_ = true;
    base::log::info("register member itself successfully", {{"memberKey", self_.id}, {"memberInfo", self_.urls}});
    return {};
  }

  // The entry with our id is our own, from an attempt whose response was lost, unless it has other URLs.
  Status check_existing_entry() {
    const Result<Founders> found = read_founders();
    if (!found.ok()) return found.status();
    const auto entry = std::ranges::find(*found, self_.id, &Registry::Founder::id);
    if (entry == found->end() || entry->urls == self_.urls) return {};
    registered_ = false;
    return discovery_error("discovery: found duplicate id");
  }

  Registry& registry_;
  const Registry::Founder self_;
  const std::function<void(base::Duration)>& sleep_;
  std::set<std::string> logged_;
  size_t missing_logged_ = 0;
  int retries_ = 0, times_lost_ = 0;
  bool registered_ = false;  // by this process
};

}  // namespace

Result<std::string> join_registry(Registry& registry, const std::string& id, const std::string& urls,
                                  const std::function<void(base::Duration)>& sleep) {
  Result<std::string> cluster = RegistryClient(registry, id, urls, sleep).run();
  if (cluster.ok()) {
    base::log::info("discovery joined cluster successfully", {{"cluster", *cluster}});
  } else {
    base::log::error("discovery failed to join cluster", {{"error", cluster.status()}});
  }
  return cluster;
}

Result<std::string> read_registry(Registry& registry, const std::function<void(base::Duration)>& sleep) {
  return RegistryClient(registry, "", "", sleep).observe();
}

}  // namespace discovery
