// The files that the console offers, in the bytes of `etcdctl export` and `etcdctl snapshot save`. Each is produced as it is
// read. Its size is found first: the browser can then show progress, and can tell a broken transfer from a complete one even
// behind a proxy that speaks HTTP/1.0. Owner: core loop.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "web/user_calls.h"

namespace web {

class DownloadFile {
 public:
  virtual ~DownloadFile() = default;
  // One step towards the size; true once it is known. The first step meets any refusal.
  virtual asio::awaitable<base::Result<bool>> measure() = 0;
  // The next bytes; none at the end. REQUIRES: the size is known.
  virtual asio::awaitable<base::Result<std::string>> read() = 0;
  // Ends a step that waits.
  virtual void cancel() {}

  // These grow while the file is measured.
  uint64_t size_bytes() const { return size_bytes_; }
  uint64_t keys() const { return keys_; }  // 0 for a snapshot
  // An export of the member's own copy, which no quorum has confirmed as the newest.
  bool is_local() const { return is_local_; }

 protected:
  uint64_t size_bytes_ = 0, keys_ = 0;
  bool is_local_ = false;
};

// The keys with `prefix`, all at the revision of the first step.
std::shared_ptr<DownloadFile> open_export_file(const UserCalls& calls, const std::string& prefix);
std::shared_ptr<DownloadFile> open_snapshot_file(const UserCalls& calls);

// "app/db/" gives "etcd-app-db.jsonl". Only letters, digits and visible characters beyond ASCII are kept, and not too many.
std::string export_file_name(std::string_view prefix);

}  // namespace web
