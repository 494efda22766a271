// A backup in memory: one timeline with a full copy at each of `copies`, and chunks of two entries each from entry 1 on. Entry
// n was applied at second n and has revision n.
#pragma once

#include <doctest/doctest.h>

#include <initializer_list>
#include <memory>
#include <string>

#include "backup/archive.h"
#include "backup/check.h"
#include "backup/records.h"
#include "memory_store.h"

namespace backup {

struct TestBackup {
  MemoryStore* store = new MemoryStore();
  Archive archive{std::unique_ptr<ObjectStore>(store), Keys()};
  TimelineId timeline{base::Term(1), base::Index(0)};
  uint64_t written = 0;  // entries
  uint64_t clock_epoch = 1;
  std::string digest = std::string(kDigestBytes, '\0');

  TestBackup(std::initializer_list<uint64_t> copies, uint64_t chunks) {
    for (const uint64_t at : copies) REQUIRE((*archive.create(header(Kind::kCopy, at, at), true))->finish().ok());
    for (uint64_t i = 0; i < chunks; ++i) add_chunk();
  }

  Header header(Kind kind, uint64_t first, uint64_t last) {
    Header out;
    out.kind = kind;
    out.cluster_id = 5;
    out.timeline = timeline;
    out.first = base::Index(first);
    out.last = base::Index(last);
    out.before_term = out.last_term = base::Term(1);
    out.revision = static_cast<int64_t>(last);
    out.unix_ms = static_cast<int64_t>(1000 * last);
    return out;
  }

  void add_chunk() { add_chunk(static_cast<int64_t>(1000 * (written + 2)), static_cast<int64_t>(written + 2)); }
  void add_chunk(int64_t unix_ms, int64_t revision) {
    Header chunk = header(Kind::kChunk, written + 1, written + 2);
    chunk.previous = digest;
    chunk.unix_ms = unix_ms;
    chunk.clock_epoch = clock_epoch;
    chunk.revision = revision;
    std::string records;
    for (int n = 0; n < 2; ++n) {
      raft::Entry entry = raft::make_entry("");
      entry.term = base::Term(1);
      append_entry(records, entry);
    }
    append_mark(records, {chunk.last, chunk.unix_ms, chunk.revision});
    std::unique_ptr<Writer> writer = *archive.create(chunk, false);
    REQUIRE(writer->append(records).ok());
    digest = *writer->finish();
    written += 2;
  }

  std::string name(Kind kind, uint64_t first) { return file_name(header(kind, first, first)); }
  Report verify() { return *check(archive, *archive.cluster("")); }
};

}  // namespace backup
