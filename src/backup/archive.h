// The backups in an object store: which files exist, how they follow each other, and which may be removed. Blocking; one thread
// at a time.
//
//   CLUSTER/TERM-INDEX/FIRST.base           full copy of the store after entry FIRST          numbers: 16 hexadecimal digits
//   CLUSTER/TERM-INDEX/FIRST.piece          log chunk: the entries from FIRST up to the next chunk
//   CLUSTER/TERM-INDEX/FIRST-LAST.merged1   many chunks in one file; merged2 holds many merged1 (live/merger.h)
//   CLUSTER/TERM-INDEX/heartbeat            until when the timeline is known to be complete (coverage.h)
//   CLUSTER/TERM-INDEX/provenance           who started the timeline, and after which others (provenance.h)
//   CLUSTER/TERM-INDEX/unrelated, dismissed markers, of which only the name counts (lineage.h)
//
// A folder is a timeline. Each of its chunks contains the digest of the previous one, whichever member wrote it. A new timeline
// starts when the log cannot be continued: entries are missing, or the cluster was restored. Its id is greater than all earlier
// ids, even if the terms of a restored cluster are lower. A full copy is tied to the chunks by the term of its entry: within
// one cluster, an index and its term identify an entry and all entries before it.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "backup/keys.h"
#include "backup/object_store.h"
#include "backup/provenance.h"
#include "backup/sealed_file.h"
#include "base/clock.h"

namespace backup {

struct ArchiveFile {
  std::string name;
  base::Index first;
  uint64_t size_bytes = 0;
  base::Index last = {};     // only of a merged chunk; otherwise 0
  uint64_t level = 0;        // of a chunk: see Header
  std::string version = {};  // see StoredFile
};

inline constexpr std::string_view kUnrelatedMarker = "unrelated", kDismissedMarker = "dismissed";
inline constexpr std::string_view kProvenanceName = "provenance";

// Has at least one full copy or chunk, except in Cluster::emptied.
struct Timeline {
  uint64_t cluster_id = 0;
  TimelineId id;
  std::vector<ArchiveFile> copies, chunks;  // ascending
  std::vector<ArchiveFile> superseded;      // chunks whose entries are also in a merged chunk
  std::optional<ArchiveFile> heartbeat;
  bool is_unrelated = false, is_dismissed = false;  // it has that marker
  std::optional<ArchiveFile> provenance = {};

  // The position in `chunks` where a replay continues after entry `index`: the last chunk that starts by the next entry, or 0.
  size_t chunk_after(base::Index index) const;
};

struct Cluster {
  uint64_t id = 0;
  std::vector<Timeline> timelines;  // oldest first
  // A folder that is newer than all timelines and has nothing but its heartbeat.
  std::optional<Timeline> emptied = {};

  // Null if there is none.
  const Timeline* find(const TimelineId& timeline) const;
};

class Archive {
 public:
  using Names = std::set<std::string>;

  Archive(std::unique_ptr<ObjectStore> store, Keys keys, std::string key_file = "")
      : store_(std::move(store)), keys_(std::move(keys)), key_file_(std::move(key_file)) {}
  // Errors name what is wrong with the URL or the key file.
  static base::Result<std::unique_ptr<Archive>> open(const std::string& url, const std::string& key_file,
                                                     const std::string& writer = "", const BucketBuffers& buffers = {});

  ObjectStore& store() { return *store_; }
  const Keys& keys() const { return keys_; }
  // Reads the key file again. If that fails, the previous keys stay in use and key_file_status() has the error.
  void reload_keys();
  const base::Status& key_file_status() const { return key_file_status_; }

  // --- listing: each call lists the store once; unrelated files and `excluded` ones are ignored ---
  base::Result<std::vector<Cluster>> clusters(const Names& excluded = {});
  // The cluster with the hexadecimal `id`, or the only one if `id` is empty. Errors: kNotFound; kInvalidArgument, with the ids
  // to choose from.
  base::Result<Cluster> cluster(const std::string& id);
  // The result has no timelines if the store has no backup of this cluster.
  base::Result<Cluster> list_cluster(uint64_t id, const Names& excluded = {});

  // --- files ---
  // `content_bytes`: what will be appended, if that is known.
  base::Result<std::unique_ptr<Writer>> create(const Header& header, bool new_folder, uint64_t content_bytes = 0);
  // Finishes the file of `header` and checks that the store returns the same bytes. The result is its digest.
  base::Result<std::string> finish_and_read_back(Writer& writer, const Header& header);
  // kDataLoss also if the file's header does not match its name.
  base::Result<std::unique_ptr<Reader>> read(const std::string& name);
  // Reads the whole file, which verifies it.
  base::Result<Header> verify(const std::string& name);
  base::Result<Header> header(const std::string& name);
  // See Reader::peek().
  base::Result<Header> peek(const std::string& name, uint32_t* key_id = nullptr);
  // nullopt if it has none, or a damaged one. Each is read once. Errors: the store's.
  base::Result<std::optional<Provenance>> provenance(const Timeline& timeline);

 private:
  std::unique_ptr<ObjectStore> store_;
  Keys keys_;
  const std::string key_file_;
  base::Status key_file_status_;
  std::map<std::string, std::pair<std::string, std::optional<Provenance>>> provenances_;  // by name, with the file's version
};

// True if a read failed because of the file (damage, or a missing key) and not because of the store, so that a retry is
// useless.
bool is_unreadable(const base::Status& status);

// The error for a gap between entry `last` and the chunk with `header`.
base::Status missing_chunk_error(base::Index last, const Header& header);
// Checks that `chunk` continues the chunk `before`. An empty `digest` (of `before`) is not compared.
base::Status check_follows(const Header& before, const std::string& digest, const Header& chunk);
// Checks that a replay from `copy` can start with `chunk`, as far as the headers show it.
base::Status check_first_chunk(const Header& copy, const Header& chunk);
// Checks that the chunk, which has `term` for the entry copy.last, belongs to the same history as the copy.
base::Status check_same_lineage(const Header& copy, base::Term term, const std::string& chunk);

std::string file_name(const Header& header);
// The name of a file in a timeline's folder.
std::string file_name(uint64_t cluster_id, const TimelineId& timeline, std::string_view name);
// The name of a timeline's folder, and its inverse.
std::string timeline_text(const TimelineId& id);
std::optional<TimelineId> parse_timeline(std::string_view text);

}  // namespace backup
