// The cluster's alarms: which member raised which. Only log entries raise and clear them, so all members switch at the same
// index. Rows: bucket `alarm`, key = marshalled AlarmMember, empty value. Owner: core loop. Source: etcd alarms package.
#pragma once

#include <set>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "storage/backend.h"

namespace member {

enum class AlarmType : int { kNone = 0, kNoSpace = 1, kCorrupt = 2 };  // etcdserverpb.AlarmType
std::string_view alarm_name(AlarmType type);                           // "NOSPACE", ...; "UNKNOWN" outside the enum

struct Alarm {
  base::NodeId member;
  AlarmType type;
  friend auto operator<=>(const Alarm&, const Alarm&) = default;
};

class Alarms {
 public:
  explicit Alarms(storage::Backend& backend) : backend_(backend) {}
  base::Status recover();

  // True if the alarm is new. Raising an active alarm, or kNone, has no effect.
  bool activate(Alarm alarm);
  // True if it was raised.
  bool deactivate(Alarm alarm);
  // kNone: all.
  std::vector<Alarm> list(AlarmType type) const;
  bool any(AlarmType type) const;
  const std::set<Alarm>& all() const { return raised_; }

 private:
  storage::Backend& backend_;
  std::set<Alarm> raised_;
};

}  // namespace member
