#include "raft/types.h"

#include "base/proto.h"
#include "base/varint.h"

namespace raft {

bool operator==(const Entry& a, const Entry& b) {
  return a.type == b.type && a.term == b.term && a.index == b.index && a.payload() == b.payload();
}

size_t encoded_size(const Entry& entry) {
  size_t size = 2 + base::varint_size(entry.term.value()) + base::varint_size(entry.index.value());
  if (entry.type != EntryType::kNormal) size += 2;
  if (entry.data != nullptr) size += 1 + base::varint_size(entry.data->size()) + entry.data->size();
  return size;
}

uint64_t payload_size(std::span<const Entry> entries) {
  uint64_t size = 0;
  for (const Entry& entry : entries) size += entry.payload().size();
  return size;
}

std::string encode(const ConfChange& change) {
  std::string out;
  base::proto::append_number(out, 1, change.id);
  base::proto::append_number(out, 2, static_cast<uint64_t>(change.type));
  base::proto::append_number(out, 3, change.node_id.value());
  if (!change.context.empty()) base::proto::append_bytes(out, 4, change.context);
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
  if (!reader.ok()) return base::Status(base::Code::kInvalidArgument, "raft: malformed conf change");
  return change;
}

Entry make_entry(const ConfChange& change) {
  Entry entry = make_entry(encode(change));
  entry.type = EntryType::kConfChange;
  return entry;
}

}  // namespace raft
