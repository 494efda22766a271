#include "recovery/restored_id.h"

#include <algorithm>

#include "datadir/data_dir.h"
#include "datadir/markers.h"
#include "etcdserver.pb.h"
#include "io/mem_disk.h"

namespace recovery {
namespace {

using base::Result;
using base::Status;

constexpr size_t kRestoredLogBytesMax = 64 << 10;

Result<std::string> first_segment(io::Disk& disk, const std::string& dir) {
  const Result<std::vector<std::string>> names = disk.list(dir);
  if (!names.ok()) return names.status();
  const auto found = std::ranges::find_if(*names, [](const std::string& name) { return name.ends_with(".wal"); });
  if (found == names->end()) return Status(base::Code::kNotFound, "no log in " + dir);
  return io::join(dir, *found);
}

// The only segment of a log that begins after `start`.
Result<std::string> encode_log(const std::string& metadata, const storage::WalSnapshot& start,
                               const storage::HardState& state) {
  io::MemDisk memory;
  storage::WalOptions options;
  options.segment_bytes = kRestoredLogBytesMax;
  const Result<std::unique_ptr<storage::Wal>> wal = storage::Wal::create(memory, "/log", metadata, options);
  if (!wal.ok()) return wal.status();
  storage::WalBatch batch;
  (*wal)->encode({}, state, &batch, &start);
  if (Status written = (*wal)->write(batch); !written.ok()) return written;
  const Result<std::string> segment = first_segment(memory, "/log");
  return segment.ok() ? io::read_file(memory, *segment, kRestoredLogBytesMax) : segment;
}

}  // namespace

// Every record's checksum depends on the first, which has the ids, so the segment is replaced as a whole.
Status rename_restored_cluster(const cluster::Config& config, io::Disk& disk, uint64_t cluster_id) {
  const auto log = storage::Wal::open_newest(disk, config.effective_wal_dir(), datadir::wal_options(config));
  if (!log.ok()) return log.status();
  const storage::WalContents& old = log->second;
  etcdserverpb::Metadata metadata;
  if (!old.entries.empty() || !metadata.ParseFromString(old.metadata)) {
    return Status(base::Code::kFailedPrecondition, "the restored log in " + config.effective_wal_dir() + " has been replaced");
  }
  metadata.set_clusterid(cluster_id);
  const storage::HardState state{old.state.term, old.state.vote, old.start.index};
  const Result<std::string> bytes = encode_log(metadata.SerializeAsString(), old.start, state);
  if (!bytes.ok()) return bytes.status();
  const Result<std::string> segment = first_segment(disk, config.effective_wal_dir());
  const Status written = segment.ok() ? io::write_file_durably(disk, *segment, *bytes) : segment.status();
  // After a crash in between, the next start draws another id. This one has not been used.
  return written.ok() ? datadir::Markers(disk, config.member_dir()).set_renamed() : written;
}

}  // namespace recovery
