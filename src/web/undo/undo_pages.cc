#include "web/undo/undo_pages.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "auth/errors.h"
#include "client/undo/recent_revisions.h"
#include "client/undo/undo.h"
#include "member/access/access.h"
#include "member/errors.h"
#include "mvcc/request.h"
#include "net/spawn.h"
#include "net/timer_wait.h"
#include "net/wake.h"
#include "web/gateway.h"
#include "web/rest/rest.h"
#include "web/rest/rest_request.h"
#include "web/undo/local_cluster.h"
#include "web/undo/undo_report.h"

namespace web {

using base::Result;
using base::Status;

namespace {

constexpr auto kUndoProgressInterval = std::chrono::milliseconds(250);

enum class UndoRoute : uint8_t { kDeletions, kPreview, kApply };

struct UndoQuery {
  UndoRoute route = UndoRoute::kDeletions;
  std::string prefix, search;
  int64_t after = 0, before = 0, revision = 0, leased = 0;
};

std::optional<UndoRoute> find_undo_route(std::string_view name) {
  if (name == "deletions") return UndoRoute::kDeletions;
  if (name == "preview") return UndoRoute::kPreview;
  if (name == "apply") return UndoRoute::kApply;
  return std::nullopt;
}

Result<UndoQuery> read_undo_query(UndoRoute route, const Target& target) {
  if (Status decodes = check_query_decodes(target.raw_query); !decodes.ok()) return decodes;
  UndoQuery query;
  query.route = route;
  query.prefix = target.value("prefix");
  query.search = target.value("search");
  for (const auto& [name, field] : {std::pair{"after", &query.after},
                                    {"before", &query.before},
                                    {"revision", &query.revision},
                                    {"leased", &query.leased}}) {
    const Result<int64_t> number = read_number(target, name, 0);
    if (!number.ok()) return number.status();
    *field = *number;
  }
  // Revision 1 is the empty store.
  if (route != UndoRoute::kDeletions && query.revision < 2) {
    return Status(base::Code::kInvalidArgument, "revision takes a number above 1");
  }
  return query;
}

rpc::HttpResponse undo_refusal(const Status& status) { return plain_error(rest_status(status), std::string(status.text())); }

}  // namespace

// One request, from its admission to its last line.
class UndoPages::Run {
 public:
  Run(UndoPages& pages, std::shared_ptr<rpc::HttpCall> call, rpc::Metadata headers, rpc::LocalCaller caller, UndoQuery query)
      : parts_(pages.parts_),
        call_(std::move(call)),
        headers_(std::move(headers)),
        query_(std::move(query)),
        running_(is_list() ? pages.lists_ : pages.undos_),
        // An undo is stopped through its report instead, so that it can still take back a put that raced with a delete.
        cluster_(parts_.home, parts_.services, std::move(caller),
                 [this] { return query_.route == UndoRoute::kApply || !call_->closed(); }),
        report_({.is_wanted = [this] { return !call_->closed(); }, .may_write = std::bind_front(&Run::may_write, this)}),
        progress_timer_(parts_.home),
        turn_(parts_.home) {}

  static asio::awaitable<void> serve(std::shared_ptr<Run> self) {
    const Status admitted = co_await self->admit();
    if (!admitted.ok()) co_return finish_with(*self->call_, self->headers_, undo_refusal(admitted));
    self->headers_.add("Content-Type", "application/x-ndjson");
    self->headers_.add("Cache-Control", "no-store");
    self->headers_.add("X-Accel-Buffering", "no");
    self->call_->begin(200, std::move(self->headers_));
    net::spawn(self->parts_.home.get_executor(), "undo progress", send_progress(self));
    std::string report = co_await self->work();
    self->running_.remove(self.get());
    if (!self->running_.empty()) self->running_.front()->turn_.notify();
    self->is_done_ = true;
    self->progress_timer_.cancel();
    (void)co_await self->call_->write(std::move(report));
    self->call_->end();
  }

 private:
  bool is_list() const { return query_.route == UndoRoute::kDeletions; }

  // --- permissions: they only select the keys, because the services check each call ---

  member::Caller caller_now() const { return {nullptr, {user_, parts_.access.store().revision()}}; }

  bool may_write(std::string_view key) const {
    member::Caller caller = caller_now();
    return parts_.access.check_keys(caller, auth::Right::kWrite, {key, {}}).ok();
  }

  // A watch is refused unless its whole range is readable.
  Status find_readable_keys() {
    const client::KeySpan wanted = client::KeySpan::of_prefix(query_.prefix);
    member::Caller caller = caller_now();
    for (std::string from = wanted.begin;; from = keys_.back().end) {
      const Result<std::optional<auth::KeyRanges::Part>> found = parts_.access.readable_from(caller, from);
      if (!found.ok()) return found.status();
      const std::optional<auth::KeyRanges::Part>& part = *found;
      if (!part || (!wanted.end.empty() && part->begin >= wanted.end)) break;
      const bool is_last = part->end.empty() || (!wanted.end.empty() && part->end >= wanted.end);
      keys_.push_back({std::string(part->begin), is_last ? wanted.end : std::string(part->end)});
      if (is_last) break;
    }
    if (keys_.empty()) return auth::errors::denied();
    covers_all_ = keys_.front().key() == wanted.key() && keys_.front().end == wanted.end;
    return {};
  }

  // Takes one of the places, which only a user who may read some of the keys can get.
  asio::awaitable<Status> admit() {
    Result<std::string> user = co_await cluster_.user();
    if (!user.ok()) co_return explain(user.status());
    user_ = std::move(*user);
    if (Status found = find_readable_keys(); !found.ok()) co_return found;
    // Each typed character starts a new search. A list whose client has disconnected ends before it allocates memory.
    const auto has_place = [](const Run* run) { return !run->is_list() || !run->call_->closed(); };
    const auto taken = static_cast<size_t>(std::ranges::count_if(running_, has_place));
    if (taken >= (is_list() ? kListsMax : kUndosMax)) co_return member::errors::too_many_requests();
    running_.push_back(this);
    co_return Status();
  }

  // --- the work ---

  Status explain(const Status& failure) const { return parts_.services.is_stopping() ? member::errors::stopped() : failure; }

  // Returns the last line.
  asio::awaitable<std::string> work() {
    base::JsonWriter json;
    json.begin_object().field("done", true).field("covers_all", covers_all_);
    Status status;
    if (is_list()) {
      status = co_await list_deletions(json);
    } else {
      status = co_await undo_revision();
      query_.route == UndoRoute::kPreview ? report_.write_preview(json) : report_.write_outcome(json);
    }
    if (!status.ok()) json.field("error", std::string(explain(status).text()));
    co_return json.end_object().take() + "\n";
  }

  asio::awaitable<Status> list_deletions(base::JsonWriter& json) {
    if (running_.front() != this) co_await turn_.wait();
    client::RevisionQuery query;
    query.keys = std::move(keys_);
    query.only_deletes = true;
    query.before = query_.before;
    query.after = query_.after;
    query.with_stamps = true;
    query.search = query_.search;
    client::LiveHistory history(cluster_);
    const Result<client::RecentRevisions> recent = co_await client::recent_revisions(history, std::move(query));
    if (recent.ok()) write_deletions(*recent, json);
    co_return recent.status();
  }

  asio::awaitable<Status> undo_revision() {
    client::LiveHistory history(cluster_);
    const Result<client::LiveHistory::Bounds> bounds = co_await history.bounds(keys_.front());
    if (!bounds.ok()) co_return bounds.status();
    if (query_.revision > bounds->current) co_return mvcc::errors::future_revision();
    if (query_.revision <= bounds->oldest) co_return mvcc::errors::compacted();
    client::UndoRequest request;
    request.changes.set_revisions({{query_.revision, query_.revision}});
    request.keys = std::move(keys_);
    request.drops_ended_leases = query_.leased != 0;
    request.window_bytes = parts_.window_bytes;
    request.write.dry_run = query_.route == UndoRoute::kPreview;
    co_return co_await client::undo(cluster_, history, std::move(request), report_);
  }

  // The lines also tell the page that the member is alive. One that does not fit is dropped.
  static asio::awaitable<void> send_progress(std::shared_ptr<Run> self) {
    while (!self->is_done_) {
      (void)self->call_->try_write(base::flat_json({{"keys", self->report_.counts.total()}}) + "\n");
      if (self->call_->closed()) self->turn_.notify();
      self->progress_timer_.expires_after(kUndoProgressInterval);
      co_await net::await_expiry(self->progress_timer_);
    }
  }

  const Parts parts_;
  const std::shared_ptr<rpc::HttpCall> call_;
  rpc::Metadata headers_;
  const UndoQuery query_;
  std::list<Run*>& running_;  // requests of this kind
  LocalCluster cluster_;
  UndoReport report_;
  asio::steady_timer progress_timer_;
  net::Wake turn_;
  std::string user_;
  std::vector<client::KeySpan> keys_;
  bool covers_all_ = false, is_done_ = false;
};

void UndoPages::serve(std::string_view route, std::shared_ptr<rpc::HttpCall> call, const Target& target,
                      rpc::Metadata headers) {
  const std::optional<UndoRoute> found = find_undo_route(route);
  if (!found) return finish_with(*call, headers, not_found());
  const char* const method = *found == UndoRoute::kApply ? "POST" : "GET";
  if (call->request().method != method) return finish_with(*call, headers, method_not_allowed(method));
  Result<UndoQuery> query = read_undo_query(*found, target);
  if (!query.ok()) return finish_with(*call, headers, undo_refusal(query.status()));
  Result<rpc::LocalCaller> caller = gateway_caller(call->request(), /*by_certificate=*/true);
  if (!caller.ok()) return finish_with(*call, headers, undo_refusal(caller.status()));
  auto run = std::make_shared<Run>(*this, std::move(call), std::move(headers), std::move(*caller), std::move(*query));
  net::spawn(parts_.home.get_executor(), "console undo", Run::serve(std::move(run)));
}

}  // namespace web
