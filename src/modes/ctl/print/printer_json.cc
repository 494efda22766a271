#include <ostream>

#include "base/bytes.h"
#include "member/backup_service.h"
#include "modes/ctl/print/go_json.h"
#include "modes/ctl/print/printer.h"

namespace ctl {
namespace {

using base::JsonWriter;

constexpr size_t kJsonPartBytes = 32u << 10;

// A writer inside a new object.
JsonWriter begin_go_object() {
  JsonWriter json(json_escaping());
  json.begin_object();
  return json;
}

// Go prints a slice without elements as null.
template <class Items, class Write>
void write_go_slice(const Items& items, JsonWriter& json, Write write_item) {
  if (items.empty()) {
    json.null();
    return;
  }
  json.begin_array();
  for (const auto& item : items) write_item(item);
  json.end_array();
}

void write_hex_header(const etcdserverpb::ResponseHeader& header, JsonWriter& json) {
  json.begin_object().field("cluster_id", base::hex(header.cluster_id())).field("member_id", base::hex(header.member_id()));
  if (header.revision() != 0) json.field("revision", header.revision());
  if (header.raft_term() != 0) json.field("raft_term", header.raft_term());
  json.end_object();
}

void write_hex_member(const etcdserverpb::Member& member, JsonWriter& json) {
  json.begin_object().field("ID", base::hex(member.id()));
  if (!member.name().empty()) json.field("name", member.name());
  if (member.peerurls_size() > 0) json.key("peerURLs").array(member.peerurls());
  if (member.clienturls_size() > 0) json.key("clientURLs").array(member.clienturls());
  if (member.islearner()) json.field("isLearner", true);
  json.end_object();
}

template <class Members>
std::string hex_members(const etcdserverpb::ResponseHeader& header, const etcdserverpb::Member* added, const Members& members) {
  JsonWriter json = begin_go_object();
  write_hex_header(header, json.key("header"));
  if (added != nullptr) write_hex_member(*added, json.key("member"));
  json.key("members").begin_array();
  for (const etcdserverpb::Member& member : members) write_hex_member(member, json);
  return json.end_array().end_object().take();
}

// Go's lease answers are structures of its client, which has the header's fields beside its own.
JsonWriter begin_lease_object(const etcdserverpb::ResponseHeader& header) {
  JsonWriter json = begin_go_object();
  write_json_fields(header, json);
  return json;
}

// Go has the steps' answers behind one more name, "Response". Depth is bounded by the parser of the message.
std::string txn_object(const etcdserverpb::TxnResponse& response) {
  JsonWriter json = begin_go_object();
  if (response.has_header()) json.key("header").raw(json_object(response.header()));
  if (response.succeeded()) json.field("succeeded", true);
  if (response.responses().empty()) return json.end_object().take();
  json.key("responses").begin_array();
  for (const etcdserverpb::ResponseOp& op : response.responses()) {
    json.begin_object().key("Response").begin_object();
    if (op.has_response_txn()) {
      json.key("response_txn").raw(txn_object(op.response_txn()));
    } else {
      write_json_fields(op, json);
    }
    json.end_object().end_object();
  }
  return json.end_array().end_object().take();
}

class JsonPrinter final : public Printer {
 public:
  JsonPrinter(bool hex, Terminal& terminal) : Printer(Format::kJson, "json", hex, terminal) {}

  // A list is printed in parts, because it may be as large as the store.
  Exit range(const etcdserverpb::RangeResponse& response) override {
    if (response.kvs().empty()) return print(json_object(response));
    JsonWriter json = begin_go_object();
    if (response.has_header()) json.key("header").raw(json_object(response.header()));
    json.key("kvs").begin_array();
    for (const mvccpb::KeyValue& pair : response.kvs()) {
      write_json_fields(pair, json.begin_object());
      if (json.end_object().size() >= kJsonPartBytes) out() << json.take();
    }
    json.end_array();
    if (response.more()) json.field("more", true);
    if (response.count() != 0) json.field("count", response.count());
    return print(json.end_object().take());
  }
  Exit put(const etcdserverpb::PutResponse& response) override { return print(json_object(response)); }
  Exit delete_range(const etcdserverpb::DeleteRangeResponse& response) override { return print(json_object(response)); }
  Exit txn(const etcdserverpb::TxnResponse& response) override { return print(txn_object(response)); }

  Exit alarm(const etcdserverpb::AlarmResponse& response) override { return print(json_object(response)); }
  Exit lease_revoke(int64_t, const etcdserverpb::LeaseRevokeResponse& response) override {
    return print(json_object(response));
  }

  Exit watch(const etcdserverpb::WatchResponse& response) override {
    JsonWriter json = begin_go_object();
    json.key("Header").raw(json_object(response.header()));
    write_go_slice(response.events(), json.key("Events"), [&](const mvccpb::Event& event) { json.raw(json_object(event)); });
    json.field("CompactRevision", response.compact_revision());
    json.field("Canceled", response.canceled()).field("Created", response.created());
    json.field("CancelReason", response.cancel_reason());
    return print(json.end_object().take());
  }

  Exit lease_grant(const etcdserverpb::LeaseGrantResponse& response) override {
    JsonWriter json = begin_lease_object(response.header());
    json.field("ID", response.id()).field("TTL", response.ttl()).field("Error", response.error());
    return print(json.end_object().take());
  }

  Exit lease_keep_alive(const etcdserverpb::LeaseKeepAliveResponse& response) override {
    JsonWriter json = begin_lease_object(response.header());
    json.field("ID", response.id()).field("TTL", response.ttl());
    return print(json.end_object().take());
  }

  Exit lease_time_to_live(const etcdserverpb::LeaseTimeToLiveResponse& response, bool) override {
    JsonWriter json = begin_lease_object(response.header());
    json.field("id", response.id()).field("ttl", response.ttl()).field("granted-ttl", response.grantedttl());
    write_go_slice(response.keys(), json.key("keys"), [&](const std::string& key) { json.base64(key); });
    return print(json.end_object().take());
  }

  Exit lease_list(const etcdserverpb::LeaseLeasesResponse& response) override {
    JsonWriter json = begin_lease_object(response.header());
    json.key("leases").begin_array();
    for (const etcdserverpb::LeaseStatus& lease : response.leases()) json.begin_object().field("id", lease.id()).end_object();
    return print(json.end_array().end_object().take());
  }

  Exit auth_change(const AuthChange& change) override { return print(json_object(change.response)); }
  Exit auth_status(const etcdserverpb::AuthStatusResponse& response) override { return print(json_object(response)); }
  Exit user_get(const std::string&, const etcdserverpb::AuthUserGetResponse& response) override {
    return print(json_object(response));
  }
  Exit user_list(const etcdserverpb::AuthUserListResponse& response) override { return print(json_object(response)); }
  Exit role_get(const std::string&, const etcdserverpb::AuthRoleGetResponse& response) override {
    return print(json_object(response));
  }
  Exit role_list(const etcdserverpb::AuthRoleListResponse& response) override { return print(json_object(response)); }

  // --hex changes ids only, and only here.
  Exit member_list(const etcdserverpb::MemberListResponse& response) override {
    return print(hex() ? hex_members(response.header(), nullptr, response.members()) : json_object(response));
  }

  Exit member_change(const MemberChange& change) override {
    return print(hex() ? hex_members(change.header, change.added, change.members) : json_object(change.response));
  }

  Exit move_leader(uint64_t, uint64_t, const etcdserverpb::MoveLeaderResponse& response) override {
    return print(json_object(response));
  }

  Exit downgrade(std::string_view, const etcdserverpb::DowngradeResponse& response) override {
    return print(json_object(response));
  }

  Exit endpoint_health(const std::vector<EndpointHealth>& list) override {
    JsonWriter json(json_escaping());
    write_go_slice(list, json, [&](const EndpointHealth& health) {
      json.begin_object().field("endpoint", health.endpoint).field("health", health.healthy).field("took", health.took);
      if (!health.error.empty()) json.field("error", health.error);
      json.end_object();
    });
    return print(json.take());
  }

  Exit endpoint_status(const std::vector<EndpointStatus>& list) override {
    JsonWriter json(json_escaping());
    write_go_slice(list, json, [&](const EndpointStatus& item) {
      const auto& [endpoint, status] = item;
      json.begin_object().field("Endpoint", endpoint).key("Status").begin_object();
      write_json_fields(status, json);
      if (const std::optional<browsepb::BackupState> backup = member::find_backup_state(status)) {
        json.key("backup").begin_object().field("behindMs", backup->behind_ms()).field("newestAgeMs", backup->newest_age_ms());
        if (!backup->error().empty()) json.field("error", backup->error());
        json.end_object();
      }
      json.end_object().end_object();
    });
    return print(json.take());
  }

  Exit endpoint_hash(const std::vector<EndpointHash>& list) override {
    JsonWriter json(json_escaping());
    write_go_slice(list, json, [&](const EndpointHash& item) {
      const auto& [endpoint, hash] = item;
      json.begin_object().field("Endpoint", endpoint).key("HashKV").raw(json_object(hash)).end_object();
    });
    return print(json.take());
  }

 private:
  Exit print(std::string_view json) {
    out() << json << "\n";
    return Exit();
  }
};

}  // namespace

std::unique_ptr<Printer> make_json_printer(bool hex, Terminal& terminal) {
  return std::make_unique<JsonPrinter>(hex, terminal);
}

}  // namespace ctl
