#include "datadir/auto_start/incarnation.h"

#include <doctest/doctest.h>

#include <tuple>

#include "etcdserver.pb.h"
#include "io/mem_disk.h"
#include "storage/wal/wal.h"
#include "unit/quiet_log.h"

namespace incarnation_test {
namespace {

using base::Index;
using base::NodeId;
using base::Term;
using datadir::auto_start::raise_term;
using datadir::auto_start::rename_restored_cluster;
using datadir::auto_start::was_renamed;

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

  const QuietLog quiet;
  cluster::Config config;
  io::MemDisk disk;
  storage::WalSnapshot start{Index(3), Term(1), {}};
};

TEST_CASE("incarnation: the term never falls, and the vote is kept unless the term rises") {
  struct Row {
    uint64_t asked, term, vote;
  };
  for (const Row& row : {Row{4, 5, 2}, Row{5, 5, 2}, Row{6, 6, 0}}) {
    CAPTURE(row.asked);
    RestoredLog raised, renamed;
    REQUIRE(raise_term(raised.config, raised.disk, Term(row.asked)).ok());
    raised.disk.power_cut([] { return false; });
    CHECK((raised.read() == Identity(7, row.term, row.vote)));
    CHECK_FALSE(was_renamed(raised.config, raised.disk));

    REQUIRE(rename_restored_cluster(renamed.config, renamed.disk, 8, Term(row.asked)).ok());
    renamed.disk.power_cut([] { return false; });
    CHECK((renamed.read() == Identity(8, row.term, row.vote)));
    CHECK(was_renamed(renamed.config, renamed.disk));
  }
}

TEST_CASE("incarnation: a renamed cluster can take another id") {
  RestoredLog log;
  REQUIRE(rename_restored_cluster(log.config, log.disk, 8, Term(6)).ok());
  REQUIRE(rename_restored_cluster(log.config, log.disk, 9, Term(6)).ok());
  CHECK((log.read() == Identity(9, 6, 0)));
  CHECK(was_renamed(log.config, log.disk));
}

TEST_CASE("incarnation: a power cut leaves the old identity or the new one, and never marks the old one as renamed") {
  base::Rng rng(1);
  for (uint64_t changes = 0;; ++changes) {
    CAPTURE(changes);
    RestoredLog log;
    log.disk.lose_power_after(changes);
    const bool is_done = rename_restored_cluster(log.config, log.disk, 8, Term(6)).ok();
    REQUIRE((is_done || log.disk.lost_power()));
    log.disk.power_cut(rng);
    const Identity found = log.read();
    CHECK((found == Identity(8, 6, 0) || (found == Identity(7, 5, 2) && !was_renamed(log.config, log.disk))));
    if (is_done) break;
  }
}

TEST_CASE("incarnation: both changes fail without a log") {
  RestoredLog log;
  log.config.data_dir = "/empty";
  CHECK(raise_term(log.config, log.disk, Term(6)).code() == base::Code::kNotFound);
  CHECK(rename_restored_cluster(log.config, log.disk, 8, Term(6)).code() == base::Code::kNotFound);
  CHECK_FALSE(was_renamed(log.config, log.disk));
}

}  // namespace
}  // namespace incarnation_test
