// Every path in a member's data directory. datadir/README.md says what each file means, and who writes it.
#pragma once

#include <string>

namespace cluster {

// The paths below one member directory. That is <data-dir>/member, except while a restore builds it under another name.
struct Paths {
  static Paths in(const std::string& data_dir) { return {data_dir + "/member"}; }

  std::string member;

  // --- as in Go etcd ---
  std::string default_wal() const { return member + "/wal"; }
  std::string wal(const std::string& wal_dir_flag) const { return wal_dir_flag.empty() ? default_wal() : wal_dir_flag; }
  std::string snap() const { return member + "/snap"; }
  std::string database() const { return snap() + "/db"; }
  std::string probe() const { return snap() + "/.touch"; }  // Go etcd removes it after its own probe

  // --- the store ---
  std::string store() const { return member + "/store"; }
  std::string store_current() const { return store() + "/CURRENT"; }  // LevelDB has no store without it
  std::string store_lock() const { return store() + "/LOCK"; }
  std::string next_store() const { return store() + ".importing"; }      // is being built, to replace the store
  std::string fetched_database() const { return store() + ".fetched"; }  // from a peer, for a repair

  // --- stems of what is set aside (datadir/repair/set_aside.h), besides store() ---
  std::string displaced_store() const { return store() + ".displaced"; }
  std::string purged_store() const { return store() + ".purged"; }
  std::string recent_writes() const { return member + "/recent"; }

  // --- marks (datadir/markers.h) ---
  std::string next_member_id() const { return beside("next-member-id"); }
  std::string seen_cluster() const { return beside("seen-cluster"); }
  std::string first_start() const { return member + "/first-start.json"; }
  std::string lineage() const { return member + "/LINEAGE"; }
  std::string exclusion() const { return member + "/EXCLUDED"; }
  std::string renamed() const { return member + "/RENAMED"; }
  std::string replaces() const { return member + "/REPLACES"; }
  std::string repairs() const { return member + "/repairs.json"; }
  std::string diverged() const { return store() + "/DIVERGED"; }
  std::string differs() const { return store() + "/" + kDiffersName; }
  std::string copy() const { return store() + "/" + kCopyName; }
  // These two are also in stores that are being built, or were set aside.
  static constexpr const char *kDiffersName = "DIFFERS", *kCopyName = "COPY";

 private:
  std::string beside(const char* name) const { return member.substr(0, member.rfind('/') + 1) + name; }
};

}  // namespace cluster
