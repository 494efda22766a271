#include "member/integrity/scrub_pass.h"

#include <doctest/doctest.h>

#include "io/disk_wrappers.h"
#include "io/mem_disk.h"
#include "storage/wal/record.h"
#include "storage/wal/wal.h"

namespace {

// A disk on which the log grows after every read.
class BusyLog final : public io::ForwardingDisk {
 public:
  BusyLog(io::Disk& disk, const std::string& dir)
      : ForwardingDisk(disk), wal_(std::move(*storage::Wal::create(disk, dir, "", {.segment_bytes = 2u << 20}))) {
    append();
  }
  base::Index last_index() const { return last_index_; }

  // Enough batches that the last ones prove the first to have been synced.
  void append() {
    for (int i = 0; i < 3; ++i) {
      last_index_ = last_index_ + 1;
      const storage::WalEntry entry{base::Term(1), last_index_, storage::kEntryNormal,
                                    std::make_shared<const std::string>(1000, 'v')};
      storage::WalBatch batch;
      wal_->encode(std::span(&entry, 1), {base::Term(1), base::NodeId(1), last_index_}, &batch);
      REQUIRE(wal_->write(batch).ok());
    }
  }

 private:
  class BusyFile final : public io::ForwardingFile {
   public:
    BusyFile(std::unique_ptr<io::File> file, BusyLog& log) : ForwardingFile(std::move(file)), log_(log) {}
    base::Result<size_t> read_at(uint64_t offset, char* into, size_t n) const override {
      base::Result<size_t> got = ForwardingFile::read_at(offset, into, n);
      log_.append();
      return got;
    }

   private:
    BusyLog& log_;
  };
  std::unique_ptr<io::File> wrap(std::unique_ptr<io::File> file) override {
    return std::make_unique<BusyFile>(std::move(file), *this);
  }

  const std::unique_ptr<storage::Wal> wal_;
  base::Index last_index_;
};

struct ScrubbedLog {
  // The first error of a pass over the log.
  base::Status scrub(base::Index saved_index) {
    member::ScrubPass pass(config, log, *store, saved_index);
    pass.leave_out_store();
    base::Status status;
    while (status.ok() && !pass.done()) status = pass.step().status();
    return status;
  }

  io::MemDisk disk;
  const cluster::Config config = [] {
    cluster::Config made;
    made.data_dir = "/data";
    return made;
  }();
  const std::unique_ptr<storage::LevelDbEngine> store = std::move(*storage::LevelDbEngine::open(disk, "/store"));
  BusyLog log{disk, config.effective_wal_dir()};
};

}  // namespace

TEST_CASE("scrub: records that are appended during the pass are no damage") {
  ScrubbedLog scrubbed;
  CHECK(scrubbed.scrub(scrubbed.log.last_index()).text() == "");
}

TEST_CASE("scrub: a hole in a log that is being written is damage, also after the saved index") {
  ScrubbedLog scrubbed;
  scrubbed.log.append();
  const std::string path = io::join(scrubbed.config.effective_wal_dir(), storage::wal::segment_name({0, 0}));
  REQUIRE((*scrubbed.disk.open(path, io::OpenMode::kReadWrite))->write_at(1536, std::string(512, '\0')).ok());  // in entry 2
  for (const base::Index saved_index : {base::Index(1), scrubbed.log.last_index()}) {
    CHECK(scrubbed.scrub(saved_index).code() == base::Code::kDataLoss);
  }
}
