#include "backup/live/tail.h"

#include <algorithm>

#include "backup/ancestry.h"
#include "backup/live/log_fingerprint.h"

namespace backup {
namespace {

using base::Result;
using base::Status;

LoginTokens tokens_in_fingerprint(const Tail& tail) {
  return tail.position.last.kind == Kind::kChunk ? LoginTokens::kLeftOut : LoginTokens::kIncluded;
}

// Of a full copy only the header is read; the auditor verifies the rest.
Status read_last_file(Archive& archive, const Timeline& timeline, Tail& tail) {
  const bool has_chunks = !timeline.chunks.empty();
  const Result<std::unique_ptr<Reader>> reader = archive.read((has_chunks ? timeline.chunks : timeline.copies).back().name);
  if (!reader.ok()) return reader.status();
  tail.position.last = (*reader)->header();
  if (!has_chunks) {
    tail.position.digest.assign(kDigestBytes, '\0');
    tail.fingerprint = tail.position.last.previous;
    tail.fingerprint_entries = kFingerprintEntries;
    return {};
  }
  Fingerprint newest(LoginTokens::kLeftOut);
  Status read = read_to_end(**reader, [&](Records::Kind kind, const Records& records) {
    if (kind == Records::Kind::kEntry && records.entry().index + kFingerprintEntries > tail.position.last.last) {
      newest.add(records.entry());
      ++tail.fingerprint_entries;
    }
    return Status();
  });
  if (!read.ok()) return read;
  tail.position.digest = (*reader)->digest();
  tail.fingerprint = newest.finish();
  return {};
}

Status read_newest_copy(Archive& archive, const Timeline& timeline, Position& position) {
  if (timeline.copies.empty()) return {};
  const ArchiveFile& file = timeline.copies.back();
  const Result<Header> header = archive.header(file.name);
  if (!header.ok()) return is_unreadable(header.status()) ? Status() : header.status();
  position.copy = CopyInfo{file.first, header->unix_ms, file.size_bytes};
  for (const ArchiveFile& chunk : timeline.chunks) {
    if (chunk.first > file.first) position.bytes_since_copy += chunk.size_bytes;
  }
  return {};
}

}  // namespace

Result<std::optional<Tail>> read_tail(Archive& archive, uint64_t cluster_id, size_t age, int64_t live_ms) {
  const Result<std::vector<Cluster>> clusters = archive.clusters();
  if (!clusters.ok()) return clusters.status();
  const auto cluster = std::ranges::find(*clusters, cluster_id, &Cluster::id);
  const size_t count = cluster == clusters->end() ? 0 : cluster->timelines.size();
  if (age >= count) return std::optional<Tail>();
  const Timeline& timeline = cluster->timelines[count - 1 - age];
  const Result<Span> span = read_span(archive, timeline);
  if (!span.ok()) return span.status();
  Tail tail;
  tail.span = *span;
  if (span->end_ms < live_ms) {
    const Result<std::optional<Span>> replacement = find_replacement(archive, *span);
    if (!replacement.ok()) return replacement.status();
    tail.replacement = *replacement;
  }
  tail.has_older = age + 1 < count;
  tail.is_url_shared = clusters->size() > 1;
  tail.position.previous_end_ms = span->previous_end_ms;
  Status read = read_last_file(archive, timeline, tail);
  if (read.ok()) read = read_newest_copy(archive, timeline, tail.position);
  if (!read.ok() && !is_unreadable(read)) return read;
  tail.unreadable = std::move(read);
  return std::optional(std::move(tail));
}

void find_in_wal(const WalLocation& wal, Tail& tail) {
  const Header& last = tail.position.last;
  const uint64_t count = std::max<uint64_t>(std::min(tail.fingerprint_entries, last.last.value()), 1);
  const raft::EntryId end{last.last_term, last.last};
  const Result<WalRange> range = WalRange::find(wal, last.last - (count - 1), std::span(&end, 1), 0);
  Fingerprint fingerprint(tokens_in_fingerprint(tail));
  const auto add = [&fingerprint](const raft::Entry& entry) {
    fingerprint.add(entry);
    return Status();
  };
  if (range.ok() && range->read(add).ok()) tail.wal_fingerprint = fingerprint.finish();
  // If the WAL does not have all of them, the last one alone still shows the term.
  tail.is_in_wal = range.ok() || WalRange::find(wal, last.last, std::span(&end, 1), 0).ok();
}

LogMatch compare_with_log(const Tail& tail, const raft::Log& log, base::Index applied) {
  VERIFY(tail.unreadable.ok());
  const Header& last = tail.position.last;
  if (last.last > applied) return LogMatch::kForeign;
  const std::string unknown(kDigestBytes, '\0');
  std::string own_fingerprint = fingerprint_of(log, last.last, tail.fingerprint_entries, tokens_in_fingerprint(tail));
  if (own_fingerprint == unknown) own_fingerprint = tail.wal_fingerprint.value_or(unknown);
  if (own_fingerprint != unknown && tail.fingerprint != unknown && own_fingerprint != tail.fingerprint)
    return LogMatch::kForeign;
  if (const std::optional<base::Term> term = log.term(last.last)) {
    return *term == last.last_term ? LogMatch::kOurs : LogMatch::kForeign;
  }
  return tail.is_in_wal ? LogMatch::kOurs : LogMatch::kUnknown;
}

}  // namespace backup
