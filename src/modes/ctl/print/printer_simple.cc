
#include <format>
#include <ostream>

#include "base/text/shell_word.h"
#include "cli/text.h"
#include "client/key_requests.h"
#include "modes/ctl/print/printer.h"
#include "modes/ctl/print/readable.h"
#include "wire/message_text.h"

namespace ctl {
namespace {

using base::hex_escaped;
using client::prefix_range_end;

class SimplePrinter final : public Printer {
 public:
  SimplePrinter(bool hex, Terminal& terminal) : Printer(Format::kSimple, "simple", hex, terminal) {}
  void set_values_only() override { values_only_ = true; }

  Exit range(const etcdserverpb::RangeResponse& response) override {
    for (const mvccpb::KeyValue& pair : response.kvs()) print(pair);
    return Exit();
  }

  Exit put(const etcdserverpb::PutResponse& response) override {
    out() << "OK\n";
    if (response.has_prev_kv()) print(response.prev_kv());
    return Exit();
  }

  Exit delete_range(const etcdserverpb::DeleteRangeResponse& response) override {
    out() << response.deleted() << "\n";
    for (const mvccpb::KeyValue& pair : response.prev_kvs()) print(pair);
    return Exit();
  }

  Exit txn(const etcdserverpb::TxnResponse& response) override {
    out() << (response.succeeded() ? "SUCCESS\n" : "FAILURE\n");
    for (const etcdserverpb::ResponseOp& op : response.responses()) {
      out() << "\n";
      if (op.has_response_delete_range()) {
        (void)delete_range(op.response_delete_range());
      } else if (op.has_response_put()) {
        (void)put(op.response_put());
      } else if (op.has_response_range()) {
        (void)range(op.response_range());
      } else {
        out() << "unexpected response " << wire::message_text(op) << "\n";
      }
    }
    return Exit();
  }

  Exit watch(const etcdserverpb::WatchResponse& response) override {
    for (const mvccpb::Event& event : response.events()) {
      out() << event_type_text(event) << "\n";
      if (event.has_prev_kv()) print(event.prev_kv());
      print(event.kv());
    }
    return Exit();
  }

  Exit lease_grant(const etcdserverpb::LeaseGrantResponse& response) override {
    out() << "lease " << lease_text(response.id()) << " granted with TTL(" << response.ttl() << "s)\n";
    return Exit();
  }

  Exit lease_revoke(int64_t id, const etcdserverpb::LeaseRevokeResponse&) override {
    out() << "lease " << lease_text(id) << " revoked\n";
    return Exit();
  }

  Exit lease_keep_alive(const etcdserverpb::LeaseKeepAliveResponse& response) override {
    out() << "lease " << lease_text(response.id()) << " keepalived with TTL(" << response.ttl() << ")\n";
    return Exit();
  }

  Exit lease_time_to_live(const etcdserverpb::LeaseTimeToLiveResponse& response, bool keys) override {
    out() << "lease " << lease_text(response.id());
    if (response.grantedttl() == 0 && response.ttl() == -1) {
      out() << " already expired\n";
      return Exit();
    }
    out() << " granted with TTL(" << response.grantedttl() << "s), remaining(" << response.ttl() << "s)";
    if (keys) {
      out() << ", attached keys([";
      for (int i = 0; i < response.keys_size(); ++i) out() << (i == 0 ? "" : " ") << printed_name(response.keys(i));
      out() << "])";
    }
    out() << "\n";
    return Exit();
  }

  Exit lease_list(const etcdserverpb::LeaseLeasesResponse& response) override {
    out() << "found " << response.leases_size() << " leases\n";
    for (const etcdserverpb::LeaseStatus& lease : response.leases()) out() << lease_text(lease.id()) << "\n";
    return Exit();
  }

  // protobuf's text on one line; Go's has one blank or two between the fields, which a build of it decides at random.
  Exit alarm(const etcdserverpb::AlarmResponse& response) override {
    for (const etcdserverpb::AlarmMember& alarm : response.alarms()) {
      std::string line;
      if (alarm.memberid() != 0) line = "memberID:" + std::to_string(alarm.memberid());
      if (alarm.alarm() != etcdserverpb::NONE) line += (line.empty() ? "alarm:" : " alarm:") + alarm_type_text(alarm.alarm());
      out() << line << "\n";
    }
    return Exit();
  }

  Exit member_change(const MemberChange& change) override {
    out() << std::format("Member {:16x} {} cluster {:16x}\n", change.id, change.what, change.header.cluster_id());
    return Exit();
  }

  Exit move_leader(uint64_t from, uint64_t to, const etcdserverpb::MoveLeaderResponse&) override {
    out() << std::format("Leadership transferred from {:x} to {:x}\n", from, to);
    return Exit();
  }

  Exit downgrade(std::string_view what, const etcdserverpb::DowngradeResponse& response) override {
    out() << "Downgrade " << what << " success, cluster version " << response.version() << "\n";
    return Exit();
  }

  Exit auth_change(const AuthChange& change) override {
    out() << printed_value(change.what) << "\n";
    return Exit();
  }

  Exit auth_status(const etcdserverpb::AuthStatusResponse& response) override {
    out() << "Authentication Status: " << (response.enabled() ? "true" : "false")
          << "\nAuthRevision: " << response.authrevision() << "\n";
    return Exit();
  }

  Exit user_get(const std::string& user, const etcdserverpb::AuthUserGetResponse& response) override {
    out() << "User: " << printed_name(user) << "\nRoles:";
    for (const std::string& role : response.roles()) out() << " " << printed_name(role);
    out() << "\n";
    return Exit();
  }

  Exit user_list(const etcdserverpb::AuthUserListResponse& response) override {
    for (const std::string& user : response.users()) out() << printed_name(user) << "\n";
    return Exit();
  }

  Exit role_get(const std::string& role, const etcdserverpb::AuthRoleGetResponse& response) override {
    out() << "Role " << printed_name(role) << "\n";
    if (role == "root" && response.perm().empty()) {
      out() << "KV Read:\n\t[, <open ended>\nKV Write:\n\t[, <open ended>\n";
      return Exit();
    }
    for (const auto& [title, other] :
         {std::pair("KV Read:\n", authpb::Permission::WRITE), std::pair("KV Write:\n", authpb::Permission::READ)}) {
      out() << title;
      for (const authpb::Permission& permission : response.perm()) {
        if (permission.permtype() != other) print(permission);
      }
    }
    return Exit();
  }

  Exit role_list(const etcdserverpb::AuthRoleListResponse& response) override {
    for (const std::string& role : response.roles()) out() << printed_name(role) << "\n";
    return Exit();
  }

  Exit member_list(const etcdserverpb::MemberListResponse& response) override { return print(member_cells(response)); }
  Exit endpoint_status(const std::vector<EndpointStatus>& list) override { return print(status_cells(list)); }
  Exit endpoint_hash(const std::vector<EndpointHash>& list) override { return print(hash_cells(list)); }

  Exit endpoint_health(const std::vector<EndpointHealth>& list) override {
    for (const EndpointHealth& health : list) {
      if (health.error.empty()) {
        out() << health.endpoint << " is healthy: successfully committed proposal: took = " << health.took << "\n";
      } else {
        err() << health.endpoint << " is unhealthy: failed to commit proposal: " << health.error << "\n";
      }
    }
    return Exit();
  }

 private:
  void print(const mvccpb::KeyValue& pair) {
    if (!values_only_) out() << (hex() ? base::hex_escaped(pair.key()) : printed_name(pair.key())) << "\n";
    out() << (hex() ? base::hex_escaped(pair.value()) : printed_value(pair.value())) << "\n";
  }

  void print(const authpb::Permission& permission) {
    const std::string &key = permission.key(), &end = permission.range_end();
    if (end.empty()) {
      out() << "\t" << printed_name(key) << "\n";
      return;
    }
    out() << "\t" << printed_name(range_text(key, end));
    if (!key.empty() && prefix_range_end(key) == end) out() << " (prefix " << printed_name(key) << ")";
    out() << "\n";
  }

  Exit print(const Cells& cells) {
    for (const Row& row : cells.rows) {
      for (size_t i = 0; i < row.size(); ++i) out() << (i == 0 ? "" : ", ") << row[i];
      out() << "\n";
    }
    return Exit();
  }

  bool values_only_ = false;
};

}  // namespace

std::unique_ptr<Printer> make_simple_printer(bool hex, Terminal& terminal) {
  return std::make_unique<SimplePrinter>(hex, terminal);
}

}  // namespace ctl
