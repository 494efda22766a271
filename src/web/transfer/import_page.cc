#include "web/transfer/import_page.h"

#include <algorithm>
#include <array>
#include <optional>
#include <vector>

#include "base/bytes.h"
#include "base/json/writer.h"
#include "client/retry.h"
#include "client/transfer/records.h"
#include "cluster/config.h"
#include "member/access/access.h"
#include "member/errors.h"
#include "net/spawn.h"
#include "storage/bolt/magic.h"
#include "web/gateway.h"
#include "web/rest/rest_request.h"
#include "web/user_calls.h"
#include "wire/etcd_errors.h"

namespace web {
namespace {

using base::Code;
using base::Result;
using base::Status;

// A request ends after this many transactions, so that it is answered soon and the page can show progress.
constexpr size_t kImportBatchesMax = 16;
constexpr size_t kImportPieceBytes = 256 << 10;
constexpr size_t kImportBatchLinesMax = 128;  // the default of --max-txn-ops
constexpr size_t kImportNamesMax = 5;         // of each effect

// What an import does with a record.
enum class ImportEffect : uint8_t {
  kNew,
  kOverwritten,
  kMadePermanent,
  kUnreadable,
  kUnchanged,
  kWrittenSince,
  kLeased,
  kOutside
};
constexpr std::array kImportEffectNames = {"new",       "overwritten",   "made_permanent", "unreadable",
                                           "unchanged", "written_since", "leased",         "outside"};

struct ImportQuery {
  std::string prefix;
  client::RecordEncoding encoding = client::RecordEncoding::kUnknown;
  uint64_t line = 1;
  int64_t checked_at = 0;  // a key with a later revision is left alone; 0: none is
  bool with_leased = false, writes = false, is_last = false;
};

Result<ImportQuery> read_import_query(const Target& target) {
  const std::optional<std::string> prefix = base::base64_decode(target.value("prefix"));
  if (!prefix) return Status(Code::kInvalidArgument, "prefix must be base64");
  const std::optional<client::RecordEncoding> encoding = client::parse_record_encoding(target.value("encoding"));
  if (!encoding) return Status(Code::kInvalidArgument, "encoding must be text or base64");
  const Result<int64_t> line = read_number(target, "line", 1);
  if (!line.ok()) return line.status();
  const Result<int64_t> checked_at = read_number(target, "checked_at", 0);
  if (!checked_at.ok()) return checked_at.status();
  return ImportQuery{.prefix = *prefix,
                     .encoding = *encoding,
                     .line = static_cast<uint64_t>(*line),
                     .checked_at = *checked_at,
                     .with_leased = target.value("leased") == "true",
                     .writes = target.value("write") == "true",
                     .is_last = target.value("last") == "true"};
}

// Consecutive lines, whose puts form one transaction.
struct ImportLines {
  struct Record {
    mvccpb::KeyValue pair;
    ImportEffect effect;
    uint64_t line;
    int64_t stored_revision = 0;  // 0: the key is absent
  };
  std::vector<Record> selected, left_out;  // No key is selected twice.
  size_t lines = 0, bytes = 0;
  bool has_raced = false;  // a key was written after it was compared, so the transaction had no effect
};

class PieceImport {
 public:
  PieceImport(const TransferParts& parts, const UserCalls& calls, const rpc::HttpCall& http, ImportQuery query,
              std::string user)
      : parts_(parts),
        calls_(calls),
        http_(http),
        query_(std::move(query)),
        user_(std::move(user)),
        rest_(http.request().body),
        line_(query_.line) {}

  asio::awaitable<Status> run() {
    if (line_ == 1 && storage::bolt::has_magic(rest_)) {
      co_return Status(Code::kInvalidArgument, "the file is a snapshot, whose keys only `etcdctl import FILE` can read");
    }
    for (size_t batches = 0; batches < kImportBatchesMax && !http_.closed();) {
      Result<ImportLines> batch = read_lines();
      if (!batch.ok()) co_return batch.status();
      if (batch->lines == 0) break;
      Status status = co_await compare(*batch);
      if (status.ok() && query_.writes) status = co_await write(*batch);
      if (client::exceeds_request_limits(status) && batch->lines > 1) {
        lines_max_ = batch->lines / 2;
        continue;
      }
      if (!status.ok()) co_return status;
      if (!batch->has_raced) advance(*batch);
      ++batches;
    }
    if (line_ == query_.line && rest_.size() >= parts_.body_bytes_max) {
      const Status too_long(Code::kInvalidArgument, "it is too long for the console: use `etcdctl import`");
      co_return client::error_at_line(line_, too_long);
    }
    co_return Status();
  }

  std::string to_json(const Status& status) const {
    const size_t bytes = http_.request().body.size() - rest_.size();
    // Without a whole line, the piece must grow. Otherwise it should have room for lines like the last.
    const size_t next_bytes = std::max(kImportPieceBytes, 2 * (bytes == 0 ? rest_.size() : last_batch_bytes_));
    base::JsonWriter json;
    json.begin_object().field("bytes", bytes).field("line", line_);
    json.field("next_bytes", std::min(next_bytes, parts_.body_bytes_max));
    json.key("keys").begin_object();
    for (size_t i = 0; i < tallies_.size(); ++i) {
      json.key(kImportEffectNames[i]).begin_object();
      json.field("count", tallies_[i].count).key("names").array(tallies_[i].names_base64).end_object();
    }
    json.end_object().field("revision", revision_).key("selected").begin_array();
    for (const Selected& one : selected_) {
      json.begin_array().value(one.line).base64(one.key).value(kImportEffectNames[static_cast<size_t>(one.effect)]).end_array();
    }
    json.end_array();
    if (!status.ok()) json.field("error", status.text());
    return json.end_object().take();
  }

 private:
  struct Tally {
    uint64_t count = 0;
    std::vector<std::string> names_base64;
  };
  struct Selected {
    uint64_t line;
    std::string key;
    ImportEffect effect;
  };

  // The next lines; none if the piece has no further whole one.
  Result<ImportLines> read_lines() const {
    ImportLines batch;
    while (batch.lines < lines_max_ && batch.bytes < std::min(rest_.size(), kImportPieceBytes / 2)) {
      const size_t end = rest_.find('\n', batch.bytes);
      if (end == std::string_view::npos && !query_.is_last) break;
      const std::string_view line = rest_.substr(0, end).substr(batch.bytes);
      const Result<bool> is_added = client::is_blank_line(line) ? Result<bool>(true) : add_record(line, batch);
      if (!is_added.ok()) return client::error_at_line(line_ + batch.lines, is_added.status());
      if (!*is_added) break;
      ++batch.lines;
      batch.bytes = std::min(rest_.size(), batch.bytes + line.size() + 1);
    }
    return batch;
  }

  // False: the batch has the key already.
  Result<bool> add_record(std::string_view line, ImportLines& batch) const {
    Result<mvccpb::KeyValue> pair = client::parse_record(line, query_.encoding);
    if (!pair.ok()) return pair.status();
    const client::ImportChoice choice = client::choose_for_import(*pair, query_.prefix, query_.with_leased);
    if (choice != client::ImportChoice::kImport) {
      const ImportEffect effect = choice == client::ImportChoice::kLeased ? ImportEffect::kLeased : ImportEffect::kOutside;
      batch.left_out.push_back({std::move(*pair), effect, line_ + batch.lines});
      return true;
    }
    if (pair->key().size() + pair->value().size() > parts_.components.config.max_request_bytes)
      return member::errors::request_too_large();
    const auto has_same_key = [&pair](const ImportLines::Record& record) { return record.pair.key() == pair->key(); };
    if (std::ranges::any_of(batch.selected, has_same_key)) return false;
    const ImportEffect effect = may(auth::Right::kRead, pair->key()) ? ImportEffect::kNew : ImportEffect::kUnreadable;
    batch.selected.push_back({std::move(*pair), effect, line_ + batch.lines});
    return true;
  }

  // Only a forecast, since a check has no write that could be refused. The services decide.
  bool may(auth::Right right, const std::string& key) const {
    member::Caller caller{nullptr, {user_, parts_.components.access.store().revision()}};
    return parts_.components.access.check_keys(caller, right, {key, ""}).ok();
  }

  static bool needs_put(const ImportLines::Record& record) {
    return record.effect != ImportEffect::kUnchanged && record.effect != ImportEffect::kWrittenSince;
  }

  ImportEffect effect_on(const mvccpb::KeyValue& stored, const mvccpb::KeyValue& pair) const {
    if (client::is_imported_already(pair, stored)) return ImportEffect::kUnchanged;
    if (query_.checked_at != 0 && stored.mod_revision() > query_.checked_at) return ImportEffect::kWrittenSince;
    return stored.lease() != 0 ? ImportEffect::kMadePermanent : ImportEffect::kOverwritten;
  }

  // Of keys that are absent, those that the check has seen were deleted since. After a compaction, nothing tells that.
  asio::awaitable<Status> spare_deleted(const std::vector<ImportLines::Record*>& absent) const {
    if (query_.checked_at == 0) co_return Status();
    etcdserverpb::TxnRequest request;
    for (const ImportLines::Record* record : absent) {
      etcdserverpb::RangeRequest& range = *request.add_success()->mutable_request_range();
      range.set_key(record->pair.key());
      range.set_revision(query_.checked_at);
      range.set_count_only(true);
    }
    etcdserverpb::TxnResponse response;
    const Status status = co_await transact(request, response);
    if (!status.ok()) co_return wire::etcd_errors::kCompacted.matches(status) ? Status() : status;
    for (int i = 0; ImportLines::Record * record : absent) {
      if (response.responses(i++).response_range().count() > 0) record->effect = ImportEffect::kWrittenSince;
    }
    co_return Status();
  }

  // Finds the keys that exist, and fails if the user may not write one that needs it.
  asio::awaitable<Status> compare(ImportLines& batch) {
    etcdserverpb::TxnRequest request;
    std::vector<ImportLines::Record*> asked;
    for (ImportLines::Record& record : batch.selected) {
      if (record.effect == ImportEffect::kUnreadable) continue;
      request.add_success()->mutable_request_range()->set_key(record.pair.key());
      asked.push_back(&record);
    }
    etcdserverpb::TxnResponse response;
    const Status status = co_await transact(request, response);
    if (!status.ok()) co_return status;
    if (revision_ == 0) revision_ = response.header().revision();
    for (size_t i = 0; i < asked.size(); ++i) {
      const auto& found = response.responses(static_cast<int>(i)).response_range().kvs();
      if (found.empty()) continue;
      asked[i]->effect = effect_on(found[0], asked[i]->pair);
      asked[i]->stored_revision = found[0].mod_revision();
    }
    std::erase_if(asked, [](const ImportLines::Record* record) { return record->effect != ImportEffect::kNew; });
    if (Status read = co_await spare_deleted(asked); !read.ok()) co_return read;
    for (const ImportLines::Record& record : batch.selected) {
      if (!needs_put(record) || may(auth::Right::kWrite, record.pair.key())) continue;
      co_return client::error_at_line(record.line, Status(Code::kPermissionDenied, "you may not write its key"));
    }
    co_return Status();
  }

  asio::awaitable<Status> write(ImportLines& batch) const {
    etcdserverpb::TxnRequest request;
    for (const ImportLines::Record& record : batch.selected) {
      if (!needs_put(record)) continue;
      etcdserverpb::PutRequest& put = *request.add_success()->mutable_request_put();
      put.set_key(record.pair.key());
      put.set_value(record.pair.value());
      if (query_.checked_at == 0 || record.effect == ImportEffect::kUnreadable) continue;
      etcdserverpb::Compare& guard = *request.add_compare();
      guard.set_key(record.pair.key());
      guard.set_target(etcdserverpb::Compare::MOD);
      guard.set_mod_revision(record.stored_revision);
    }
    etcdserverpb::TxnResponse response;
    const Status status = co_await transact(request, response);
    batch.has_raced = request.compare_size() > 0 && !response.succeeded();
    co_return status;
  }

  asio::awaitable<Status> transact(const etcdserverpb::TxnRequest& request, etcdserverpb::TxnResponse& response) const {
    if (request.success().empty()) {
      co_await asio::post(parts_.home, asio::use_awaitable);  // Lines that are all skipped must yield too.
      co_return Status();
    }
    const size_t bytes_max = transfer_read_bytes_max(request.success_size());
    const Status status = co_await calls_.call("/etcdserverpb.KV/Txn", request.SerializeAsString(), bytes_max, response);
    if (!status.ok() || !response.succeeded() || response.responses_size() == request.success_size()) co_return status;
    co_return Status(Code::kInternal, "the response to a transaction has the wrong number of results");
  }

  void advance(const ImportLines& batch) {
    for (const ImportLines::Record& record : batch.selected) {
      count(record);
      if (!query_.writes) selected_.push_back({record.line, record.pair.key(), record.effect});
    }
    for (const ImportLines::Record& record : batch.left_out) count(record);
    rest_.remove_prefix(batch.bytes);
    line_ += batch.lines;
    last_batch_bytes_ = batch.bytes;
  }

  void count(const ImportLines::Record& record) {
    Tally& tally = tallies_[static_cast<size_t>(record.effect)];
    if (++tally.count <= kImportNamesMax) tally.names_base64.push_back(base::base64_encode(record.pair.key()));
  }

  const TransferParts& parts_;
  const UserCalls& calls_;
  const rpc::HttpCall& http_;
  const ImportQuery query_;
  const std::string user_;
  std::string_view rest_;  // of the body, from the start of `line_`
  uint64_t line_;
  size_t lines_max_ = kImportBatchLinesMax;  // lowered when a transaction or its response is too large
  size_t last_batch_bytes_ = 0;
  std::array<Tally, kImportEffectNames.size()> tallies_;
  std::vector<Selected> selected_;  // of a check
  int64_t revision_ = 0;            // of the first read
};

asio::awaitable<void> import_piece(TransferParts parts, std::shared_ptr<rpc::HttpCall> call, rpc::LocalCaller caller,
                                   ImportQuery query, rpc::Metadata headers) {
  const UserCalls calls(parts.home, parts.services, std::move(caller));
  Result<std::string> user = co_await calls.user();  // Strangers do not get to the parser.
  if (!user.ok()) co_return finish_with(*call, headers, transfer_refusal(user.status()));
  PieceImport piece(parts, calls, *call, std::move(query), std::move(*user));
  const Status status = co_await piece.run();
  finish_with(*call, headers, transfer_answer(piece.to_json(status)));
}

}  // namespace

void serve_import(const TransferParts& parts, std::shared_ptr<rpc::HttpCall> call, const Target& target,
                  rpc::Metadata headers) {
  if (call->request().method != "POST") return finish_with(*call, headers, method_not_allowed("POST"));
  Result<ImportQuery> query = read_import_query(target);
  if (!query.ok()) return finish_with(*call, headers, transfer_refusal(query.status()));
  Result<rpc::LocalCaller> caller = gateway_caller(call->request(), /*by_certificate=*/true);
  if (!caller.ok()) return finish_with(*call, headers, transfer_refusal(caller.status()));
  net::spawn(parts.home.get_executor(), "console import",
             import_piece(parts, std::move(call), std::move(*caller), std::move(*query), std::move(headers)));
}

}  // namespace web
