#include "backup/records.h"

#include <optional>

#include "base/bytes.h"
#include "raft_internal.pb.h"
#include "wire/codec.h"

namespace backup {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr char kMarkType = 'm';
constexpr size_t kEntryHeadBytes = 13, kMarkBytes = 17;
constexpr size_t kLongFileBytes = 128u << 10;  // a block of this size justifies a read-ahead thread

}  // namespace

raft::Entry without_token(raft::Entry entry) {
  wire::InternalRequest request;
  if (entry.type != raft::EntryType::kNormal || !wire::parse(entry.payload(), request)) return entry;
  etcdserverpb::InternalAuthenticateRequest login;
  if (request.op != wire::Op::kAuthenticate || !login.ParseFromString(std::string(request.body))) return entry;
  login.clear_simple_token();
  login.clear_password();
  entry.data =
      std::make_shared<const std::string>(wire::encode_internal_request(request.header, request.op, login.SerializeAsString()));
  return entry;
}

void append_entry(std::string& out, const raft::Entry& entry) {
  const std::string_view data = entry.payload();
  char head[kEntryHeadBytes] = {static_cast<char>(entry.type)};
  base::store_le64(head + 1, entry.term.value());
  base::store_le32(head + 9, static_cast<uint32_t>(data.size()));
  out.append(head, sizeof head);
  out += data;
}

void append_mark(std::string& out, const Mark& mark) {
  for (int i = 0; i < (mark.is_late ? 2 : 1); ++i) {
    out += kMarkType;
    base::append_le64(out, static_cast<uint64_t>(mark.unix_ms));
    base::append_le64(out, static_cast<uint64_t>(mark.revision));
  }
}

void Records::add(std::string_view bytes) {
  bytes_.erase(0, at_);
  at_ = 0;
  bytes_ += bytes;
}

Result<Records::Kind> Records::next() {
  const std::string_view rest = std::string_view(bytes_).substr(at_);
  if (rest.empty()) return Kind::kNone;
  if (rest[0] == kMarkType) {
    if (rest.size() < kMarkBytes) return Kind::kNone;
    const bool is_repeated = mark_.index == next_ - 1;
    mark_ = {next_ - 1, static_cast<int64_t>(base::load_le64(rest.data() + 1)),
             static_cast<int64_t>(base::load_le64(rest.data() + 9))};
    mark_.is_late = is_repeated;
    at_ += kMarkBytes;
    return Kind::kMark;
  }
  if (rest[0] != static_cast<char>(raft::EntryType::kNormal) && rest[0] != static_cast<char>(raft::EntryType::kConfChange)) {
    return Status(Code::kDataLoss, "entry " + std::to_string(next_.value()) + " has an unknown type");
  }
  if (rest.size() < kEntryHeadBytes) return Kind::kNone;
  const uint32_t size = base::load_le32(rest.data() + 9);
  if (size > kEntryBytesMax) {
    return Status(Code::kDataLoss, "entry " + std::to_string(next_.value()) + " has an invalid size");
  }
  if (rest.size() - kEntryHeadBytes < size) return Kind::kNone;
  entry_.type = static_cast<raft::EntryType>(rest[0]);
  entry_.term = base::Term(base::load_le64(rest.data() + 1));
  entry_.index = next_;
  entry_.data = size == 0 ? nullptr : std::make_shared<const std::string>(rest.substr(kEntryHeadBytes, size));
  ++next_;
  at_ += kEntryHeadBytes + size;
  return Kind::kEntry;
}

Status read_to_end(Reader& file, const VisitRecord& visit) {
  const bool is_chunk = file.header().kind == Kind::kChunk;
  Records records(file.header().first);
  base::Index last = file.header().first - 1;
  std::optional<ReadAhead> ahead;
  for (;;) {
    const Result<std::string> bytes = ahead ? ahead->next() : file.next();
    if (!bytes.ok()) return bytes.status();
    if (bytes->empty()) break;
    if (!ahead && bytes->size() >= kLongFileBytes) ahead.emplace(file);
    if (!is_chunk) continue;
    records.add(*bytes);
    for (;;) {
      const Result<Records::Kind> kind = records.next();
      if (!kind.ok()) return Status(kind.status().code(), file.name() + ": " + std::string(kind.status().text()));
      if (*kind == Records::Kind::kNone) break;
      if (*kind == Records::Kind::kEntry) last = records.entry().index;
      if (visit == nullptr) continue;
      if (Status visited = visit(*kind, records); !visited.ok()) return visited;
    }
  }
  if (!is_chunk || (last == file.header().last && records.at_end())) return {};
  return Status(Code::kDataLoss, "the backup file " + file.name() + " does not hold what its header says");
}

}  // namespace backup
