#include "web/debug/recent_requests.h"

#include <charconv>
#include <cstdio>

#include "base/log_time.h"

namespace web {
namespace {

struct Column {
  base::Duration from;
  const char* title;
};
constexpr Column kColumns[] = {{std::chrono::seconds(0), "&ge;0s"},          {std::chrono::milliseconds(50), "&ge;0.05s"},
                               {std::chrono::milliseconds(100), "&ge;0.1s"}, {std::chrono::milliseconds(200), "&ge;0.2s"},
                               {std::chrono::milliseconds(500), "&ge;0.5s"}, {std::chrono::seconds(1), "&ge;1s"},
                               {std::chrono::seconds(10), "&ge;10s"},        {std::chrono::seconds(100), "&ge;100s"}};
constexpr size_t kErrors = std::size(kColumns);

// "/etcdserverpb.KV/Range" -> "grpc.Recv.etcdserverpb.KV"
std::string family_of(std::string_view path) {
  const size_t end = path.rfind('/');
  return "grpc.Recv." + std::string(path.substr(1, end - 1));
}

bool is_loopback(std::string_view peer) { return peer.starts_with("127.") || peer.starts_with("[::1]"); }

std::string row(const std::string& when, const std::string& elapsed, const std::string& what) {
  return "<tr><td>" + when + "</td><td>" + elapsed + "</td><td>" + html_escape(what) + "</td></tr>\n";
}

std::string link(const std::string& query, const std::string& text) { return "<a href=\"?" + query + "\">" + text + "</a>"; }

}  // namespace

void RecentRequests::add(const rpc::FinishedUnary& call, std::string content, int64_t now_unix_ns) {
  if (content.size() > kTextBytesMax) content.replace(kTextBytesMax, content.npos, "...");
  const auto record = std::make_shared<const Call>(
      Call{std::string(call.context.path), std::string(call.context.peer), std::move(content),
           call.status.ok() ? "" : std::string(call.status.text()), now_unix_ns - call.took.count(), call.took});
  Columns& columns = families_[family_of(call.context.path)];
  for (size_t i = 0; i < columns.size(); ++i) {
    if (i == kErrors ? call.status.ok() : call.took < kColumns[i].from) continue;
    columns[i].push_front(record);
    if (columns[i].size() > kCallsPerColumnMax) columns[i].pop_back();
  }
}

std::string RecentRequests::table_row(const std::string& family, const Columns& columns) {
  std::string out = "<tr><td>" + html_escape(family) + "</td>";
  for (size_t i = 0; i < columns.size(); ++i) {
    const std::string title = std::string("[") + (i == kErrors ? "errors" : kColumns[i].title) + "]";
    out +=
        "<td>" + (columns[i].empty() ? title : link("fam=" + escape_path(family) + "&b=" + std::to_string(i), title)) + "</td>";
  }
  return out + "</tr>\n";
}

std::string RecentRequests::rows(const Call& call, bool expanded) {
  char took[32];
  (void)std::snprintf(took, sizeof took, "%.6f", static_cast<double>(call.took.count()) / 1e9);
  std::string out = row(base::log::timestamp(call.began_unix_ns), took, call.path);
  if (!expanded) return out;
  out += row("", "", "... RPC: from " + call.peer);
  if (!call.content.empty()) out += row("", "", "... recv: " + call.content);
  return out + row("", "", "... " + (call.error.empty() ? "OK" : call.error));
}

rpc::HttpResponse RecentRequests::page(const rpc::HttpRequest& request, const Target& target) const {
  if (!is_loopback(request.peer)) return plain_error(401, "not allowed");
  std::string out = "<html>\n<head><title>/debug/requests</title></head>\n<body>\n<h1>/debug/requests</h1>\n<table>\n";
  for (const auto& [family, columns] : families_) out += table_row(family, columns);
  out += "</table>\n";
  const auto chosen = families_.find(target.value("fam"));
  size_t column = 0;
  const std::string_view number = target.value("b");
  (void)std::from_chars(number.data(), number.data() + number.size(), column);
  if (chosen != families_.end() && column < chosen->second.size()) {
    const std::string query = "fam=" + escape_path(chosen->first) + "&b=" + std::to_string(column);
    out += "<hr>\n<h3>Family: " + html_escape(chosen->first) + "</h3>\n" + link(query, "[Summary]") + " " +
           link(query + "&exp=1", "[Expanded]") + "\n<table>\n<tr><th>When</th><th>Elapsed&nbsp;(s)</th></tr>\n";
    for (const auto& call : chosen->second[column]) out += rows(*call, target.value("exp") == "1");
    out += "</table>\n";
  }
  rpc::HttpResponse response = with_body("text/html; charset=utf-8", out + "</body>\n</html>\n");
  response.headers.add("X-Content-Type-Options", "nosniff");
  return response;
}

}  // namespace web
