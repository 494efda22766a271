#include "backup/live/copy_writer.h"

#include "backup/live/trace.h"
#include "member/node.h"
#include "member/replication/raft_driver.h"
#include "member/replication/snapshot_sender.h"
#include "peer/transport.h"

namespace backup {

using base::Code;
using base::Result;
using base::Status;

struct BaseWriter::Base {
  std::unique_ptr<peer::SnapshotBody> body;  // core loop
  WrittenBase written;
  bool new_timeline = false, urgent = false;
  base::Instant begun;
  Done done;
  struct File {
    std::unique_ptr<Writer> writer;
    Status status;
  };
  std::shared_ptr<File> file = std::make_shared<File>();  // the desk's
};

uint64_t BaseWriter::bytes() const { return copy_->written.bytes; }

void BaseWriter::begin(const TimelineId& timeline, bool new_timeline, bool urgent, Done done) {
  VERIFY(copy_ == nullptr);
  copy_ = std::make_shared<Base>();
  copy_->done = std::move(done);
  copy_->new_timeline = new_timeline;
  copy_->urgent = urgent;
  Result<std::unique_ptr<peer::SnapshotBody>> body =
      Status(Code::kUnavailable, "a snapshot is installed, or an entry half applied");
  if (!node_.installing() && !node_.is_mid_entry()) {
    body = member::open_snapshot_body(node_, desk_.worker());
  }
  if (!body.ok()) {
    return node_.environment().loop.post([this, copy = copy_, why = body.status()] { finish(copy, why); });
  }
  copy_->body = std::move(*body);
  Header& header = copy_->written.header;
  header.kind = Kind::kCopy;
  header.cluster_id = node_.membership().cluster_id();
  header.timeline = timeline;
  header.writer_term = node_.term();
  header.first = header.last = node_.applied_index();
  header.before_term = header.last_term = node_.driver().applied_term();
  header.previous = trace_of(node_.driver().log(), header.last);
  header.revision = node_.store().current_revision();
  header.unix_ms = node_.environment().loop.clock().unix_ns() / 1'000'000;
  copy_->body->open([this, copy = copy_](const Result<uint64_t>& size) {
    if (copy != copy_) return;
    copy->begun = node_.environment().loop.clock().now();
    size.ok() ? next(copy) : finish(copy, size.status());
  });
}

void BaseWriter::next(const std::shared_ptr<Base>& copy) {
  copy->body->next([this, copy](Result<std::string> read) {
    if (copy != copy_) return;
    if (!read.ok()) return finish(copy, read.status());
    const bool last = read->empty();
    copy->written.bytes += read->size();
    desk_.submit(
        [file = copy->file, header = copy->written.header, new_timeline = copy->new_timeline, last,
         bytes = std::move(*read)](Archive& archive) {
          if (file->writer == nullptr) {
            file->status = archive.store().remove_unfinished();
            if (!file->status.ok()) return;
            Result<std::unique_ptr<Writer>> writer = archive.create(header, new_timeline);
            file->status = writer.status();
            if (!writer.ok()) return;
            file->writer = std::move(*writer);
          }
          file->status = last ? file->writer->finish().status() : file->writer->append(bytes);
        },
        [this, copy, last] {
          if (copy != copy_) return;
          last || !copy->file->status.ok() ? finish(copy, copy->file->status) : pause(copy);
        });
  });
}

void BaseWriter::pause(const std::shared_ptr<Base>& copy) {
  base::Loop& loop = node_.environment().loop;
  const base::Duration due = std::chrono::milliseconds(1000 * copy->written.bytes / kBaseBytesPerSecond);
  const base::Duration wait = copy->begun + due - loop.clock().now();
  if (copy->urgent || wait <= base::Duration(0)) return next(copy);
  loop.after(wait, [this, copy] {
    if (copy == copy_) next(copy);
  });
}

void BaseWriter::finish(const std::shared_ptr<Base>& copy, const Status& done) {
  if (copy != copy_) return;
  drop();
  // Somebody wrote the same store under the same name.
  const bool there = done.ok() || done.code() == Code::kAlreadyExists;
  copy->done(there ? Result<WrittenBase>(copy->written) : Result<WrittenBase>(done));
}

// An unfinished file goes on the thread that may wait for it.
void BaseWriter::drop() {
  if (copy_ == nullptr) return;
  desk_.submit([file = copy_->file](Archive&) { file->writer.reset(); }, [] {});
  copy_.reset();
}

}  // namespace backup
