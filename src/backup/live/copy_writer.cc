#include "backup/live/copy_writer.h"

#include "backup/coverage.h"
#include "backup/live/log_fingerprint.h"
#include "backup/time_text.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr auto kStableStorePoll = std::chrono::milliseconds(10);

Status check_order(Archive& archive, const Header& header, uint32_t key_id) {
  if (archive.keys().current().id != key_id) {
    return Status(Code::kFailedPrecondition, "its --backup-key-file does not start with the key of the backup");
  }
  const Result<Cluster> cluster = archive.list_cluster(header.cluster_id);
  if (!cluster.ok() || cluster->find(header.timeline) != nullptr) return cluster.status();
  const Result<Heartbeat> heartbeat = read_heartbeat(archive, header.cluster_id, header.timeline);
  if (heartbeat.status().code() != Code::kNotFound) return heartbeat.status();
  return Status(Code::kNotFound, "its --backup-url is another location than the writer's; all members need the same one");
}

// The part of a job that belongs to the worker's thread.
struct CopyFile {
  std::unique_ptr<Writer> writer;
  uint64_t database_bytes = 0;
  Status status;

  // Empty `bytes` finish the file.
  Status write(Archive& archive, const Header& header, std::optional<uint32_t> ordered_key_id, std::string_view bytes) {
    if (writer == nullptr) {
      Status allowed = ordered_key_id ? check_order(archive, header, *ordered_key_id) : Status();
      if (allowed.ok()) allowed = archive.store().remove_unfinished();
      if (!allowed.ok()) return allowed;
      Result<std::unique_ptr<Writer>> created = archive.create(header, !ordered_key_id, database_bytes);
      if (!created.ok()) return created.status();
      writer = std::move(*created);
    }
    return bytes.empty() ? writer->finish().status() : writer->append(bytes);
  }
};

}  // namespace

struct CopyWriter::Job {
  Request request;
  Done done;
  std::unique_ptr<peer::SnapshotBody> body;
  Header header;
  uint64_t bytes = 0;
  base::Instant begun;
  std::shared_ptr<CopyFile> file = std::make_shared<CopyFile>();
};

uint64_t CopyWriter::bytes() const { return job_->bytes; }

void CopyWriter::begin(const Request& request, Done done) {
  VERIFY(job_ == nullptr);
  job_ = std::make_shared<Job>();
  job_->request = request;
  job_->done = std::move(done);
  member_.loop().post([this, job = job_] { open_snapshot(job); });
}

void CopyWriter::open_snapshot(const std::shared_ptr<Job>& job) {
  if (job != job_) return;
  const LocalMemberState state = member_.state();
  if (state.installing) return finish(job, Status(Code::kUnavailable, "the member is installing a snapshot"));
  if (state.mid_entry) {
    member_.loop().after(kStableStorePoll, [this, job] { open_snapshot(job); });
    return;
  }
  Result<std::unique_ptr<peer::SnapshotBody>> body = member_.open_snapshot(io_.worker());
  if (!body.ok()) return finish(job, body.status());
  job->body = std::move(*body);
  Header& header = job->header;
  header.kind = Kind::kCopy;
  header.cluster_id = member_.cluster_id();
  header.timeline = job->request.timeline;
  header.writer_term = state.term;
  header.first = header.last = state.applied;
  header.before_term = header.last_term = state.applied_term;
  header.previous = fingerprint_of(member_.log(), header.last);
  header.revision = state.revision;
  header.unix_ms = unix_ms(member_.loop().clock());
  job->body->open([this, job](const Result<uint64_t>& size) {
    if (job != job_) return;
    job->begun = member_.now();
    if (!size.ok()) return finish(job, size.status());
    job->file->database_bytes = *size;
    next(job);
  });
}

void CopyWriter::next(const std::shared_ptr<Job>& job) {
  job->body->next([this, job](Result<std::string> read) {
    if (job != job_) return;
    if (!read.ok()) return finish(job, read.status());
    const bool last = read->empty();
    job->bytes += read->size();
    io_.submit([file = job->file, header = job->header, key_id = job->request.ordered_key_id,
                bytes = std::move(*read)](Archive& archive) { file->status = file->write(archive, header, key_id, bytes); },
               [this, job, last] {
                 if (job != job_) return;
                 last || !job->file->status.ok() ? finish(job, job->file->status) : throttle(job);
               });
  });
}

void CopyWriter::throttle(const std::shared_ptr<Job>& job) {
  const base::Instant due = job->begun + std::chrono::milliseconds(1000 * job->bytes / kCopyBytesPerSecond);
  if (job->request.urgent || due <= member_.now()) return next(job);
  member_.loop().at(due, [this, job] {
    if (job == job_) next(job);
  });
}

void CopyWriter::finish(const std::shared_ptr<Job>& job, const Status& done) {
  cancel();
  // An existing file of this name should hold the same store. Reading it back settles that.
  const bool exists = done.ok() || done.code() == Code::kAlreadyExists;
  job->done(exists ? Result<base::Index>(job->header.last) : Result<base::Index>(done));
}

void CopyWriter::cancel() {
  if (job_ == nullptr) return;
  // Removing an unfinished file blocks.
  io_.submit([file = job_->file](Archive&) { file->writer.reset(); }, [] {});
  job_.reset();
}

}  // namespace backup
