// Keeps the number of files small: a chunk is written each second, and a listing must still be fast after a year. kMergedFiles
// adjacent chunks of one level become one chunk of the next level. Each input is verified and must follow the previous one, and
// the output is read back. Inputs are removed one round later, which gives concurrent readers time. In an append-only store the
// inputs remain, and a restore reads only the merged files. Blocking; one thread at a time.
//
// Invariant: a chunk is removed only after this object has read the merged chunk that replaces it, and found it sound.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "backup/archive.h"

namespace backup {

inline constexpr size_t kMergedFiles = 64;
inline constexpr uint64_t kMergedBytesMax = 128u << 20;  // bounds what a restore reads in vain
inline constexpr uint64_t kMergedLevelMax = 3;           // about three days at one chunk a second
inline constexpr size_t kRemovalsPerRoundMax = 20'000;
inline constexpr size_t kCopiedBlockBytesMin = 128u << 10;  // smaller blocks are recompressed together

class Merger {
 public:
  struct Round {
    uint64_t merged = 0, removed = 0;  // files
    base::Status damage;               // reported once; the damaged files are not touched
    bool append_only = false;          // reported once: the store refuses removals
  };
  // Merges chunks of one timeline, and removes those that the previous round found superseded. Returns early once
  // `keep_running` is false. Errors: the store's.
  base::Result<Round> run(Archive& archive, const Cluster& cluster, const TimelineId& timeline,
                          const std::atomic<bool>& keep_running);
  // True if the store refused the last removal, so that its listing only grows.
  bool append_only() const { return append_only_; }

 private:
  base::Status remove_superseded(Archive& archive, const Timeline& timeline, const std::atomic<bool>& keep_running,
                                 Round& round);
  // Reads the merged chunk unless its verdict is known. Errors: the store's.
  base::Result<bool> is_sound(Archive& archive, const std::string& name);

  std::map<std::string, bool> verdicts_;  // of the merged chunks that still have inputs; true: sound
  std::set<std::string> superseded_;      // as of the last round
  std::set<std::string> unmergeable_;     // groups with a file that cannot be read
  base::Status unreported_damage_;        // kept until a round succeeds
  bool append_only_ = false;
};

// The position and size of the next group to merge; nullopt if no level has enough adjacent chunks.
std::optional<std::pair<size_t, size_t>> next_to_merge(const std::vector<ArchiveFile>& chunks);

}  // namespace backup
