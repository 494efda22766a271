#include "recovery/restored_id.h"

#include <doctest/doctest.h>

#include <tuple>

#include "datadir/markers.h"
#include "etcdserver.pb.h"
#include "io/mem_disk.h"
#include "storage/wal/wal.h"
#include "unit/quiet_log.h"

namespace restored_id_test {
namespace {

using base::Index;
using base::NodeId;
using base::Term;
using recovery::rename_restored_cluster;

// Cluster id, term and vote.
using Identity = std::tuple<uint64_t, uint64_t, uint64_t>;
constexpr storage::WalOptions kSmallSegments{.segment_bytes = 4096};

// The log of member 1 of cluster 7, which has no entry after its snapshot and has voted for member 2 in term 5.
struct RestoredLog {
  RestoredLog() {
    config.data_dir = "/data";
    start.conf_state.voters = {NodeId(1), NodeId(2)};
    etcdserverpb::Metadata metadata;
    metadata.set_nodeid(1);
    metadata.set_clusterid(7);
    const auto wal = storage::Wal::create(disk, config.effective_wal_dir(), metadata.SerializeAsString(), kSmallSegments);
    REQUIRE(wal.ok());
    storage::WalBatch batch;
    (*wal)->encode({}, {Term(5), NodeId(2), start.index}, &batch, &start);
    REQUIRE((*wal)->write(batch).ok());
  }

  // Also checks what must never change.
  Identity read() {
    const auto log = storage::Wal::open_newest(disk, config.effective_wal_dir(), kSmallSegments);
    REQUIRE_MESSAGE(log.ok(), log.status().to_string());
    const storage::WalContents& contents = log->second;
    etcdserverpb::Metadata metadata;
    REQUIRE(metadata.ParseFromString(contents.metadata));
    CHECK(metadata.nodeid() == 1);
    CHECK(contents.start == start);
    CHECK(contents.state.commit == start.index);
    return {metadata.clusterid(), contents.state.term.value(), contents.state.vote.value()};
  }

  bool is_renamed() { return datadir::Markers(disk, config.member_dir()).read().is_renamed; }

  const QuietLog quiet;
  cluster::Config config;
  io::MemDisk disk;
  storage::WalSnapshot start{Index(3), Term(1), {}};
};

TEST_CASE("restored id: a renamed cluster keeps its term and vote, and can take another id") {
  RestoredLog log;
  REQUIRE(rename_restored_cluster(log.config, log.disk, 8).ok());
  REQUIRE(rename_restored_cluster(log.config, log.disk, 9).ok());
  CHECK((log.read() == Identity(9, 5, 2)));
  CHECK(log.is_renamed());
}

TEST_CASE("restored id: a power cut leaves the old identity or the new one, and never marks the old one as renamed") {
  base::Rng rng(1);
  for (uint64_t changes = 0;; ++changes) {
    CAPTURE(changes);
    RestoredLog log;
    log.disk.lose_power_after(changes);
    const bool is_done = rename_restored_cluster(log.config, log.disk, 8).ok();
    REQUIRE((is_done || log.disk.lost_power()));
    log.disk.power_cut(rng);
    const Identity found = log.read();
    CHECK((found == Identity(8, 5, 2) || (found == Identity(7, 5, 2) && !log.is_renamed())));
    if (is_done) break;
  }
}

TEST_CASE("restored id: the change fails without a log") {
  RestoredLog log;
  log.config.data_dir = "/empty";
  CHECK(rename_restored_cluster(log.config, log.disk, 8).code() == base::Code::kNotFound);
  CHECK_FALSE(log.is_renamed());
}

}  // namespace
}  // namespace restored_id_test
