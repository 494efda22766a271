#include "web/transfer/downloads.h"

#include <openssl/crypto.h>
#include <openssl/rand.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <optional>

#include "base/bytes.h"
#include "base/json/writer.h"
#include "base/text/percent.h"
#include "base/verify.h"
#include "mvcc/store.h"
#include "net/spawn.h"
#include "web/gateway.h"
#include "web/transfer/download_file.h"

namespace web {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr auto kTicketLifetime = std::chrono::seconds(20);
// Each holds a page of keys, or a view of the store. The limit is per user, so that nobody can keep root from a snapshot.
constexpr ptrdiff_t kDownloadsPerUserMax = 4;
constexpr ptrdiff_t kEndedDownloadsMax = 256;  // kept until their pages have seen the result

std::string random_download_secret() {
  std::array<unsigned char, 16> bytes{};
  VERIFY(RAND_bytes(bytes.data(), bytes.size()) == 1);
  return base::hex_bytes(std::string(bytes.begin(), bytes.end()));
}

bool is_same_secret(std::string_view secret, std::string_view shown) {
  return secret.size() == shown.size() && CRYPTO_memcmp(secret.data(), shown.data(), secret.size()) == 0;
}

}  // namespace

// One ordered file. Its coroutines check the state after each wait, because end() may have come meanwhile.
class Download : public std::enable_shared_from_this<Download> {
 public:
  enum class State : uint8_t { kMeasuring, kReady, kSending, kSent, kCanceled, kExpired, kFailed };

  Download(asio::io_context& home, std::string user, std::string name, std::shared_ptr<DownloadFile> file)
      : user_(std::move(user)), name_(std::move(name)), file_(std::move(file)), expiry_(home) {}

  const std::string& user() const { return user_; }
  bool has_ended() const { return file_ == nullptr; }
  bool has_id(std::string_view id) const { return is_same_secret(id_, id); }
  bool accepts(std::string_view ticket) const { return state_ == State::kReady && is_same_secret(ticket_, ticket); }

  std::string progress_json() const {
    constexpr std::array kStateNames = {"measuring", "ready", "sending", "sent", "canceled", "expired", "failed"};
    return base::flat_json({{"state", kStateNames[static_cast<size_t>(state_)]},
                            {"size", size_bytes_},
                            {"sent", sent_bytes_},
                            {"keys", keys_},
                            {"error", failure_.text()}});
  }

  // Answers the order after the first step, and goes on until the file is ready.
  static asio::awaitable<void> prepare(std::shared_ptr<Download> self, std::shared_ptr<rpc::HttpCall> order,
                                       rpc::Metadata headers) {
    co_await self->measure_step();
    if (order->closed()) self->end(State::kCanceled);
    finish_with(*order, headers, self->failure_.ok() ? transfer_answer(self->order_json()) : transfer_refusal(self->failure_));
    order.reset();
    while (self->state_ == State::kMeasuring) co_await self->measure_step();
  }

  // Uses up the ticket.
  static asio::awaitable<void> send(std::shared_ptr<Download> self, std::shared_ptr<rpc::HttpCall> call,
                                    rpc::Metadata headers) {
    self->begin_sending(*call, std::move(headers));
    while (self->state_ == State::kSending) co_await self->send_step(*call);
    if (self->state_ == State::kSent) {
      call->end();
    } else {
      call->break_off();
    }
  }

  void end(State state, Status failure = Status()) {
    if (has_ended()) return;
    state_ = state;
    failure_ = std::move(failure);
    expiry_.cancel();
    std::exchange(file_, nullptr)->cancel();
  }

 private:
  std::string order_json() const { return base::flat_json({{"id", id_}, {"ticket", ticket_}, {"is_local", is_local_}}); }

  asio::awaitable<void> measure_step() {
    const std::shared_ptr<DownloadFile> file = file_;
    const Result<bool> is_measured = co_await file->measure();
    if (!is_measured.ok()) end(State::kFailed, is_measured.status());
    if (has_ended()) co_return;
    size_bytes_ = file->size_bytes();
    keys_ = file->keys();
    is_local_ = file->is_local();
    if (*is_measured) await_ticket();
  }

  void await_ticket() {
    state_ = State::kReady;
    expiry_.expires_after(kTicketLifetime);
    expiry_.async_wait([weak = weak_from_this()](const asio::error_code&) {
      const std::shared_ptr<Download> self = weak.lock();
      if (self != nullptr && self->state_ == State::kReady) self->end(State::kExpired);
    });
  }

  void begin_sending(rpc::HttpCall& call, rpc::Metadata headers) {
    state_ = State::kSending;
    headers.add("Content-Type", "application/octet-stream");
    headers.add("Content-Disposition", "attachment; filename*=UTF-8''" + base::percent_encoded(name_));
    headers.add("Content-Length", std::to_string(size_bytes_));
    headers.add("Cache-Control", "no-store");
    call.begin(200, std::move(headers));
  }

  asio::awaitable<void> send_step(rpc::HttpCall& call) {
    if (sent_bytes_ == size_bytes_) co_return end(State::kSent);
    const std::shared_ptr<DownloadFile> file = file_;
    Result<std::string> piece = co_await file->read();
    if (!piece.ok()) co_return end(State::kFailed, piece.status());
    const size_t bytes = piece->size();
    if (bytes == 0 || bytes > size_bytes_ - sent_bytes_) {
      co_return end(State::kFailed, Status(Code::kInternal, "the file differs from its measured size"));
    }
    const Status written = co_await call.write(std::move(*piece));
    sent_bytes_ += bytes;
    // A client may close its connection as soon as it has the last byte, before write() returns.
    if (!written.ok() && sent_bytes_ < size_bytes_) end(State::kCanceled);
  }

  const std::string id_ = random_download_secret(), ticket_ = random_download_secret();
  const std::string user_, name_;
  std::shared_ptr<DownloadFile> file_;  // null once the download has ended
  asio::steady_timer expiry_;
  State state_ = State::kMeasuring;
  Status failure_;
  uint64_t size_bytes_ = 0, sent_bytes_ = 0, keys_ = 0;
  bool is_local_ = false;
};

namespace {

using DownloadList = std::list<std::shared_ptr<Download>>;

// `prefix`: that of an export; nullopt for a snapshot.
Result<std::shared_ptr<Download>> add_download(const TransferParts& parts, DownloadList& all, const UserCalls& calls,
                                               const std::string& user, const std::optional<std::string>& prefix) {
  const auto is_open_for_user = [&user](const auto& download) { return !download->has_ended() && download->user() == user; };
  if (std::ranges::count_if(all, is_open_for_user) >= kDownloadsPerUserMax) {
    return Status(Code::kResourceExhausted, "too many downloads are in progress: wait for one to end, or cancel it");
  }
  if (std::ranges::count_if(all, &Download::has_ended) >= kEndedDownloadsMax) {
    all.erase(std::ranges::find_if(all, &Download::has_ended));
  }
  const std::string revision = std::to_string(parts.components.store.current_revision());
  std::string name = prefix ? export_file_name(*prefix) : "etcd-snapshot-" + revision + ".db";
  std::shared_ptr<DownloadFile> file = prefix ? open_export_file(calls, *prefix) : open_snapshot_file(calls);
  return all.emplace_back(std::make_shared<Download>(parts.home, user, std::move(name), std::move(file)));
}

asio::awaitable<void> order_download(TransferParts parts, std::shared_ptr<DownloadList> all,
                                     std::shared_ptr<rpc::HttpCall> call, rpc::LocalCaller caller,
                                     std::optional<std::string> prefix, rpc::Metadata headers) {
  const UserCalls calls(parts.home, parts.services, std::move(caller));
  const Result<std::string> user = co_await calls.user();
  if (call->closed()) co_return;
  if (!user.ok()) co_return finish_with(*call, headers, transfer_refusal(user.status()));
  const Result<std::shared_ptr<Download>> download = add_download(parts, *all, calls, *user, prefix);
  if (!download.ok()) co_return finish_with(*call, headers, transfer_refusal(download.status()));
  co_await Download::prepare(*download, std::move(call), std::move(headers));
}

}  // namespace

Downloads::~Downloads() {
  for (const std::shared_ptr<Download>& download : *all_) download->end(Download::State::kCanceled);
}

void Downloads::serve(std::shared_ptr<rpc::HttpCall> call, const Target& target, rpc::Metadata headers) {
  const rpc::HttpRequest& request = call->request();
  if (request.method == "GET") {
    const auto found = std::ranges::find_if(*all_, [&](const auto& download) { return download->has_id(target.value("id")); });
    if (found == all_->end()) return finish_with(*call, headers, transfer_refusal(Status(Code::kNotFound, "unknown download")));
    return finish_with(*call, headers, transfer_answer((*found)->progress_json()));
  }
  if (request.method != "POST") return finish_with(*call, headers, method_not_allowed("GET, POST"));
  std::optional<std::string> prefix;
  if (target.value("file") == "export") prefix = base::base64_decode(target.value("prefix"));
  if (!prefix && target.value("file") != "snapshot") {
    return finish_with(*call, headers, plain_error(400, "file must be snapshot, or export with a prefix in base64"));
  }
  Result<rpc::LocalCaller> caller = gateway_caller(request, /*by_certificate=*/true);
  if (!caller.ok()) return finish_with(*call, headers, transfer_refusal(caller.status()));
  net::spawn(parts_.home.get_executor(), "console download order",
             order_download(parts_, all_, std::move(call), std::move(*caller), std::move(prefix), std::move(headers)));
}

void Downloads::serve_file(std::shared_ptr<rpc::HttpCall> call, const Target& target, rpc::Metadata headers) {
  if (call->request().method != "GET") return finish_with(*call, headers, method_not_allowed("GET"));
  const auto found =
      std::ranges::find_if(*all_, [&](const auto& download) { return download->accepts(target.value("ticket")); });
  if (found == all_->end()) {
    const Status refusal(Code::kPermissionDenied, "this link has expired or was used: start the download in the console");
    return finish_with(*call, headers, transfer_refusal(refusal));
  }
  net::spawn(parts_.home.get_executor(), "console download", Download::send(*found, std::move(call), std::move(headers)));
}

}  // namespace web
