#include "datadir/lineage.h"

#include <algorithm>
#include <memory>
#include <optional>

#include "base/bytes.h"
#include "base/text/split.h"
#include "datadir/sha256.h"
#include "storage/keyspace.h"

namespace datadir {
namespace {

// FOUNDING/ORIGIN/SOURCE/CHAIN[/FORCED-AFTER] in hex, with FOUNDING 0 while it is pending.
constexpr size_t kLineageFields = 4;
constexpr size_t kPutRowKeyBytes = 18;  // bucket, revision, '_' and position; a deletion's has one more

std::string chain_text(const std::vector<uint64_t>& chain) {
  std::string text;
  for (const uint64_t id : chain) text += (text.empty() ? "" : ",") + base::hex(id);
  return text;
}

std::vector<uint64_t> parse_chain(std::string_view text) {
  std::vector<uint64_t> chain;
  for (const std::string& word : base::split(text, ',')) {
    const std::optional<uint64_t> id = base::parse_hex(word);
    if (!id || chain.size() == kLineageChainMax) return {};
    chain.push_back(*id);
  }
  return chain;
}

}  // namespace

void Lineage::extend_chain(uint64_t next) {
  if (chain.size() >= kLineageChainMax) chain.erase(chain.begin() + 1);
  chain.push_back(next);
}

// Members that were restored from different states apply one log, and find that their data differs. An empty founder does not
// begin a log with a restored member, because the empty ones may be the majority, and their writes would alter the only copy.
bool are_in_conflict(const Lineage& a, const Lineage& b) {
  if (!a.is_known() || !b.is_known()) return false;
  if (a.is_pending && b.is_pending) return (a.origin == 0) != (b.origin == 0);
  if (a.is_pending || b.is_pending) return (a.is_pending ? a : b).origin != 0 && a.origin != b.origin;
  return a.founding != b.founding || a.origin != b.origin;
}

bool may_be_replaced(const Lineage& own, const Lineage& other) {
  return own.has_begun() && own.founding == other.founding && (own.origin == other.origin || own.origin == 0);
}

std::string to_text(const Lineage& lineage) {
  if (!lineage.is_known()) return {};
  return base::hex(lineage.founding) + "/" + base::hex(lineage.origin) + "/" + base::hex(lineage.source) + "/" +
         chain_text(lineage.chain) +
         (lineage.forced_after == base::Index(0) ? "" : "/" + base::hex(lineage.forced_after.value()));
}

std::string describe_lineage(const Lineage& lineage) {
  if (!lineage.is_known()) return "none";
  const uint64_t state = lineage.source != 0 ? lineage.source : lineage.origin;
  if (lineage.is_pending && state == 0) return "not begun";
  const std::string start = state == 0 ? "founded empty" : "restored from state " + base::hex(state);
  return lineage.is_pending ? start + ", not begun"
                            : base::hex(lineage.id()) + ", " + start + (lineage.is_forced() ? ", then forced" : "");
}

Lineage parse_lineage(std::string_view text) {
  const std::vector<std::string> fields = base::split(text, '/');
  if (fields.size() < kLineageFields) return {};
  const std::optional<uint64_t> founding = base::parse_hex(fields[0]), origin = base::parse_hex(fields[1]),
                                source = base::parse_hex(fields[2]);
  if (!founding || !origin || !source) return {};
  const base::Index forced_after(fields.size() > kLineageFields ? base::parse_hex(fields[kLineageFields]).value_or(0) : 0);
  return {*founding, *founding == 0, *origin, *source, parse_chain(fields[3]), forced_after};
}

uint64_t digest_of_entry(std::string_view bytes) {
  Sha256 hash;
  hash.add(bytes);
  return base::load_be64(hash.finish().data()) | 1;
}

base::Result<uint64_t> state_digest(const storage::Engine& engine, int64_t revision) {
  if (revision <= 1) return uint64_t{0};
  std::string state;
  base::append_be64(state, static_cast<uint64_t>(revision));
  const std::string prefix = storage::row_key(storage::Bucket::kKey, state);
  const std::unique_ptr<storage::EngineIterator> row = engine.iterate();
  // A compaction may remove deletions, and the empty row of a raised revision.
  for (row->seek(prefix); row->valid() && row->key().starts_with(prefix); row->next()) {
    if (row->key().size() != kPutRowKeyBytes || row->value().empty()) continue;
    state += row->value();
    break;
  }
  if (!row->status().ok()) return row->status();
  return digest_of_entry(state);
}

}  // namespace datadir
