// Runs before a member with --initial-cluster-state auto starts: asks the other members in rounds and carries out what decide()
// says, until the data directory has a log to start on. All I/O comes in through Parts, so the simulator runs this class
// unchanged. Owner: its loop.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/loop.h"
#include "base/rng.h"
#include "cluster/member_client.h"
#include "datadir/auto_start/decision.h"
#include "datadir/locked_file.h"
#include "datadir/verdict.h"
#include "io/disk.h"

namespace datadir::auto_start {

// Addresses that are asked besides the founders.
inline constexpr size_t kLearnedContactsMax = 32;

class Starter {
 public:
  using Done = std::function<void(const base::Status&)>;
  using Listed = std::function<void(const BackupListing&)>;
  // All of it outlives the Starter.
  struct Parts {
    base::Loop& loop;
    io::Disk& disk;
    cluster::MemberClient& members;
    // Calls back later with a value for LocalState::backup. Null: there is no backup URL.
    std::function<void(Listed)> read_backup;
    uint64_t seed;
    std::function<void(const std::string&)> on_reason = nullptr;  // called when reason() changes
    // Keep a restore out of the data directory while a decision is made and carried out, and for good after the last one.
    std::function<base::Status()> claim_directory = [] { return base::Status(); };
    std::function<void()> release_directory = [] {};
  };

  Starter(const cluster::Config& config, Parts parts) : config_(config), parts_(std::move(parts)), rng_(parts_.seed) {}

  // Reads the flags and the data directory. Blocking.
  base::Status open(const WaitForLock& wait);
  // `done` runs once, when no request is in flight; ok: open_data_dir() may be called. Until then the loop must not run without
  // this object. REQUIRES: open() succeeded.
  void start(Done done);

  // The answer to GET kReportPath.
  Report report() const;
  // A request has arrived from a member that has data and these peer URLs, so a cluster counts on this address.
  void on_peer_request(const std::vector<std::string>& peer_urls) { add_contact(peer_urls); }
  // Why the member has not started yet.
  const std::string& reason() const { return reason_; }

 private:
  base::Status inspect(const WaitForLock& wait);
  base::Status begin_incarnation();
  base::Status rename_cluster(uint64_t cluster_id, base::Term term);
  base::Term term_of_the_time() const;
  void remember_contacts();
  void add_contact(const std::vector<std::string>& urls);
  void begin_round();
  void request_report(size_t contact, std::string_view path);
  void on_report(size_t contact, base::Result<Report> answer);
  base::Status detect_restored_data();
  void step();
  void decide_and_act();
  void send_join_request(const Decision& decision);
  void exclude_log(const Decision& decision);
  base::Status save_verdicts();
  base::Status take_new_id(const std::string& reason);
  base::Status prepare_start(const Bootstrap& bootstrap);
  void set_reason(const std::string& reason);
  void wait(const std::string& reason, const std::string& remedy);
  void finish(base::Status status);

  const cluster::Config& config_;
  Parts parts_;
  base::Rng rng_;
  Done done_;
  LocalState local_;
  std::optional<Verdict> exclusion_;  // exclusion.h
  std::optional<Verdict> seen_;       // kSeenClusterFile
  bool has_id_of_log_ = false;        // although that log is excluded
  std::vector<Contact> contacts_;     // only grows: an address that was once part of a cluster must answer before a founding
  size_t contacts_asked_ = 0;         // in the last round
  std::string log_fingerprint_;       // of the log that was last inspected
  size_t reports_pending_ = 0;
  uint64_t proposed_cluster_id_ = 0;
  std::vector<BackedUpCluster> last_listing_;
  base::Instant started_at_{}, backup_read_at_{}, logged_at_{};
  std::string reason_ = "asking the other members", logged_reason_;
};

}  // namespace datadir::auto_start
