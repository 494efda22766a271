#include "storage/snap/snap.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/log.h"
#include "base/proto.h"

namespace storage {

using base::Code;
using base::Index;
using base::Result;
using base::Status;
using base::Term;

namespace {

constexpr std::string_view kSuffix = ".snap";

Status damaged_snap(const std::string& why) { return Status(Code::kDataLoss, "snap: " + why); }

}  // namespace

std::string snap_file_name(Term term, Index index) {
  std::string numbers;
  base::append_be64(numbers, term.value());
  base::append_be64(numbers, index.value());
  const std::string digits = base::hex_bytes(numbers);
  return digits.substr(0, 16) + "-" + digits.substr(16) + std::string(kSuffix);
}

std::string encode_snap(const SnapFile& snap) {
  std::string conf_state;
  encode_conf_state(snap.conf_state, conf_state);
  std::string metadata;
  base::proto::append_bytes(metadata, 1, conf_state);
  base::proto::append_number(metadata, 2, snap.index.value());
  base::proto::append_number(metadata, 3, snap.term.value());
  std::string inner;
  inner.reserve(snap.data.size() + metadata.size() + 16);
  base::proto::append_bytes(inner, 1, snap.data);
  base::proto::append_bytes(inner, 2, metadata);
  std::string out;
  out.reserve(inner.size() + 16);
  base::proto::append_number(out, 1, base::crc32c(inner));
  base::proto::append_bytes(out, 2, inner);
  return out;
}

Result<SnapFile> decode_snap(std::string_view bytes) {
  if (bytes.empty()) return damaged_snap("empty snapshot");
  uint64_t crc = 0;
  std::string_view inner;
  base::proto::Reader outer_fields(bytes);
  while (outer_fields.next()) {
    if (outer_fields.is_number(1)) crc = outer_fields.number();
    if (outer_fields.is_bytes(2)) inner = outer_fields.bytes();
  }
  if (!outer_fields.ok()) return damaged_snap("not a snapshot file");
  if (crc == 0 || inner.empty()) return damaged_snap("empty snapshot");
  if (base::crc32c(inner) != static_cast<uint32_t>(crc)) return damaged_snap("crc mismatch");

  SnapFile out;
  std::string_view metadata;
  base::proto::Reader fields(inner);
  while (fields.next()) {
    if (fields.is_bytes(1)) out.data = fields.bytes();
    if (fields.is_bytes(2)) metadata = fields.bytes();
  }
  base::proto::Reader metadata_fields(metadata);
  while (metadata_fields.next()) {
    if (metadata_fields.is_bytes(1)) {
      Result<ConfState> conf_state = decode_conf_state(metadata_fields.bytes());
      if (!conf_state.ok()) return conf_state.status();
      out.conf_state = std::move(*conf_state);
    }
    if (metadata_fields.is_number(2)) out.index = Index(metadata_fields.number());
    if (metadata_fields.is_number(3)) out.term = Term(metadata_fields.number());
  }
  if (!fields.ok() || !metadata_fields.ok()) return damaged_snap("not a raft snapshot");
  return out;
}

Status SnapDir::save(const SnapFile& snap, const std::function<void()>& on_encoded) {
  if (snap.index == Index(0)) return {};
  const std::string bytes = encode_snap(snap);
  if (on_encoded) on_encoded();
  return io::write_file_durably(disk_, io::join(dir_, snap_file_name(snap.term, snap.index)), bytes);
}

Result<std::vector<std::string>> SnapDir::list() {
  Result<std::vector<std::string>> names = disk_.list(dir_);
  if (!names.ok()) return names.status();
  std::erase_if(*names, [](const std::string& name) { return !name.ends_with(kSuffix); });
  // Fixed-width numbers: the order of names is the order of (term, index).
  std::sort(names->rbegin(), names->rend());
  return names;
}

Result<std::optional<SnapFile>> SnapDir::read_newest(const PassOver& pass_over) {
  const Result<std::vector<std::string>> names = list();
  if (!names.ok()) return names.status();
  for (const std::string& name : *names) {
    const std::string path = io::join(dir_, name);
    const Result<std::string> bytes = io::read_file(disk_, path, kSnapFileBytesMax);
    Result<SnapFile> snap = bytes.ok() ? decode_snap(*bytes) : bytes.status();
    if (snap.ok()) return std::optional(std::move(*snap));
    if (Status passed = pass_over(path, snap.status()); !passed.ok()) return passed;
  }
  return std::optional<SnapFile>();
}

Result<std::optional<SnapFile>> SnapDir::load_newest() {
  return read_newest([this](const std::string& path, const Status& error) {
    if (error.code() != base::Code::kDataLoss) return error;
    const std::string aside = path + ".broken";
    base::log::warn("failed to read a snap file", {{"path", path}, {"error", error}});
    Status done = disk_.rename(path, aside);
    if (done.ok()) done = disk_.sync_dir(dir_);
    if (done.ok()) base::log::warn("renamed to a broken snap file", {{"path", path}, {"broken-path", aside}});
    return done;
  });
}

Result<size_t> SnapDir::purge(size_t keep_count) {
  Result<std::vector<std::string>> names = list();
  if (!names.ok()) return names.status();
  size_t removed = 0;
  // The oldest first, so that what is left is always the newest.
  for (; names->size() > keep_count; names->pop_back()) {
    const std::string path = io::join(dir_, names->back());
    if (Status done = disk_.unlink(path); !done.ok()) return done;
    base::log::info("purged", {{"path", path}});
    ++removed;
  }
  if (removed == 0) return removed;
  if (Status done = disk_.sync_dir(dir_); !done.ok()) return done;
  return removed;
}

}  // namespace storage
