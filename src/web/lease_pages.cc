#include "web/lease_pages.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "auth/errors.h"
#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/json/writer.h"
#include "browse.pb.h"
#include "member/access/access.h"
#include "member/errors.h"
#include "member/leases.h"
#include "rpc.pb.h"
#include "web/gateway.h"
#include "web/rest/rest.h"
#include "web/rest/rest_request.h"

namespace web {
namespace {

constexpr size_t kLeaseRowsMax = 100;             // leases or keys on one page
constexpr size_t kLeasePageKeyBytes = 256 << 10;  // a page of keys ends once it has this much
constexpr size_t kLeaseRowKeysMax = 1000;         // a row of the list counts no further
constexpr size_t kLeaseRowKeyBytesMax = 1000;     // a row of the list leaves out a longer key

// The keys of a lease that a user may read.
struct ReadableLeaseKeys {
  size_t count = 0;
  uint32_t names_crc = 0;
  bool has_hidden = false;  // the lease has other keys too
  std::vector<std::string> page;

  std::string digest() const { return std::to_string(count) + "-" + base::hex(names_crc); }
};

class LeasePageRequest : public std::enable_shared_from_this<LeasePageRequest> {
 public:
  LeasePageRequest(rpc::LocalCalls& services, const member::Components& parts, std::shared_ptr<rpc::HttpCall> call,
                   Target target, rpc::Metadata headers)
      : services_(services), parts_(parts), call_(std::move(call)), target_(std::move(target)), headers_(std::move(headers)) {}

  void start() {
    const std::string_view id_text = std::string_view(target_.path).substr(std::string_view("/ui/leases").size());
    const std::string& method = call_->request().method;
    if (method != "GET" && (method != "POST" || id_text.empty())) {
      return finish(method_not_allowed(id_text.empty() ? "GET" : "GET, POST"));
    }
    if (!id_text.empty()) {
      const std::optional<uint64_t> id = base::parse_hex(id_text.substr(1));
      if (!id) return finish(plain_error(400, "a lease ID has 1 to 16 hexadecimal digits"));
      id_ = base::LeaseId(static_cast<int64_t>(*id));
    }
    base::Result<rpc::LocalCaller> caller = gateway_caller(call_->request(), /*by_certificate=*/true);
    if (!caller.ok()) return fail(caller.status());
    caller_ = std::move(*caller);
    if (parts_.consensus.is_leaderless()) return fail(member::errors::no_leader());
    // After the barrier, this member's lessor has every key whose put was acknowledged before the request.
    parts_.consensus.linearizable_barrier(
        [self = shared_from_this()](const base::Status& read) { read.ok() ? self->identify() : self->fail(read); });
  }

 private:
  void finish(rpc::HttpResponse response) const {
    response.headers.add("Cache-Control", "no-store");
    finish_with(*call_, headers_, std::move(response));
  }
  void fail(const base::Status& status) const { finish(plain_error(rest_status(status), std::string(status.text()))); }
  void finish_json(std::string json) const { finish(with_body("application/json", std::move(json))); }

  void identify() {
    browsepb::MembersRequest request;
    request.set_caller_only(true);
    (void)services_.call("/browsepb.Browse/Members", caller_, request.SerializeAsString(),
                         [self = shared_from_this()](const rpc::LocalAnswer& answer) { self->on_identified(answer); });
  }

  // user_ is valid only in this step, so all permissions are checked in it.
  void on_identified(const rpc::LocalAnswer& answer) {
    if (!answer.status.ok()) return fail(answer.status);
    browsepb::MembersResponse response;
    if (!response.ParseFromString(answer.message)) return fail(member::errors::unmarshal());
    user_.who = {response.user(), parts_.access.store().revision()};
    if (const base::Status known = parts_.access.check_user(user_); !known.ok()) return fail(known);
    const std::string_view zero("\0", 1);
    reads_all_ = parts_.access.check_keys(user_, auth::Right::kRead, {zero, zero}).ok();
    if (!id_) return list();
    call_->request().method == "GET" ? describe() : revoke();
  }

  const lease::Lessor& lessor() const { return parts_.leases.lessor(); }
  bool may_read(std::string_view key) {
    return reads_all_ || parts_.access.check_keys(user_, auth::Right::kRead, {key, {}}).ok();
  }

  // Stops after `count_max` readable keys. The page begins with the one at index `from`, and has at most `page_max`.
  ReadableLeaseKeys read_keys(base::LeaseId id, size_t from, size_t page_max, size_t count_max = SIZE_MAX) {
    ReadableLeaseKeys keys;
    size_t page_bytes = 0;
    lessor().for_each_key(id, [&](std::string_view key) {
      if (!may_read(key)) {
        keys.has_hidden = true;
        return true;
      }
      if (keys.count >= from && keys.page.size() < page_max && page_bytes < kLeasePageKeyBytes) {
        keys.page.emplace_back(key);
        page_bytes += key.size();
      }
      // The size separates the names: "a", "bc" and "ab", "c" must differ.
      char size[4];
      base::store_be32(size, static_cast<uint32_t>(key.size()));
      keys.names_crc = base::crc32c_extend(base::crc32c_extend(keys.names_crc, {size, sizeof(size)}), key);
      return ++keys.count < count_max;
    });
    return keys;
  }

  // --- the list ---

  // LeaseLeases refuses a user as soon as one leased key is unreadable. Such a user can still find a lease through a key that
  // they may read, so those leases are listed, and no others.
  std::vector<lease::Info> visible_leases(bool* is_partial) {
    std::vector<lease::Info> leases = lessor().unsorted(parts_.environment.loop.clock().now());
    *is_partial = !reads_all_ && std::ranges::any_of(leases, [this](const lease::Info& info) {
      return !parts_.access.check_lease(user_, auth::Right::kRead, info.id).ok();
    });
    if (*is_partial) std::erase_if(leases, [this](const lease::Info& info) { return read_keys(info.id, 0, 0, 1).count == 0; });
    return leases;
  }

  static uint64_t unsigned_id(const lease::Info& info) { return static_cast<uint64_t>(info.id.value()); }

  void write_row(const lease::Info& info, base::JsonWriter& json) {
    const ReadableLeaseKeys keys = read_keys(info.id, 0, 1, kLeaseRowKeysMax + 1);
    json.begin_object().field("id", base::padded_hex(unsigned_id(info))).field("granted_ttl", info.granted_ttl_s);
    json.field("key_count", std::min(keys.count, kLeaseRowKeysMax)).field("has_more_keys", keys.count > kLeaseRowKeysMax);
    if (keys.count > 0 && keys.page.front().size() <= kLeaseRowKeyBytesMax) json.key("first_key").base64(keys.page.front());
    json.end_object();
  }

  // The rows have no remaining time: only the leader knows it, and a follower would have to ask once for each row.
  void list() {
    const std::optional<uint64_t> from = target_.has("from") ? base::parse_hex(target_.value("from")) : 0;
    if (!from) return finish(plain_error(400, "from takes a lease ID"));
    bool is_partial = false;
    std::vector<lease::Info> leases = visible_leases(&is_partial);
    if (const std::string_view search = target_.value("search"); !search.empty()) {
      std::erase_if(leases, [search](const lease::Info& info) {
        return base::padded_hex(unsigned_id(info)).find(search) == std::string::npos;
      });
    }
    base::JsonWriter json;
    json.begin_object().field("count", leases.size()).field("is_partial", is_partial);
    std::erase_if(leases, [&from](const lease::Info& info) { return unsigned_id(info) < *from; });
    const auto sorted = static_cast<std::ptrdiff_t>(std::min(leases.size(), kLeaseRowsMax + 1));
    std::ranges::partial_sort(leases, leases.begin() + sorted, {}, unsigned_id);
    if (leases.size() > kLeaseRowsMax) {
      json.field("next", base::padded_hex(unsigned_id(leases[kLeaseRowsMax])));
      leases.resize(kLeaseRowsMax);
    }
    json.key("leases").begin_array();
    for (const lease::Info& info : leases) write_row(info, json);
    finish_json(json.end_array().end_object().take());
  }

  // --- one lease ---

  void describe() {
    const base::Result<int64_t> from = read_number(target_, "from", 0);
    if (!from.ok()) return fail(from.status());
    if (!lessor().exists(*id_)) return finish_json(base::flat_json({{"exists", false}}));
    const ReadableLeaseKeys keys = read_keys(*id_, static_cast<size_t>(*from), kLeaseRowsMax);
    base::JsonWriter json;
    json.begin_object().field("exists", true).field("key_count", keys.count).field("has_hidden_keys", keys.has_hidden);
    json.field("may_revoke", !keys.has_hidden && parts_.access.check_lease(user_, auth::Right::kWrite, *id_).ok());
    json.field("digest", keys.digest());
    const size_t end = static_cast<size_t>(*from) + keys.page.size();
    if (end < keys.count) json.field("next", std::to_string(end));
    json.key("keys").begin_array();
    for (const std::string& key : keys.page) json.base64(key);
    json.end_array();
    parts_.leases.find(*id_, /*with_keys=*/false,
                       [self = shared_from_this(), json](const base::Result<member::Leases::Found>& found) {
                         self->finish_description(json, found);
                       });
  }

  void finish_description(base::JsonWriter json, const base::Result<member::Leases::Found>& found) const {
    if (found.status().code() == base::Code::kNotFound) return finish_json(base::flat_json({{"exists", false}}));
    if (!found.ok()) return fail(found.status());
    finish_json(json.field("granted_ttl", found->granted_ttl_s).field("ttl", found->remaining_s).end_object().take());
  }

  // The log has no conditional revoke, and Go members could not apply one. The keys are therefore compared in the step that
  // submits an ordinary revoke. A put that is still on its way through Raft at that moment is not seen.
  void revoke() {
    const ReadableLeaseKeys keys = read_keys(*id_, 0, 0);
    if (keys.has_hidden) return fail(auth::errors::denied());
    if (lessor().exists(*id_) && keys.digest() != target_.value("digest")) {
      return finish_json(base::flat_json({{"revoked", false}}));
    }
    etcdserverpb::LeaseRevokeRequest request;
    request.set_id(id_->value());
    (void)services_.call("/etcdserverpb.Lease/LeaseRevoke", caller_, request.SerializeAsString(),
                         [self = shared_from_this()](const rpc::LocalAnswer& answer) {
                           answer.status.ok() ? self->finish_json(base::flat_json({{"revoked", true}}))
                                              : self->fail(answer.status);
                         });
  }

  rpc::LocalCalls& services_;
  const member::Components& parts_;
  const std::shared_ptr<rpc::HttpCall> call_;
  const Target target_;
  const rpc::Metadata headers_;
  std::optional<base::LeaseId> id_;  // nullopt: the list
  rpc::LocalCaller caller_;
  member::Caller user_;
  bool reads_all_ = false;
};

}  // namespace

void serve_lease_page(rpc::LocalCalls& services, const member::Components& parts, std::shared_ptr<rpc::HttpCall> call,
                      Target target, rpc::Metadata headers) {
  std::make_shared<LeasePageRequest>(services, parts, std::move(call), std::move(target), std::move(headers))->start();
}

}  // namespace web
