#include "raft/types.h"

#include <algorithm>
#include <array>
#include <optional>

#include "base/proto.h"
#include "base/varint.h"

namespace raft {

namespace {

using base::Code;
using base::Status;
using base::varint_size;
using base::proto::append_bytes;
using base::proto::append_number;

Status not_a_conf_change() { return {Code::kInvalidArgument, "raft: malformed conf change"}; }

// Changes in one ConfChangeV2: more than any group has members.
constexpr size_t kChangesMax = 1024;

constexpr std::array<std::string_view, kMessageTypes> kMessageNames = {"MsgHup",
                                                                       "MsgBeat",
                                                                       "MsgProp",
                                                                       "MsgApp",
                                                                       "MsgAppResp",
                                                                       "MsgVote",
                                                                       "MsgVoteResp",
                                                                       "MsgSnap",
                                                                       "MsgHeartbeat",
                                                                       "MsgHeartbeatResp",
                                                                       "MsgUnreachable",
                                                                       "MsgSnapStatus",
                                                                       "MsgCheckQuorum",
                                                                       "MsgTransferLeader",
                                                                       "MsgTimeoutNow",
                                                                       "MsgReadIndex",
                                                                       "MsgReadIndexResp",
                                                                       "MsgPreVote",
                                                                       "MsgPreVoteResp",
                                                                       "MsgStorageAppend",
                                                                       "MsgStorageAppendResp",
                                                                       "MsgStorageApply",
                                                                       "MsgStorageApplyResp",
                                                                       "MsgForgetLeader"};

template <size_t N, class Enum>
std::string_view name_in(const std::array<std::string_view, N>& names, Enum value) {
  const auto i = static_cast<size_t>(value);
  return i < N ? names[i] : std::string_view("unknown");
}

std::vector<NodeId> sorted(std::vector<NodeId> ids) {
  std::sort(ids.begin(), ids.end());
  return ids;
}

}  // namespace

bool operator==(const Entry& a, const Entry& b) {
  return a.type == b.type && a.term == b.term && a.index == b.index && a.payload() == b.payload();
}

size_t encoded_size(const Entry& entry) {
  size_t size = 2 + varint_size(entry.term.value()) + varint_size(entry.index.value());
  if (entry.type != EntryType::kNormal) size += 2;
  if (entry.data != nullptr) size += 1 + varint_size(entry.data->size()) + entry.data->size();
  return size;
}

uint64_t encoded_size(std::span<const Entry> entries) {
  uint64_t size = 0;
  for (const Entry& entry : entries) size += encoded_size(entry);
  return size;
}

uint64_t payload_size(std::span<const Entry> entries) {
  uint64_t size = 0;
  for (const Entry& entry : entries) size += entry.payload().size();
  return size;
}

size_t count_within(std::span<const Entry> entries, uint64_t bytes_max) {
  uint64_t size = 0;
  for (size_t i = 0; i < entries.size(); ++i) {
    size += encoded_size(entries[i]);
    if (size > bytes_max && i > 0) return i;
  }
  return entries.size();
}

bool equivalent(const ConfState& a, const ConfState& b) {
  return a.auto_leave == b.auto_leave && sorted(a.voters) == sorted(b.voters) && sorted(a.learners) == sorted(b.learners) &&
         sorted(a.voters_outgoing) == sorted(b.voters_outgoing) && sorted(a.learners_next) == sorted(b.learners_next);
}

ConfChangeV2 as_v2(const ConfChange& change) {
  return {ConfChangeTransition::kAuto, {{change.type, change.node_id}}, change.context};
}

std::string encode(const ConfChange& change) {
  std::string out;
  append_number(out, 1, change.id);
  append_number(out, 2, static_cast<uint64_t>(change.type));
  append_number(out, 3, change.node_id.value());
  if (!change.context.empty()) append_bytes(out, 4, change.context);
  return out;
}

std::string encode(const ConfChangeV2& change) {
  std::string out, single;
  append_number(out, 1, static_cast<uint64_t>(change.transition));
  for (const ConfChangeSingle& one : change.changes) {
    single.clear();
    append_number(single, 1, static_cast<uint64_t>(one.type));
    append_number(single, 2, one.node_id.value());
    append_bytes(out, 2, single);
  }
  if (!change.context.empty()) append_bytes(out, 3, change.context);
  return out;
}

base::Result<ConfChange> decode_conf_change(std::string_view bytes) {
  ConfChange change;
  base::proto::Reader reader(bytes);
  while (reader.next()) {
    if (reader.is_number(1)) change.id = reader.number();
    if (reader.is_number(2)) change.type = static_cast<ConfChangeType>(reader.number());
    if (reader.is_number(3)) change.node_id = NodeId(reader.number());
    if (reader.is_bytes(4)) change.context = reader.bytes();
  }
  if (!reader.ok()) return not_a_conf_change();
  return change;
}

base::Result<ConfChangeV2> decode_conf_change_v2(std::string_view bytes) {
  ConfChangeV2 change;
  base::proto::Reader reader(bytes);
  while (reader.next()) {
    if (reader.is_number(1)) change.transition = static_cast<ConfChangeTransition>(reader.number());
    if (reader.is_bytes(3)) change.context = reader.bytes();
    if (!reader.is_bytes(2)) continue;
    if (change.changes.size() == kChangesMax) return not_a_conf_change();
    ConfChangeSingle single;
    base::proto::Reader inner(reader.bytes());
    while (inner.next()) {
      if (inner.is_number(1)) single.type = static_cast<ConfChangeType>(inner.number());
      if (inner.is_number(2)) single.node_id = NodeId(inner.number());
    }
    if (!inner.ok()) return not_a_conf_change();
    change.changes.push_back(single);
  }
  if (!reader.ok()) return not_a_conf_change();
  return change;
}

base::Result<ConfChangeV2> decode_conf_change(const Entry& entry) {
  if (entry.type == EntryType::kConfChangeV2) return decode_conf_change_v2(entry.payload());
  if (entry.type != EntryType::kConfChange) return not_a_conf_change();
  base::Result<ConfChange> change = decode_conf_change(entry.payload());
  if (!change.ok()) return change.status();
  return as_v2(*change);
}

bool is_local(MessageType type) {
  switch (type) {
    case MessageType::kHup:
    case MessageType::kBeat:
    case MessageType::kUnreachable:
    case MessageType::kSnapStatus:
    case MessageType::kCheckQuorum:
    case MessageType::kStorageAppend:
    case MessageType::kStorageAppendResp:
    case MessageType::kStorageApply:
    case MessageType::kStorageApplyResp:
      return true;
    default:
      return false;
  }
}

bool is_response(MessageType type) {
  switch (type) {
    case MessageType::kAppResp:
    case MessageType::kVoteResp:
    case MessageType::kHeartbeatResp:
    case MessageType::kUnreachable:
    case MessageType::kReadIndexResp:
    case MessageType::kPreVoteResp:
    case MessageType::kStorageAppendResp:
    case MessageType::kStorageApplyResp:
      return true;
    default:
      return false;
  }
}

std::string_view name_of(MessageType type) {
  return type == MessageType::kCommitPromise ? "MsgCommitPromise" : name_in(kMessageNames, type);
}

std::string_view name_of(Role role) {
  static constexpr std::array<std::string_view, 4> kNames = {"StateFollower", "StateCandidate", "StateLeader",
                                                             "StatePreCandidate"};
  return name_in(kNames, role);
}

std::string_view name_of(EntryType type) {
  static constexpr std::array<std::string_view, 3> kNames = {"EntryNormal", "EntryConfChange", "EntryConfChangeV2"};
  return name_in(kNames, type);
}

std::string_view name_of(ConfChangeType type) {
  static constexpr std::array<std::string_view, 4> kNames = {"ConfChangeAddNode", "ConfChangeRemoveNode",
                                                             "ConfChangeUpdateNode", "ConfChangeAddLearnerNode"};
  return name_in(kNames, type);
}

std::string_view name_of(ConfChangeTransition transition) {
  static constexpr std::array<std::string_view, 3> kNames = {"ConfChangeTransitionAuto", "ConfChangeTransitionJointImplicit",
                                                             "ConfChangeTransitionJointExplicit"};
  return name_in(kNames, transition);
}

}  // namespace raft
