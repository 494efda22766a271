#include "modes/ctl/browse/folder_walk.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "api/usage.h"
#include "client/key_requests.h"
#include "client/page_cursor.h"
#include "net/run_until.h"

namespace ctl {

using base::Status;
using client::keys_per_page;
using client::set_prefix;

namespace {

// Page size in keys. Some servers load the values of a page even for a keys-only request.
constexpr int64_t kWalkKeysMin = 32, kWalkKeysUsual = 512, kWalkKeysMax = 20'000;
// Go etcd counts all remaining keys for each page. If a page is a fixed share of them, the sum of that work is linear.
constexpr int64_t kWalkPagesPerRest = 32;
constexpr size_t kWalkPageBytesMax = 16u << 20;

// Small values may be followed by large ones, so a response with several keys has a size limit.
size_t page_bytes_max(const etcdserverpb::RangeRequest& request) { return request.limit() > 1 ? kWalkPageBytesMax : SIZE_MAX; }

// Lowers the limit of `request` if `status` says that its page was too large. False: `status` is final.
bool shorten_page(const Status& status, etcdserverpb::RangeRequest& request) {
  if (status.code() != base::Code::kResourceExhausted || request.limit() <= 1) return false;
  request.set_limit(std::max<int64_t>(request.limit() / 8, 1));
  return true;
}

}  // namespace

RangeReader range_reader(Connection& connection, const Setup& setup) {
  return [&](etcdserverpb::RangeRequest request, etcdserverpb::RangeResponse& response) {
    std::optional<base::Result<std::string>> answer;
    const auto keep = [&answer](base::Result<std::string> result) { answer = std::move(result); };
    while (!answer || shorten_page(answer->status(), request)) {
      answer.reset();
      connection.client->unary("/etcdserverpb.KV/Range", request.SerializeAsString(), client::Retry::kRead,
                               connection.deadline(setup), keep, page_bytes_max(request));
      net::run_until(connection.loop, [&answer] { return answer.has_value(); });
    }
    if (!answer->ok() || response.ParseFromString(**answer)) return answer->status();
    return Status(base::Code::kInternal, "malformed Range response");
  };
}

Status walk_folders(const WalkOptions& options, const RangeReader& read_range,
                    const std::function<Status(FolderEntry)>& visit) {
  etcdserverpb::RangeRequest request;
  set_prefix(options.prefix, request);
  request.set_keys_only(!options.sizes);
  client::PageCursor cursor(request.range_end());
  int64_t limit = kWalkKeysMin;
  std::optional<FolderEntry> open;  // the folder of the last key, which may continue
  const auto close = [&] {
    Status status;
    if (open) status = visit(std::move(*open));
    open.reset();
    return status;
  };
  for (;;) {
    request.set_limit(limit);
    etcdserverpb::RangeResponse page;
    if (Status status = read_range(request, page); !status.ok()) return status;
    for (const mvccpb::KeyValue& pair : page.kvs()) {
      const std::string& key = pair.key();
      const uint64_t bytes = options.sizes ? key.size() + pair.value().size() : 0;
      if (!open || !key.starts_with(open->name)) {
        if (Status status = close(); !status.ok()) return status;
        const size_t size = api::folder_size(key, options.prefix.size(), options.depth);
        if (size == 0) {
          if (Status status = visit({key, false, 1, bytes, pair.mod_revision()}); !status.ok()) return status;
          continue;
        }
        open = FolderEntry{key.substr(0, size), true, 0, 0};
      }
      ++open->keys;
      open->bytes += bytes;
    }
    if (options.sizes) {
      // These pages stay small, because Go etcd builds one whole even if its values turn out too large to be received.
      if (!cursor.advance(page, request)) return close();
      if (!page.kvs().empty()) limit = keys_per_page(page, std::min(limit * 2, kWalkKeysUsual));
      continue;
    }
    if (!page.more() || page.kvs().empty()) return close();
    const int64_t keys_max = std::clamp(page.count() / kWalkPagesPerRest, kWalkKeysUsual, kWalkKeysMax);
    limit = std::min(limit * 2, keys_max);
    request.set_key(page.kvs().rbegin()->key() + '\0');
    if (!open) continue;
    // The page ended inside a folder. Let the server count its keys, and start the next page after it.
    const base::Result<uint64_t> counted = count_keys(read_range, open->name);
    if (!counted.ok()) return counted.status();
    open->keys = std::max(open->keys, *counted);
    request.set_key(client::prefix_range_end(open->name));
    if (Status status = close(); !status.ok()) return status;
    if (std::cmp_greater(*counted, keys_max)) limit = kWalkKeysMin;
  }
}

base::Result<uint64_t> count_keys(const RangeReader& read_range, const std::string& prefix) {
  etcdserverpb::RangeRequest request;
  set_prefix(prefix, request);
  request.set_count_only(true);
  etcdserverpb::RangeResponse response;
  if (Status status = read_range(request, response); !status.ok()) return status;
  return static_cast<uint64_t>(response.count());
}

}  // namespace ctl
