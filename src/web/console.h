// The web console at /ui/, built from the files in src/web/page, with its private copy of the JSON API at /ui/v3/, the
// members' history at /ui/history and undo at /ui/undo/. Other origins cannot frame it, inject scripts or call it
// (Pages::admit_origin; calls also need a header that forms and images cannot send).
// A download instead needs a ticket from such a call (transfer/downloads.h). Permissions are checked as for every other call.
// Owner: core loop.
#pragma once

#include <memory>
#include <string_view>

#include "cluster/memory_plan.h"
#include "member/components.h"
#include "rpc/server.h"
#include "web/activity_pages.h"
#include "web/gateway.h"
#include "web/http_access.h"
#include "web/page_files.h"
#include "web/transfer/downloads.h"
#include "web/undo/undo_pages.h"

namespace web {

inline constexpr std::string_view kConsoleRoot = "/ui/";

// The static file at a request's path; null if there is none.
const PageFile* find_console_file(std::string_view path);
rpc::HttpResponse console_file_response(const rpc::HttpRequest& request, const PageFile& file);

class Console {
 public:
  // `services`, `history` and `parts` outlive this.
  Console(asio::io_context& home, std::shared_ptr<Gateway> gateway, rpc::LocalCalls& services, ActivityPages& activity,
          const member::Components& parts, size_t body_bytes_max)
      : gateway_(std::move(gateway)),
        services_(services),
        activity_(activity),
        parts_(parts),
        undo_({.home = home,
               .services = services,
               .access = parts.access,
               .window_bytes = cluster::plan_memory(parts.config).undo_keys}),
        transfer_{.home = home, .services = services, .components = parts, .body_bytes_max = body_bytes_max},
        downloads_(transfer_) {}
  // Answers a request for any other path below /ui/; `headers` are added to every response.
  void serve(std::shared_ptr<rpc::HttpCall> call, Target target, rpc::Metadata headers);

 private:
  const std::shared_ptr<Gateway> gateway_;
  rpc::LocalCalls& services_;
  ActivityPages& activity_;
  const member::Components& parts_;
  UndoPages undo_;
  const TransferParts transfer_;
  Downloads downloads_;
};

}  // namespace web
