// A place with the backups of clusters in it: which files there are, what they follow, what may go. Blocking; one thread at a
// time.
//
//   CLUSTER/TERM-INDEX/FIRST.base           the whole store, as of entry FIRST
//   CLUSTER/TERM-INDEX/FIRST.piece          entries FIRST and later, up to the next piece        numbers: 16 hexadecimal digits
//   CLUSTER/TERM-INDEX/FIRST-LAST.merged1   those of many pieces, which are removed later; merged2: of many merged1 (merger.h)
//
// A folder is a line (LineId): in it each piece follows the one before, whoever wrote it, and names its digest. A new line
// begins where nobody could go on: the entries between are missing, or the cluster went back. Its id is greater than those of
// all lines before it, also where a restored cluster counts its terms anew. A base is bound to the pieces by
// its entry's term: in one cluster, an index and its term name one entry and everything before it.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "backup/keys.h"
#include "backup/object_store.h"
#include "backup/sealed_file.h"
#include "base/clock.h"

namespace backup {

struct ArchiveFile {
  std::string name;
  base::Index first;
  uint64_t size_bytes = 0;
  base::Index last = {};  // 0: the name does not say
  uint64_t level = 0;     // of a piece: see Header
};

struct Timeline {
  TimelineId id;
  std::vector<ArchiveFile> copies, chunks;     // ascending
  std::vector<std::string> superseded;  // pieces whose entries a merged one has, too
};

struct Cluster {
  uint64_t id = 0;
  std::vector<Timeline> timelines;  // oldest first
};

class Archive {
 public:
  Archive(std::unique_ptr<ObjectStore> store, Keys keys) : store_(std::move(store)), keys_(std::move(keys)) {}
  // Errors name what is wrong with the URL or the key file.
  static base::Result<std::unique_ptr<Archive>> open(const std::string& url, const std::string& key_file,
                                                     const std::string& writer = "");

  ObjectStore& store() { return *store_; }
  // Files of other names do not count.
  base::Result<std::vector<Cluster>> clusters();
  // The one there is, or that of `id` in hexadecimal. Errors: kNotFound; kInvalidArgument, with the ids to choose from.
  base::Result<Cluster> cluster(const std::string& id);

  base::Result<std::unique_ptr<Writer>> create(const Header& header, bool new_timeline);
  // Refuses, as damage, a file that is not what its name says.
  base::Result<std::unique_ptr<Reader>> read(const Cluster& cluster, const Timeline& timeline, Kind kind, const ArchiveFile& file);
  base::Result<Header> header(const Cluster& cluster, const Timeline& timeline, Kind kind, const ArchiveFile& file);

  // Removes what is needed for no moment since `unix_ms`; of each line the newest base from before it stays, with all behind
  // it, but a line that had ended before then, and has a successor, goes as a whole. How many files went.
  base::Result<uint64_t> prune(const Cluster& cluster, int64_t unix_ms);

 private:
  base::Result<uint64_t> remove(const std::vector<std::string>& names);
  base::Result<int64_t> end_of(const Cluster& cluster, const Timeline& timeline);

  std::unique_ptr<ObjectStore> store_;
  Keys keys_;
};

// What to say of the gap between entry `last` and `piece`.
base::Status missing(base::Index last, const Reader& chunk);
// Whether a piece goes on where the one before it ended; why not.
base::Status check_follows(const Header& before, const std::string& digest, const Reader& chunk);
// Whether `piece`, in whose entries or right before them the base stands, is of the same history. `term` of the entry at
// base.last, as the piece has it.
base::Status check_copy(const Header& copy, base::Term term, const std::string& chunk);

std::string file_name(const Header& header);

}  // namespace backup
