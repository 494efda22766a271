// A backup in memory: one line of one cluster, a base at each of `bases`, pieces of two entries each from entry 1 on. Entry n
// was applied at second n, at revision n.
#pragma once

#include <doctest/doctest.h>

#include <initializer_list>
#include <memory>
#include <string>

#include "backup/archive.h"
#include "backup/check.h"
#include "backup/records.h"
#include "memory_place.h"

namespace backup {

struct LineOfPieces {
  MemoryPlace* place = new MemoryPlace();
  Archive archive{std::unique_ptr<ObjectStore>(place), Keys()};
  LineId line{base::Term(1), base::Index(0)};
  uint64_t written = 0;  // entries
  uint64_t clock_epoch = 0;
  std::string digest = std::string(kDigestBytes, '\0');

  LineOfPieces(std::initializer_list<uint64_t> bases, uint64_t pieces) {
    for (const uint64_t at : bases) REQUIRE((*archive.create(header(Kind::kBase, at, at), true))->finish().ok());
    for (uint64_t i = 0; i < pieces; ++i) add_piece();
  }

  Header header(Kind kind, uint64_t first, uint64_t last) {
    Header out;
    out.kind = kind;
    out.cluster_id = 5;
    out.line = line;
    out.first = base::Index(first);
    out.last = base::Index(last);
    out.before_term = out.last_term = base::Term(1);
    out.revision = static_cast<int64_t>(last);
    out.unix_ms = static_cast<int64_t>(1000 * last);
    return out;
  }

  void add_piece() { add_piece(static_cast<int64_t>(1000 * (written + 2)), static_cast<int64_t>(written + 2)); }
  void add_piece(int64_t unix_ms, int64_t revision) {
    Header piece = header(Kind::kPiece, written + 1, written + 2);
    piece.previous = digest;
    piece.unix_ms = unix_ms;
    piece.clock_epoch = clock_epoch;
    piece.revision = revision;
    std::string records;
    for (int n = 0; n < 2; ++n) {
      raft::Entry entry = raft::make_entry("");
      entry.term = base::Term(1);
      append_entry(records, entry);
    }
    append_mark(records, {piece.last, piece.unix_ms, piece.revision});
    std::unique_ptr<Writer> writer = *archive.create(piece, false);
    REQUIRE(writer->append(records).ok());
    digest = *writer->finish();
    written += 2;
  }

  std::string name(Kind kind, uint64_t first) { return file_name(header(kind, first, first)); }
  Report verify() { return check(archive, *archive.cluster("")); }
};

}  // namespace backup
