// What the rest of a member knows of the backup that it keeps (backup/scheduler.h). Owner: core loop.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "browse.pb.h"

namespace member {

// Where a leader asks another member for a base of the backup, on the peer port.
inline constexpr std::string_view kBackupPage = "/members/backup";

class BackupDuty {
 public:
  virtual ~BackupDuty() = default;
  // nullopt: another member keeps it now, or it has not begun.
  virtual std::optional<browsepb::BackupState> state() = 0;
  // The answer to a leader's question, both JSON. kInvalidArgument: it is none.
  virtual base::Result<std::string> answer(std::string_view question) = 0;
};

// The state travels in a StatusResponse as a field that etcd's own message does not have: who does not know it passes over it.
inline constexpr int kBackupStateField = 1001;

inline void put_backup_state(const browsepb::BackupState& state, etcdserverpb::StatusResponse& status) {
  google::protobuf::UnknownFieldSet* fields = status.GetReflection()->MutableUnknownFields(&status);
  fields->AddLengthDelimited(kBackupStateField, state.SerializeAsString());
}

inline std::optional<browsepb::BackupState> find_backup_state(const etcdserverpb::StatusResponse& status) {
  const google::protobuf::UnknownFieldSet& fields = status.GetReflection()->GetUnknownFields(status);
  browsepb::BackupState state;
  for (int i = 0; i < fields.field_count(); ++i) {
    const google::protobuf::UnknownField& field = fields.field(i);
    if (field.number() != kBackupStateField || field.type() != google::protobuf::UnknownField::TYPE_LENGTH_DELIMITED) continue;
    if (state.ParseFromString(field.length_delimited())) return state;
  }
  return std::nullopt;
}

}  // namespace member
