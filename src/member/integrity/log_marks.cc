#include "member/integrity/log_marks.h"

#include <algorithm>
#include <iterator>
#include <map>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "storage/wal/wal.h"

namespace member {
namespace {

constexpr size_t kMarksHeaderBytes = 8, kMarkBytes = 4, kMarkedEndBytes = 64;

// `request`: empty for a conf change. Each founder writes the first ones itself, so their bytes may differ.
uint32_t mark_of(base::Term term, std::string_view request) {
  const size_t end_bytes = std::min(request.size(), kMarkedEndBytes);
  std::string marked;
  base::append_be64(marked, term.value());
  base::append_be64(marked, request.size());
  marked.append(request.substr(0, end_bytes)).append(request.substr(request.size() - end_bytes));
  return base::crc32c(marked);
}

uint32_t mark_of(const raft::Entry& entry) {
  return mark_of(entry.term, entry.type == raft::EntryType::kNormal ? entry.payload() : std::string_view());
}

uint32_t mark_of(const storage::WalEntry& entry) {
  return mark_of(entry.term, entry.type == storage::kEntryNormal && entry.data != nullptr ? *entry.data : std::string_view());
}

bool are_marks(std::string_view marks) { return marks.size() >= kMarksHeaderBytes && marks.size() % kMarkBytes == 0; }

base::Index first_marked(base::Index first, base::Index last) {
  return std::max(first, last - std::min(last.value(), kLogMarksMax - 1));
}

// The log as the records so far have left it: a later leader replaces entries, and a received snapshot voids them.
class ScannedLog {
 public:
  ScannedLog(base::Index first, base::Index last) : first_(first), last_(last) {}

  void add(const storage::WalEntry& entry) {
    if (is_final_) return;
    if (entry.index > end_) clear();
    end_ = entry.index + 1;
    terms_.erase(terms_.lower_bound(entry.index), terms_.end());
    if (terms_.empty() || terms_.rbegin()->second != entry.term) terms_[entry.index] = entry.term;
    marks_.erase(marks_.lower_bound(entry.index), marks_.end());
    if (entry.index >= first_ && entry.index <= last_) marks_[entry.index] = mark_of(entry);
  }
  void add(const storage::WalSnapshot& snapshot) {
    if (is_final_) return;
    const auto next = terms_.upper_bound(snapshot.index);
    const bool is_of_entries = snapshot.index < end_ && next != terms_.begin() && std::prev(next)->second == snapshot.term;
    // One that precedes the scanned entries says nothing about them.
    if (!is_of_entries && (next != terms_.begin() || snapshot.index >= end_)) clear();
    is_final_ = snapshot.index >= last_ && (is_of_entries || terms_.empty());
  }
  bool is_final() const { return is_final_; }
  std::string marks() const {
    std::string marks;
    if (!is_final_ || marks_.empty()) return marks;
    base::append_be64(marks, marks_.begin()->first.value());
    for (const auto& [index, mark] : marks_) base::append_be32(marks, mark);
    return marks;
  }

 private:
  void clear() {
    terms_.clear();
    marks_.clear();
  }

  const base::Index first_, last_;
  base::Index end_;
  std::map<base::Index, base::Term> terms_;  // by the first entry of each
  std::map<base::Index, uint32_t> marks_;
  bool is_final_ = false;
};

}  // namespace

std::string marks_in_memory(const raft::Log& log, base::Index first, base::Index last) {
  last = std::min(last, log.last_index());
  first = std::max(first_marked(first, last), log.first_index());
  std::string marks;
  base::append_be64(marks, first.value());
  for (base::Index index = first; index <= last; ++index) base::append_be32(marks, mark_of(log.at(index)));
  return marks;
}

std::string marks_in_files(io::Disk& disk, const std::string& wal_dir, base::Index first, base::Index last) {
  if (first > last) return {};
  ScannedLog log(first_marked(first, last), last);
  const auto on_entry = [&log](const storage::WalEntry& entry) -> base::Result<bool> {
    log.add(entry);
    return log.is_final();
  };
  // The scan fails if it reaches the end of the files, but the snapshot record may be the last one.
  (void)storage::Wal::scan(disk, wal_dir, first_marked(first, last),
                           {on_entry, [&log](const storage::WalSnapshot& snapshot) { log.add(snapshot); }});
  return log.marks();
}

std::optional<base::Index> first_different_entry(const raft::Log& log, base::Index committed, std::string_view marks) {
  if (!are_marks(marks)) return std::nullopt;
  base::Index index(base::load_be64(marks.data()));
  const base::Index last = std::min(committed, log.last_index());
  for (size_t at = kMarksHeaderBytes; at < marks.size() && index <= last; at += kMarkBytes, ++index) {
    if (index >= log.first_index() && mark_of(log.at(index)) != base::load_be32(&marks[at])) return index;
  }
  return std::nullopt;
}

std::optional<base::Index> first_different_mark(std::string_view ours, std::string_view theirs) {
  if (!are_marks(ours) || !are_marks(theirs)) return std::nullopt;
  const uint64_t first = std::max(base::load_be64(ours.data()), base::load_be64(theirs.data()));
  for (std::string_view* marks : {&ours, &theirs}) {
    const uint64_t skipped = first - base::load_be64(marks->data());
    marks->remove_prefix(kMarksHeaderBytes);
    marks->remove_prefix(std::min<uint64_t>(skipped, marks->size() / kMarkBytes) * kMarkBytes);
  }
  const auto [at_ours, at_theirs] = std::ranges::mismatch(ours, theirs);
  if (at_ours == ours.end() || at_theirs == theirs.end()) return std::nullopt;
  return base::Index(first + static_cast<uint64_t>(at_ours - ours.begin()) / kMarkBytes);
}

}  // namespace member
