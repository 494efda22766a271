// browsepb.Browse, an extension of etcd's API: keys as a tree, search, key history, space usage, cluster health and traffic.
// Keys come from the in-memory index. A listing skips over each folder, so its cost does not depend on the folders' sizes.
#include <absl/strings/ascii.h>

#include <algorithm>
#include <map>

#include "api/client_calls.h"
#include "api/long_read.h"
#include "api/proto_call.h"
#include "api/range_source.h"
#include "api/services.h"
#include "api/stamp_calls.h"
#include "api/usage.h"
#include "base/loop.h"
#include "base/text/prefix.h"
#include "base/text/utf8.h"
#include "browse.pb.h"
#include "cluster/membership.h"
#include "member/alarms.h"
#include "member/leases.h"
#include "member/observe/state_report.h"
#include "member/observe/traffic.h"
#include "member/quota/quota_report.h"
#include "mvcc/index/key_index.h"
#include "mvcc/request.h"
#include "wire/codec.h"

namespace api {
namespace {

using auth::KeyRanges;
using base::end_of_prefix;
using base::Result;
using base::Status;

constexpr int64_t kListLimitDefault = 200;
constexpr int64_t kListLimitMax = 1000;
constexpr size_t kListBytesMax = 2u << 20;        // names may be long
constexpr size_t kShortListBytesMax = 64u << 10;  // while responses are short of memory
// The work of one search call: about a millisecond of the core loop.
constexpr size_t kSearchKeysMax = 20'000, kSearchBytesMax = 1u << 20;
constexpr size_t kSearchTextBytesMax = 256;

int64_t clamp_limit(int64_t limit) { return limit <= 0 ? kListLimitDefault : std::min(limit, kListLimitMax); }

void assign_lower_case(std::string_view text, std::string& out) {
  out.assign(text);
  absl::AsciiStrToLower(&out);
}

// The smaller of two range ends; an empty end means the end of all keys.
std::string_view min_range_end(std::string_view a, std::string_view b) { return a.empty() || (!b.empty() && b < a) ? b : a; }

// Where the keys with `prefix` begin. The index also has the empty key, of the row with which a restore raised the revision.
std::string first_key_of(const std::string& prefix) { return prefix.empty() ? std::string(1, '\0') : prefix; }

// The size of the value of the version at `position`: the stored pair minus the key, the numeric fields, and the value's tag
// and length. 0 for an old version with a lease, because the index lacks the ID, whose length varies.
uint64_t value_bytes(const mvcc::KeyRecord& record, size_t position) {
  const mvcc::Located located = record.locate(position);
  const std::optional<int64_t> lease = mvcc::known_lease(&record, located.version);
  if (located.version.tombstone || !lease) return 0;
  wire::KeyValue pair;
  pair.key = record.key();
  pair.create_revision = located.create_revision;
  pair.mod_revision = located.version.main;
  pair.version = located.key_version;
  pair.lease = *lease;
  const size_t overhead_bytes = wire::encoded_size(pair);
  if (located.version.size <= overhead_bytes + 2) return 0;
  const uint64_t with_length = located.version.size - overhead_bytes - 1;
  uint64_t length_bytes = 1;
  while ((with_length - length_bytes) >> (7 * length_bytes) != 0) ++length_bytes;
  return with_length - length_bytes;
}

uint64_t value_bytes(const mvcc::KeyRecord& record) { return value_bytes(record, record.versions() - 1); }

class Listing {
 public:
  Listing(const Components& parts, member::Caller& caller, const browsepb::ListRequest& request,
          browsepb::ListResponse& response)
      : access_(parts.access),
        index_(parts.store.index()),
        compact_revision_(parts.store.compact_revision()),
        caller_(caller),
        request_(request),
        response_(response),
        end_(end_of_prefix(request.prefix())),
        is_search_(!request.contains().empty() || request.deleted()) {}

  Status run() {
    Result<int64_t> all = count(first_key_of(request_.prefix()), end_);
    if (!all.ok()) return all.status();
    response_.set_keys(*all);
    if (is_search_) return search();
    const int64_t limit = clamp_limit(request_.limit());
    std::string at = begin();
    for (size_t bytes = 0;;) {
      const mvcc::KeyRecord* record = nullptr;
      if (Status found = next_readable(at, &record); !found.ok()) return found;
      if (record == nullptr) return {};
      if (response_.entries_size() >= limit || bytes >= page_bytes_max()) {
        response_.set_more(true);
        return {};
      }
      browsepb::Entry& entry = *response_.add_entries();
      if (Status added = add(*record, entry); !added.ok()) return added;
      bytes += entry.name().size();
      at = key_after(entry.name(), entry.folder());
      if (at.empty()) return {};
    }
  }

 private:
  size_t page_bytes_max() const {
    return answer_mode(*caller_.context) == mvcc::Answer::kDeferred ? kShortListBytesMax : kListBytesMax;
  }

  // Scans keys in order until a bound is reached. Invariant: last_scanned is a key that the caller may read.
  Status search() {
    if (request_.contains().size() > kSearchTextBytesMax) {
      return Status(base::Code::kInvalidArgument,
                    "the search text is longer than " + std::to_string(kSearchTextBytesMax) + " bytes");
    }
    std::string text, name;
    assign_lower_case(request_.contains(), text);
    std::string_view last;
    size_t keys = 0, bytes = 0;
    for (std::string at = begin();;) {
      const Result<std::optional<KeyRanges::Part>> part = access_.readable_from(caller_, at);
      if (!part.ok() || !part->has_value()) return part.status();
      const std::string_view end = min_range_end(end_, (*part)->end);
      for (mvcc::KeyIndex::Cursor cursor = index_.lower_bound((*part)->begin); cursor.valid(); cursor.next()) {
        const mvcc::KeyRecord& record = cursor.record();
        if (!end.empty() && record.key() >= end) break;
        if (keys == kSearchKeysMax || bytes >= std::min(kSearchBytesMax, page_bytes_max()) ||
            response_.entries_size() >= clamp_limit(request_.limit())) {
          response_.set_more(true);
          response_.set_last_scanned(std::string(last));
          return {};
        }
        last = record.key();
        ++keys;
        bytes += last.size();
        const bool is_restorable = !record.live() && record.versions() > 1 && record.newest.main > compact_revision_;
        if (!(request_.deleted() ? is_restorable : record.live())) continue;
        assign_lower_case(last.substr(request_.prefix().size()), name);
        if (name.find(text) == std::string::npos) continue;
        if (Status added = add(record, *response_.add_entries()); !added.ok()) return added;
      }
      if (end == end_) return {};
      at = std::string(end);
    }
  }

  // The first possible key after an entry; empty if there is none.
  static std::string key_after(const std::string& name, bool folder) {
    return folder ? end_of_prefix(name) : name + std::string(1, '\0');
  }
  // The length of the folder below the prefix that contains `name`; npos if it is in no folder.
  size_t folder_prefix_size(std::string_view name) const {
    if (is_search_ || request_.delimiter().empty() || !name.starts_with(request_.prefix())) return std::string_view::npos;
    const size_t at = name.find(request_.delimiter(), request_.prefix().size());
    return at == std::string_view::npos ? at : at + request_.delimiter().size();
  }
  std::string begin() const {
    const std::string& after = request_.after();
    if (after.empty() || after < request_.prefix()) return first_key_of(request_.prefix());
    const size_t folder = folder_prefix_size(after);
    std::string at = folder == std::string_view::npos ? key_after(after, false) : key_after(after.substr(0, folder), true);
    return at.empty() ? after : at;
  }

  // Finds the first live, readable key with the prefix at or after `at`; leaves `found` null if there is none.
  Status next_readable(std::string at, const mvcc::KeyRecord** found) const {
    for (;;) {
      const Result<std::optional<KeyRanges::Part>> part = access_.readable_from(caller_, at);
      if (!part.ok()) return part.status();
      if (!part->has_value()) return {};
      mvcc::KeyIndex::Cursor cursor = index_.lower_bound((*part)->begin);
      if (cursor.valid() && !cursor.record().live()) cursor.next_live();
      if (!cursor.valid()) return {};
      const std::string_view key = cursor.record().key();
      if (!end_.empty() && key >= end_) return {};
      if ((*part)->end.empty() || key < (*part)->end) {
        *found = &cursor.record();
        return {};
      }
      at = key;
    }
  }

  // Counts the live, readable keys in [from, to). Costs one step for each permitted range in it.
  Result<int64_t> count(std::string from, std::string_view to) const {
    int64_t sum = 0;
    for (;;) {
      const Result<std::optional<KeyRanges::Part>> part = access_.readable_from(caller_, from);
      if (!part.ok()) return part.status();
      if (!part->has_value() || (!to.empty() && (*part)->begin >= to)) return sum;
      const std::string_view end = min_range_end(to, (*part)->end);
      const uint64_t below_end = end.empty() ? index_.live() : index_.live_before(end);
      sum += static_cast<int64_t>(below_end - index_.live_before((*part)->begin));
      if (end == to) return sum;
      from = end;
    }
  }

  Status add(const mvcc::KeyRecord& record, browsepb::Entry& entry) const {
    const std::string_view key = record.key();
    const size_t folder = folder_prefix_size(key);
    entry.set_name(std::string(key.substr(0, folder)));
    if (folder != std::string_view::npos) {
      const Result<int64_t> keys = count(entry.name(), end_of_prefix(entry.name()));
      if (!keys.ok()) return keys.status();
      entry.set_folder(true);
      entry.set_keys(*keys);
      return {};
    }
    entry.set_create_revision(record.created);
    entry.set_mod_revision(record.newest.main);
    entry.set_version(record.key_version);
    entry.set_size(static_cast<int64_t>(value_bytes(record)));
    entry.set_has_lease(record.newest.has_lease != 0);
    return {};
  }

  member::Access& access_;
  const mvcc::KeyIndex& index_;
  const int64_t compact_revision_;
  member::Caller& caller_;
  const browsepb::ListRequest& request_;
  browsepb::ListResponse& response_;
  const std::string end_;
  const bool is_search_;
};

void answer_browse_list(const Components& parts, member::Caller& caller, const browsepb::ListRequest& request,
                        rpc::UnaryCall& call) {
  browsepb::ListResponse response;
  fill_header(parts.consensus, parts.store.current_revision(), response.mutable_header());
  if (Status listed = Listing(parts, caller, request, response).run(); !listed.ok()) return call.finish(std::move(listed));
  call.finish(response.SerializeAsString());
}

void answer_history(const Components& parts, member::Caller& caller, const browsepb::HistoryRequest& request,
                    rpc::UnaryCall& call) {
  if (request.key().empty()) return call.finish(mvcc::errors::empty_key());
  Status allowed = parts.access.check_keys(caller, auth::Right::kRead, {request.key(), {}});
  if (!allowed.ok()) return call.finish(std::move(allowed));
  browsepb::HistoryResponse response;
  const int64_t compacted = std::max<int64_t>(0, parts.store.compact_revision());
  fill_header(parts.consensus, parts.store.current_revision(), response.mutable_header());
  response.set_compact_revision(compacted);
  const mvcc::KeyRecord* record = parts.store.index().find(request.key());
  for (size_t left = record == nullptr ? 0 : record->versions(); left > 0; --left) {
    const mvcc::Version& version = record->version(left - 1);
    const bool oldest = version.main <= compacted;  // earlier versions are compacted
    if (oldest && version.tombstone) break;
    if (request.before() > 0 && version.main >= request.before()) continue;
    if (response.changes_size() >= clamp_limit(request.limit())) {
      response.set_more(true);
      break;
    }
    browsepb::Change& change = *response.add_changes();
    change.set_revision(version.main);
    change.set_deleted(version.tombstone != 0);
    change.set_size(static_cast<int64_t>(value_bytes(*record, left - 1)));
    change.set_has_lease(version.has_lease != 0);
    if (oldest) break;
  }
  call.finish(response.SerializeAsString());
}

// Sums the sizes of keys from the index, without reading any value. It works in short steps. While the loop is busy it
// throttles itself to a twentieth of the time, which concurrent scans share, so that writes are barely delayed.
class UsageScan : public std::enable_shared_from_this<UsageScan> {
 public:
  UsageScan(const Components& parts, member::Caller caller, const browsepb::UsageRequest& request, rpc::UnaryCall call)
      : parts_(parts),
        caller_(std::move(caller)),
        loop_(parts.environment.loop),
        slot_(parts.read_slots),
        prefix_(request.prefix()),
        end_(end_of_prefix(request.prefix())),
        depth_(request.depth()),
        call_(std::move(call)),
        next_key_(first_key_of(request.prefix())),
        revision_(parts.store.current_revision()) {}

  void step() {
    if (parts_.consensus.stopping()) return call_.finish(member::errors::stopped());
    if (call_.cancelled()) return call_.finish(Status(base::Code::kCancelled, "context canceled"));
    // Permissions may have changed.
    if (Status allowed = check_readable(prefix_); !allowed.ok()) return call_.finish(std::move(allowed));
    const base::Instant began = loop_.clock().now();
    const bool more = scan_batch();
    if (groups_.size() > kUsagePartsMax) return call_.finish(member::errors::too_many_parts());
    if (!more) return finish();
    const base::Instant end = loop_.clock().now();
    loop_.post([self = shared_from_this(), end, took = end - began] { self->throttle(end, took); });
  }

 private:
  static constexpr size_t kVersionsPerStep = 2000;  // about 50 µs
  // Caps the step time that kThrottleFactor multiplies.
  static constexpr base::Duration kStepTimeMax = std::chrono::microseconds(200);
  static constexpr base::Duration kIdleTurnTime = std::chrono::microseconds(20);  // one pass of an idle loop
  static constexpr base::Duration kBusyHoldTime = std::chrono::milliseconds(20);
  static constexpr int kThrottleFactor = 20;
  static constexpr size_t kConcurrentScansCounted = 8;

  Status check_readable(std::string_view prefix) {
    const std::string_view unbounded("\0", 1);
    const std::string end = end_of_prefix(prefix);
    return parts_.access.check_keys(caller_, auth::Right::kRead,
                                    {prefix.empty() ? unbounded : prefix, end.empty() ? unbounded : end});
  }

  void throttle(base::Instant posted_at, base::Duration took) {
    const base::Instant now = loop_.clock().now();
    const int64_t revision = parts_.store.current_revision();
    if (std::exchange(revision_, revision) != revision || now - posted_at > kIdleTurnTime) busy_until_ = now + kBusyHoldTime;
    if (now >= busy_until_) return step();
    loop_.after(
        std::min(took, kStepTimeMax) * kThrottleFactor * std::min(parts_.read_slots.usage_scans, kConcurrentScansCounted),
        [self = shared_from_this()] { self->step(); });
  }

  // Continues at next_key_. Returns false at the end of the range.
  bool scan_batch() {
    mvcc::KeyIndex::Cursor cursor = parts_.store.index().lower_bound(next_key_);
    for (size_t seen = 0; cursor.valid(); cursor.next()) {
      const mvcc::KeyRecord& record = cursor.record();
      if (!end_.empty() && record.key() >= end_) return false;
      if (seen >= kVersionsPerStep) {
        next_key_ = record.key();
        return true;
      }
      seen += std::max<size_t>(record.versions(), 1);
      add(record);
    }
    return false;
  }

  void add(const mvcc::KeyRecord& record) {
    uint64_t history_bytes = 0;
    for (size_t i = 0; i + (record.live() ? 1 : 0) < record.versions(); ++i) history_bytes += record.version(i).size;
    if (!record.live() && history_bytes == 0) return;
    if (!last_covers_subfolders_ || !record.key().starts_with(last_->first)) find_part(record.key());
    Usage& usage = last_->second;
    usage.history_bytes += history_bytes;
    if (!record.live()) return;
    ++usage.keys;
    usage.versions += static_cast<uint64_t>(record.key_version);
    usage.bytes += record.key_bytes + value_bytes(record);
  }

  void find_part(std::string_view key) {
    const std::string_view name = usage_part(key, prefix_.size(), depth_);
    if (last_ != groups_.end() && last_->first == name) return;
    last_ = groups_.try_emplace(std::string(name)).first;
    last_covers_subfolders_ = usage_part(last_->first + "x/", prefix_.size(), depth_) == last_->first;
  }

  void add_quotas(browsepb::UsageResponse& response) {
    std::vector<const member::PrefixQuota*> quotas;
    for (const auto& [prefix, quota] : parts_.prefix_quotas.all()) {
      if (prefix.starts_with(prefix_) || (prefix_.starts_with(prefix) && check_readable(prefix).ok())) {
        quotas.push_back(quota.get());
      }
    }
    response.set_quota_count(quotas.size());
    for (const member::PrefixQuota* quota : member::fullest_quotas(quotas, member::kQuotasShownMax, loop_.clock().now())) {
      member::describe_quota(*quota, *response.add_quotas());
    }
  }

  void finish() {
    browsepb::UsageResponse response;
    fill_header(parts_.consensus, parts_.store.current_revision(), response.mutable_header());
    for (const auto& [name, usage] : groups_) {
      browsepb::UsagePart& part = *response.add_parts();
      part.set_name(name);
      part.set_keys(usage.keys);
      part.set_versions(usage.versions);
      part.set_bytes(usage.bytes);
      part.set_history_bytes(usage.history_bytes);
    }
    add_quotas(response);
    if (prefix_.empty()) {
      response.set_leases(parts_.leases.lessor().size());
      response.set_lease_bytes(response.leases() * lease::kStoredBytesPerLease);
    }
    call_.finish(response.SerializeAsString());
  }

  const Components& parts_;
  member::Caller caller_;
  base::Loop& loop_;
  const UsageScanSlot slot_;
  const std::string prefix_, end_;
  const uint64_t depth_;
  rpc::UnaryCall call_;
  std::string next_key_;
  int64_t revision_;  // at the last pause
  base::Instant busy_until_{};
  std::map<std::string, Usage> groups_;
  std::map<std::string, Usage>::iterator last_ = groups_.end();
  bool last_covers_subfolders_ = false;  // last_ covers every key with its prefix, including deeper folders
};

void answer_usage(const Components& parts, member::Caller& caller, const browsepb::UsageRequest& request,
                  rpc::UnaryCall& call) {
  if (parts.read_slots.usage_scans >= kUsageScansMax) return call.finish(member::errors::too_many_requests());
  std::make_shared<UsageScan>(parts, caller, request, std::move(call))->step();
}

void finish_members(const Components& parts, const member::Caller& caller, bool is_root, browsepb::MembersResponse response,
                    rpc::UnaryCall& call) {
  fill_header(parts.consensus, parts.store.current_revision(), response.mutable_header());
  response.set_auth_enabled(parts.access.enabled());
  response.set_user(caller.who.user);
  response.set_is_root(is_root);
  response.set_has_leader(parts.consensus.leader() != base::kNoNode);
  response.set_has_space(!parts.alarms.any(member::AlarmType::kNoSpace));
  // A string field must be UTF-8, which a path need not be.
  if (const cluster::Config& config = parts.config; is_root && base::valid_utf8(config.backup_url + config.backup_key_file)) {
    response.set_backup_url(config.backup_url);
    response.set_backup_key_file(config.backup_key_file);
  }
  call.finish(response.SerializeAsString());
}

// The members' names and addresses, with which the console names the others while this one fails.
browsepb::MembersResponse known_members(const Components& parts) {
  browsepb::MembersResponse response;
  for (const auto& [id, listed] : parts.membership.members()) {
    member::fill_member(listed, response.add_members()->mutable_member());
  }
  return response;
}

// Uses only local state to check permissions, so that it works without a quorum.
void answer_members(const Components& parts, member::Caller caller, rpc::UnaryCall call) {
  browsepb::MembersRequest request;
  if (!read_request(call, &request)) return;
  const Status root = parts.access.enabled() ? parts.access.check_admin(caller) : Status();
  const Status known = parts.access.check_user(caller);
  if (request.caller_only()) {
    return finish_members(parts, caller, root.ok(), known.ok() ? known_members(parts) : browsepb::MembersResponse(), call);
  }
  if (!known.ok()) return call.finish(known);
  if (request.compare_data() && !root.ok()) return call.finish(root);
  auto done = [&parts, caller, is_root = root.ok(), call = std::move(call)](std::vector<browsepb::MemberState> states) mutable {
    if (parts.consensus.stopping()) return call.finish(member::errors::stopped());
    if (!is_root) {
      for (browsepb::MemberState& state : states) {
        state.clear_settings();
        state.clear_full_quotas();
        state.clear_open_ports();
        state.clear_heaviest_clients();
        state.clear_clients();
        state.clear_client_certificates();
      }
    }
    finish_members(parts, caller, is_root, member::make_members_response(parts, std::move(states)), call);
  };
  member::collect_states(parts, request.compare_data(), std::move(done));
}

void answer_traffic(const Components& parts, member::Caller /*caller*/, rpc::UnaryCall call) {
  const member::Traffic* const traffic = parts.environment.traffic;
  const std::string client(call.context().peer);
  auto answer = [&parts, traffic, client, call = std::move(call)] mutable {
    browsepb::TrafficResponse response;
    fill_header(parts.consensus, parts.store.current_revision(), response.mutable_header());
    if (traffic != nullptr) traffic->report(response);
    // The caller's own login is not part of the load that it wants to see.
    auto& slowest = *response.mutable_slowest();
    const auto is_own_login = [&client](const browsepb::SlowCall& slow) {
      return slow.client() == client && slow.method() == "/etcdserverpb.Auth/Authenticate";
    };
    slowest.erase(std::remove_if(slowest.begin(), slowest.end(), is_own_login), slowest.end());
    call.finish(response.SerializeAsString());
  };
  traffic == nullptr ? answer() : traffic->poll(std::move(answer));
}

// Parses the request and answers it, after a read barrier unless it is serializable.
template <class Request, void (*answer)(const Components&, member::Caller&, const Request&, rpc::UnaryCall&)>
void serve_read(const Components& parts, member::Caller caller, rpc::UnaryCall call) {
  Request request;
  if (!read_request(call, &request)) return;
  if (request.serializable()) return answer(parts, caller, request, call);
  if (refuses_as_learner(parts.config, parts.consensus)) return call.finish(member::errors::learner_unsupported());
  parts.consensus.linearizable_barrier(
      [&parts, caller, call = std::move(call), request = std::move(request)](const Status& barrier) mutable {
        if (!barrier.ok()) return call.finish(barrier);
        answer(parts, caller, request, call);
      });
}

}  // namespace

void add_browse_service(Service<Components> service) {
  using browsepb::HistoryRequest;
  using browsepb::ListRequest;
  using browsepb::UsageRequest;
  service.unary("/browsepb.Browse/List", Needs::kPermission, serve_read<ListRequest, answer_browse_list>, OnLearner::kServed);
  service.unary("/browsepb.Browse/History", Needs::kPermission, serve_read<HistoryRequest, answer_history>, OnLearner::kServed);
  service.unary("/browsepb.Browse/Stamps", Needs::kPermission, serve_read<stamppb::StampsRequest, answer_stamps>,
                OnLearner::kServed);
  service.unary("/browsepb.Browse/FindTime", Needs::kLogin, serve_read<stamppb::FindTimeRequest, answer_find_time>,
                OnLearner::kServed);
  service.unary("/browsepb.Browse/Members", Needs::kLogin, answer_members, OnLearner::kServed);
  service.unary("/browsepb.Browse/Usage", Needs::kPermission, serve_read<UsageRequest, answer_usage>, OnLearner::kServed);
  service.unary("/browsepb.Browse/Traffic", Needs::kRoot, answer_traffic, OnLearner::kServed);
  service.unary("/browsepb.Browse/Clients", Needs::kRoot, answer_clients, OnLearner::kServed);
  service.unary("/browsepb.Browse/Leases", Needs::kRoot, answer_lease_details, OnLearner::kServed);
}

}  // namespace api
