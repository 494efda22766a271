// Encodes and decodes Raft's messages as raftpb.Message. The codec is hand-written because every put passes it several times.
// It reads what etcd 3.2 to 3.7 write (proto2: absent equals zero; up to 3.6 zeros and an empty snapshot are written out) and
// omits zeros when writing, as 3.7 does. Unknown message and entry types are kept; the receiver must check them. Pure.
// Format: proto/wire-and-disk.md 4.1.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "raft/types.h"

namespace peer {

size_t serialized_size(const raft::Entry& entry);
size_t serialized_size(const raft::Message& message);
void append_entry(const raft::Entry& entry, std::string& out);
// Message::responses is for local use only: it is neither written nor read.
void append_message(const raft::Message& message, std::string& out);
std::optional<raft::Entry> decode_raft_entry(std::string_view bytes);
// A snapshot with index 0 counts as absent.
std::optional<raft::Message> decode_raft_message(std::string_view bytes);

// Approximate memory use, for the bounds of queues.
inline size_t held_bytes(const raft::Entry& entry) { return sizeof(raft::Entry) + entry.payload().size(); }
size_t held_bytes(const raft::Message& message);

}  // namespace peer
