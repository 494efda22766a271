#include "modes/ctl/browse/folder_walk.h"

#include <algorithm>
#include <optional>

#include "api/usage.h"
#include "client/key_requests.h"

namespace ctl {

using base::Status;
using client::keys_per_page;
using client::set_prefix;

namespace {

// Page size in keys. Some servers load the values of a page even for a keys-only request.
constexpr int64_t kWalkKeysMax = 512, kWalkKeysMin = 32;

}  // namespace

RangeReader range_reader(Connection& connection, const Setup& setup) {
  return [&](const etcdserverpb::RangeRequest& request, etcdserverpb::RangeResponse& response) {
    return connection.client->call("/etcdserverpb.KV/Range", request, client::Retry::kRead, connection.deadline(setup),
                                   response);
  };
}

Status walk_folders(const WalkOptions& options, const RangeReader& read_range,
                    const std::function<Status(FolderEntry)>& visit) {
  etcdserverpb::RangeRequest request;
  set_prefix(options.prefix, request);
  request.set_keys_only(!options.sizes);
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
          if (Status status = visit({key, false, 1, bytes}); !status.ok()) return status;
          continue;
        }
        open = FolderEntry{key.substr(0, size), true, 0, 0};
      }
      ++open->keys;
      open->bytes += bytes;
    }
    if (!page.more() || page.kvs().empty()) return close();
    limit = std::min(limit * 2, kWalkKeysMax);
    if (options.sizes) limit = keys_per_page(page, limit);
    request.set_key(page.kvs().rbegin()->key() + '\0');
    if (!open || options.sizes) continue;
    // The page ended inside a folder. Let the server count its keys, and start the next page after it.
    etcdserverpb::RangeRequest count;
    set_prefix(open->name, count);
    count.set_count_only(true);
    etcdserverpb::RangeResponse counted;
    if (Status status = read_range(count, counted); !status.ok()) return status;
    open->keys = std::max(open->keys, static_cast<uint64_t>(counted.count()));
    request.set_key(count.range_end());
    if (Status status = close(); !status.ok()) return status;
    if (counted.count() > kWalkKeysMax) limit = kWalkKeysMin;
  }
}

}  // namespace ctl
