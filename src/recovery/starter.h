// The dealings of a member with --initial-cluster-state auto with the others, until it has a log to start on: asks them in
// rounds, and carries out what decide() makes of their answers. All I/O comes in through Parts, so the simulator runs this
// class unchanged. Owner: its loop.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/loop.h"
#include "base/rng.h"
#include "cluster/member_client.h"
#include "datadir/survey.h"
#include "io/disk.h"
#include "recovery/decision.h"

namespace recovery {

// Addresses that are asked besides the founders.
inline constexpr size_t kLearnedContactsMax = 32;

inline constexpr const char* kFirstWaitingReason = "asking the other members";

class Starter {
 public:
  enum class Progress {
    kAnswered,          // local() and contacts() are ready for decide()
    kDirectoryChanged,  // open() needs a new survey
    kHasLog,            // the member may run
  };
  // Runs once, when no request is in flight. Until then the loop must not run without this object.
  using Done = std::function<void(const base::Result<Progress>&)>;
  using Listed = std::function<void(const BackupListing&)>;
  // All of it outlives the Starter.
  struct Parts {
    base::Loop& loop;
    io::Disk& disk;
    cluster::MemberClient& members;
    // Calls back later with a value for LocalState::backup. Null: there is no backup URL.
    std::function<void(Listed)> read_backup;
    uint64_t seed;
    // Called when reason() changes.
    std::function<void(const std::string& reason, bool meets_other_lineage)> on_reason = nullptr;
    // Keep a restore out of the data directory while a decision is made and carried out, and for good after the last one.
    std::function<base::Status()> claim_directory = [] { return base::Status(); };
    std::function<void()> release_directory = [] {};
  };

  Starter(const cluster::Config& config, Parts parts) : config_(config), parts_(std::move(parts)), rng_(parts_.seed) {}

  // Takes in the flags and the survey, and gives the log a random cluster id if the plan asks for that. Blocking.
  base::Status open(const datadir::Survey& survey, bool draws_cluster_id);
  // Gets answers to that survey. REQUIRES: open() succeeded.
  void ask(Done done);
  // Carries out the decision, and then asks again if that is needed. REQUIRES: it is about the answers just given.
  void follow(const Decision& decision, Done done);

  const LocalState& local() const { return local_; }
  const std::vector<Contact>& contacts() const { return contacts_; }

  // The answer to GET kReportPath.
  Report report() const { return local_.report(); }
  // A request has arrived from a member that has data and these peer URLs, so a cluster counts on this address.
  void on_peer_request(const std::vector<std::string>& peer_urls) { add_contact(peer_urls); }
  // Why the member has not started yet.
  const std::string& reason() const { return reason_; }

 private:
  base::Status inspect(const datadir::Survey& survey, bool draws_cluster_id);
  base::Status rename_cluster(uint64_t cluster_id);
  void add_contact(const std::vector<std::string>& urls);
  void begin_round();
  void request_report(size_t contact, std::string_view path);
  void ask_if_removed(size_t contact, Report report);
  void on_report(size_t contact, base::Result<Report> answer);
  bool is_survey_outdated();
  void step();
  void send_join_request(const Decision& decision);
  base::Status save_markers();
  base::Status take_next_id();
  base::Status prepare_start(const discovery::Bootstrap& bootstrap);
  void set_reason(const std::string& reason, bool meets_other_lineage = false);
  void wait(const std::string& reason, const std::string& remedy, bool meets_other_lineage = false);
  void finish(base::Status status);
  void report_progress(const base::Result<Progress>& progress) { std::exchange(done_, nullptr)(progress); }

  const cluster::Config& config_;
  Parts parts_;
  base::Rng rng_;
  Done done_;
  LocalState local_;
  const datadir::Markers markers_{parts_.disk, config_.member_dir()};
  std::optional<Decision> unsaved_;  // an exclusion or its end, which takes effect once it is on the disk
  size_t contacts_saved_ = 0;
  std::vector<Contact> contacts_;  // only grows: an address that was once part of a cluster must answer before a founding
  size_t contacts_asked_ = 0;      // in the last round
  std::string log_fingerprint_;    // of the log that was last inspected
  size_t reports_pending_ = 0;
  std::vector<BackedUpCluster> last_listing_;
  std::optional<base::Instant> started_at_;  // nullopt: nobody was asked yet
  base::Instant backup_read_at_{}, logged_at_{}, next_inspection_{};
  std::string reason_ = kFirstWaitingReason, logged_reason_;
};

}  // namespace recovery
