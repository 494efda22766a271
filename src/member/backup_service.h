// The interface through which the rest of a member reaches its backup (backup/live/scheduler.h). Owner: core loop.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "browse.pb.h"

namespace member {

// The page on the peer port for messages about the backup (backup/live/messages.h).
inline constexpr std::string_view kBackupPage = "/members/backup";

class BackupService {
 public:
  virtual ~BackupService() = default;
  // The backup's health as this member sees it. Always has a value.
  virtual std::optional<browsepb::BackupState> state() = 0;
  // The reply to another member's message, both JSON. kInvalidArgument if the message is not understood.
  virtual base::Result<std::string> answer(std::string_view message) = 0;
};

// The state is sent in a StatusResponse as a field that etcd's own message does not have. Other clients skip it.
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
