#include "backup/base_writer.h"

#include "backup/trace.h"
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
  bool new_line = false, urgent = false;
  base::Instant begun;
  Done done;
  struct File {
    std::unique_ptr<Writer> writer;
    Status status;
  };
  std::shared_ptr<File> file = std::make_shared<File>();  // the desk's
};

uint64_t BaseWriter::bytes() const { return base_->written.bytes; }

void BaseWriter::begin(const LineId& line, bool new_line, bool urgent, Done done) {
  VERIFY(base_ == nullptr);
  base_ = std::make_shared<Base>();
  base_->done = std::move(done);
  base_->new_line = new_line;
  base_->urgent = urgent;
  Result<std::unique_ptr<peer::SnapshotBody>> body =
      Status(Code::kUnavailable, "a snapshot is installed, or an entry half applied");
  if (!node_.installing() && !node_.is_mid_entry()) {
    body = member::open_snapshot_body(node_, desk_.worker());
  }
  if (!body.ok()) {
    return node_.environment().loop.post([this, base = base_, why = body.status()] { finish(base, why); });
  }
  base_->body = std::move(*body);
  Header& header = base_->written.header;
  header.kind = Kind::kBase;
  header.cluster_id = node_.membership().cluster_id();
  header.line = line;
  header.writer_term = node_.term();
  header.first = header.last = node_.applied_index();
  header.before_term = header.last_term = node_.driver().applied_term();
  header.previous = trace_of(node_.driver().log(), header.last);
  header.revision = node_.store().current_revision();
  header.unix_ms = node_.environment().loop.clock().unix_ns() / 1'000'000;
  base_->body->open([this, base = base_](const Result<uint64_t>& size) {
    if (base != base_) return;
    base->begun = node_.environment().loop.clock().now();
    size.ok() ? next(base) : finish(base, size.status());
  });
}

void BaseWriter::next(const std::shared_ptr<Base>& base) {
  base->body->next([this, base](Result<std::string> read) {
    if (base != base_) return;
    if (!read.ok()) return finish(base, read.status());
    const bool last = read->empty();
    base->written.bytes += read->size();
    desk_.submit(
        [file = base->file, header = base->written.header, new_line = base->new_line, last,
         bytes = std::move(*read)](Archive& archive) {
          if (file->writer == nullptr) {
            file->status = archive.place().remove_unfinished();
            if (!file->status.ok()) return;
            Result<std::unique_ptr<Writer>> writer = archive.create(header, new_line);
            file->status = writer.status();
            if (!writer.ok()) return;
            file->writer = std::move(*writer);
          }
          file->status = last ? file->writer->finish().status() : file->writer->append(bytes);
        },
        [this, base, last] {
          if (base != base_) return;
          last || !base->file->status.ok() ? finish(base, base->file->status) : pause(base);
        });
  });
}

void BaseWriter::pause(const std::shared_ptr<Base>& base) {
  base::Loop& loop = node_.environment().loop;
  const base::Duration due = std::chrono::milliseconds(1000 * base->written.bytes / kBaseBytesPerSecond);
  const base::Duration wait = base->begun + due - loop.clock().now();
  if (base->urgent || wait <= base::Duration(0)) return next(base);
  loop.after(wait, [this, base] {
    if (base == base_) next(base);
  });
}

void BaseWriter::finish(const std::shared_ptr<Base>& base, const Status& done) {
  if (base != base_) return;
  drop();
  // Somebody wrote the same store under the same name.
  const bool there = done.ok() || done.code() == Code::kAlreadyExists;
  base->done(there ? Result<WrittenBase>(base->written) : Result<WrittenBase>(done));
}

// An unfinished file goes on the thread that may wait for it.
void BaseWriter::drop() {
  if (base_ == nullptr) return;
  desk_.submit([file = base_->file](Archive&) { file->writer.reset(); }, [] {});
  base_.reset();
}

}  // namespace backup
