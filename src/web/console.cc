#include "web/console.h"

#include "base/bytes.h"
#include "base/crc32c.h"
#include "web/access_pages.h"
#include "web/lease_pages.h"
#include "web/transfer/import_page.h"

namespace web {
namespace {

// Only this origin's scripts, styles and responses are allowed, and no string can become markup or code.
constexpr std::string_view kPolicy =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; "
    "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

void add_console_headers(rpc::Metadata& headers) {
  headers.append("Content-Security-Policy", kPolicy);
  headers.append("X-Frame-Options", "DENY");
  headers.append("X-Content-Type-Options", "nosniff");
  headers.append("Referrer-Policy", "no-referrer");
  headers.append("Cross-Origin-Resource-Policy", "same-origin");
  headers.append("Cross-Origin-Opener-Policy", "same-origin");
}

}  // namespace

void Console::serve(std::shared_ptr<rpc::HttpCall> call, Target target, rpc::Metadata headers) {
  const rpc::HttpRequest& request = call->request();
  add_console_headers(headers);
  const std::string path = target.path.substr(kConsoleRoot.size());
  if (path == "download") return downloads_.serve_file(std::move(call), target, std::move(headers));
  const bool is_undo = path.starts_with(UndoPages::kRoot), is_transfer = path == "import" || path == "downloads";
  if (path.starts_with("v3/") || path == "history" || path == "access" || path == "logout" || is_undo || is_transfer ||
      is_lease_page(path)) {
    if (request.headers.find("x-etcd-console").empty() || request.upgrade) {
      return finish_with(*call, headers, plain_error(403, "this path is reserved for the console; use /v3/"));
    }
    if (path == "history") return activity_.serve_cluster(services_, call, target, headers);
    if (path == "access") return serve_access(parts_, services_, call, headers);
    if (path == "logout") return serve_logout(parts_, services_, call, headers);
    if (is_undo) return undo_.serve(path.substr(UndoPages::kRoot.size()), std::move(call), target, std::move(headers));
    if (path == "import") return serve_import(transfer_, std::move(call), target, std::move(headers));
    if (path == "downloads") return downloads_.serve(std::move(call), target, std::move(headers));
    if (is_lease_page(path)) return serve_lease_page(services_, parts_, std::move(call), std::move(target), std::move(headers));
    target.path = "/" + path;
    return gateway_->serve(std::move(call), target, std::move(headers), /*by_certificate=*/true);
  }
  finish_with(*call, headers, not_found());
}

const PageFile* find_console_file(std::string_view path) {
  if (!path.starts_with(kConsoleRoot)) return nullptr;
  return find_page_file(path == kConsoleRoot ? "index.html" : path.substr(kConsoleRoot.size()));
}

rpc::HttpResponse console_file_response(const rpc::HttpRequest& request, const PageFile& file) {
  const bool is_read = request.method == "GET" || request.method == "HEAD";
  rpc::HttpResponse response = is_read ? rpc::HttpResponse() : method_not_allowed("GET, HEAD");
  add_console_headers(response.headers);
  if (!is_read) return response;
  // Browsers revalidate on each load; the body is sent only if the file has changed.
  const std::string etag = '"' + base::hex(base::crc32c(file.text)) + '"';
  response.headers.add("ETag", etag);
  response.headers.add("Cache-Control", "no-cache");
  if (request.headers.find("if-none-match") == etag) {
    response.status = 304;
  } else {
    response.headers.add("Content-Type", std::string(file.type));
    response.body = file.text;
  }
  return response;
}

}  // namespace web
