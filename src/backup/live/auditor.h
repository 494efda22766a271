// Answers, from what it reads back, whether a restore with this member's URL and keys would give the newest state. It covers
// the files of that restore: the newest full copy and the chunks after it. Older history is checked by `etcdutl backup verify`.
// Blocking; one thread at a time.
//
// Each audit lists the store, which shows deleted and rewritten files, and opens the files that are new or changed. On the
// writer it also reads their contents, and scrubs: it reads known files again, a few at a time, to find silent corruption.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "backup/ancestry.h"

namespace backup {

inline constexpr uint64_t kSmallFileBytes = 256u << 10;  // read completely when it is first opened: that is one request
// Bounds for one audit. A larger file is continued by the next audit.
inline constexpr uint64_t kFirstReadBytesMax = 16u << 20, kScrubBytesMax = 4u << 20;
inline constexpr size_t kScrubbedFilesMax = 2;  // small chunks are many, but the merger soon reads them anyway
// A file is scrubbed again after this interval, or later if the average rate would otherwise be exceeded.
inline constexpr auto kScrubIntervalMin = std::chrono::seconds(20);
inline constexpr uint64_t kScrubBytesPerSecond = 256u << 10;

struct AuditRequest {
  uint64_t cluster_id = 0;
  std::optional<TimelineId> timeline;  // nullopt: the newest
  base::Index reach;                   // a restore must get at least this far
  base::Index copy;                    // the newest full copy must not be older
  base::Index verified_copy;           // this copy was just read back, so it needs no first read
  bool reads_contents = false;
  base::Instant now{};
  int64_t unix_ms = 0;
};

struct AuditResult {
  base::Status failure;  // the audit did not finish, because of the store or the key file
  base::Status damage;   // a restore would fail or end too early
  // The timeline's last chunk is sound and reaches far enough, so a new full copy in this timeline repairs the damage.
  bool is_tail_sound = false;
  std::optional<Span> conflicting_timeline;  // a timeline that makes a restore choose wrongly, or ask which one to use
  Header end;                                // where a restore ends
  Span span;                                 // of the audited timeline; only its start is current
  std::optional<Rewind> rewind;
  // With a key: the timelines of this cluster and its predecessors that have unencrypted files, as paths below the URL.
  std::vector<std::string> plain_folders;
  base::Index newest_copy, last_chunk_entry;
  bool has_unread_copy = false;  // part of the full copy has never been read
  size_t listed_files = 0;
};

class Auditor {
 public:
  AuditResult run(Archive& archive, const AuditRequest& request);

 private:
  struct File {
    uint64_t size_bytes = 0;
    std::string version;
    base::Status damage;
    Header header;
    uint32_t key_id = 0;
    std::string digest;  // from the first complete read; empty before that
    std::optional<base::Instant> verified_at;
  };
  struct CachedSpan {
    std::string listing;  // the parts of the listing that the span depends on
    Span span;
  };

  base::Status audit(Archive& archive, const AuditRequest& request, AuditResult& result);
  base::Status inspect(Archive& archive, const ArchiveFile& listed, const AuditRequest& request);
  base::Status read_blocks(Reader& reader, File& file, base::Instant now, uint64_t* budget, bool* finished);
  base::Status scrub(Archive& archive, const std::vector<ArchiveFile>& needed, const AuditRequest& request);
  void check_restorable(const Timeline& timeline, const std::vector<ArchiveFile>& needed, const AuditRequest& request,
                        AuditResult& result);
  base::Result<Span> span_of(Archive& archive, const Timeline& timeline, const std::string& listing);
  base::Status find_conflicting_timeline(Archive& archive, const Cluster& cluster, const Timeline& own, AuditResult& result);
  base::Status check_ancestry(Archive& archive, const std::vector<Cluster>& clusters, int64_t now_ms, AuditResult& result);

  std::map<std::string, File> files_;                            // those that the last audit needed
  std::unique_ptr<Reader> scrub_reader_;                         // the file that the last audit did not finish
  std::map<std::pair<uint64_t, TimelineId>, CachedSpan> spans_;  // by cluster and timeline
};

}  // namespace backup
