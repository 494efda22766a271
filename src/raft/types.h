// Entries and messages as plain structs, with the numbers and fields of proto/raft.proto (wire-and-disk 4.1). Zero and absent
// are the same. peer/raft_codec.h and storage/ encode them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/raft_state.h"
#include "base/status.h"

namespace raft {

using base::ConfState;
using base::HardState;
using base::Index;
using base::kNoNode;
using base::NodeId;
using base::Term;

inline constexpr uint64_t kNoLimit = UINT64_MAX;

// --- entries ---

enum class EntryType : int { kNormal = 0, kConfChange = 1, kConfChangeV2 = 2 };  // No etcd writes the last.

// Shared by the log, the messages and the state machine. Null: no data.
using Data = std::shared_ptr<const std::string>;

struct EntryId {
  Term term;
  Index index;
  friend bool operator==(const EntryId&, const EntryId&) = default;
};

struct Entry {
  EntryType type = EntryType::kNormal;
  Term term;
  Index index;
  Data data;

  std::string_view payload() const { return data == nullptr ? std::string_view{} : std::string_view(*data); }
};
bool operator==(const Entry& a, const Entry& b);
inline Entry make_entry(std::string data) {
  return {EntryType::kNormal, {}, {}, std::make_shared<const std::string>(std::move(data))};
}

// Bytes of the entry as a protobuf message.
size_t encoded_size(const Entry& entry);
uint64_t payload_size(std::span<const Entry> entries);

// --- membership changes ---

enum class ConfChangeType : int { kAddNode = 0, kRemoveNode = 1, kUpdateNode = 2, kAddLearnerNode = 3 };

// The data of an entry of type kConfChange.
struct ConfChange {
  uint64_t id = 0;
  ConfChangeType type = ConfChangeType::kAddNode;
  NodeId node_id;
  std::string context;
  friend bool operator==(const ConfChange&, const ConfChange&) = default;
};

// As protobuf. Decoding skips unknown fields, and fails with kInvalidArgument.
std::string encode(const ConfChange& change);
base::Result<ConfChange> decode_conf_change(std::string_view bytes);
Entry make_entry(const ConfChange& change);

// --- messages ---

struct Snapshot {
  std::string data;
  ConfState conf_state;
  Index index;
  Term term;

  bool empty() const { return index == Index{}; }
  friend bool operator==(const Snapshot&, const Snapshot&) = default;
};
using SnapshotPtr = std::shared_ptr<const Snapshot>;  // null or empty(): none

// A message from the network may have any other number.
enum class MessageType : int {
  kNone = 0,
  kProp = 2,
  kApp = 3,
  kAppResp = 4,
  kVote = 5,
  kVoteResp = 6,
  kSnap = 7,
  kHeartbeat = 8,
  kHeartbeatResp = 9,
  kTransferLeader = 13,
  kTimeoutNow = 14,
  kReadIndex = 15,
  kReadIndexResp = 16,
  kPreVote = 17,
  kPreVoteResp = 18,
  kCommitPromise = 100,
};

struct Message {
  MessageType type = MessageType::kNone;
  bool reject = false;
  NodeId to;
  NodeId from;
  Term term;
  Term log_term;
  Index index;
  Index commit;
  Index reject_hint;
  std::vector<Entry> entries;
  SnapshotPtr snapshot;
  std::string context;
};

}  // namespace raft
