#include "storage/pending.h"

#include <algorithm>
#include <iterator>
#include <new>
#include <utility>

#include "base/bytes.h"
#include "base/verify.h"

namespace storage::pending {

namespace {

template <class Entries>
auto first_not_below(Entries& entries, const Probe& key) {
  return std::partition_point(entries.begin(), entries.end(), [&](const Entry& entry) { return entry <=> key < 0; });
}

// Adds both to `out`. REQUIRES: they ascend, and no key is in both.
template <class Entries>
void add_merged(const std::vector<Entry>& entries, const Entries& others, std::vector<Entry>& out) {
  auto other = others.begin();
  for (const Entry& entry : entries) {
    if (other != others.end()) {
      const Probe key(entry.row->key());
      for (; other != others.end() && *other <=> key < 0; ++other) out.push_back(*other);
    }
    out.push_back(entry);
  }
  out.insert(out.end(), other, others.end());
}

}  // namespace

Probe::Probe(std::string_view k) : key(k) {
  if (k.size() >= 16) {
    high = base::load_be64(k.data());
    low = base::load_be64(k.data() + 8);
    return;
  }
  char head[16] = {};
  k.copy(head, k.size());
  high = base::load_be64(head);
  low = base::load_be64(head + 8);
}

Row* Arena::add(std::string_view key, std::string_view value, bool is_erase, const SharedValue& owner) {
  VERIFY(key.size() < Row::kErased && value.size() < Row::kErased);
  if (owner != nullptr && value.size() > kBlockBytes / 4) {
    const char* const address = value.data();
    Row* const row = add(key, {reinterpret_cast<const char*>(&address), sizeof address}, false);
    row->value_bytes = static_cast<uint32_t>(value.size());
    row->value_room = 0;
    shared_.push_back(owner);
    used_bytes_ += value.size();
    return row;
  }
  char* at = take(sizeof(Row) + key.size() + value.size());
  const auto value_bytes = static_cast<uint32_t>(value.size());
  key.copy(at + sizeof(Row), key.size());
  value.copy(at + sizeof(Row) + key.size(), value.size());
  return new (at) Row{static_cast<uint32_t>(key.size()), is_erase ? Row::kErased : value_bytes, value_bytes};
}

char* Arena::take(size_t bytes) {
  bytes = (bytes + alignof(Row) - 1) / alignof(Row) * alignof(Row);
  if (bytes > left_) {
    // What would waste much of a block gets one of its own, and the open block stays in use.
    const bool own = bytes > kBlockBytes / 4;
    blocks_.push_back(std::unique_ptr<char[]>(new char[own ? bytes : kBlockBytes]));
    used_bytes_ += own ? bytes : kBlockBytes;
    if (own) return blocks_.back().get();
    at_ = blocks_.back().get();
    left_ = kBlockBytes;
  }
  left_ -= bytes;
  return std::exchange(at_, at_ + bytes);
}

const Row* Rows::find(const Probe& key) const {
  if (entries_.empty() || key < entries_.front()) return nullptr;  // most rows asked for are older
  const size_t position = lower_bound(key);
  return position < entries_.size() && entries_[position] == key ? entries_[position].row : nullptr;
}

size_t Rows::lower_bound(const Probe& key) const {
  return static_cast<size_t>(first_not_below(entries_, key) - entries_.begin());
}

void Rows::for_each(const Visit& visit) const {
  for (const Entry& entry : entries_) visit(entry.row->key(), entry.row->value(), entry.row->erased());
}

std::shared_ptr<const Rows> Rows::select(bool (*wanted)(const Row&)) const {
  std::vector<Entry> entries;
  std::copy_if(entries_.begin(), entries_.end(), std::back_inserter(entries),
               [&](const Entry& one) { return wanted(*one.row); });
  return std::make_shared<const Rows>(std::move(entries), arena_);
}

std::shared_ptr<const Rows> Rows::merge(const Rows& older, const Rows& newer) {
  VERIFY(older.arena_ == newer.arena_);
  std::vector<Entry> entries;
  entries.reserve(older.entries_.size() + newer.entries_.size());
  auto from = older.entries_.begin();
  for (const Entry& entry : newer.entries_) {
    const Probe key(entry.row->key());
    for (; from != older.entries_.end() && *from <=> key < 0; ++from) entries.push_back(*from);
    if (from != older.entries_.end() && *from == key) ++from;
    entries.push_back(entry);
  }
  entries.insert(entries.end(), from, older.entries_.end());
  return std::make_shared<const Rows>(std::move(entries), newer.arena_);
}

Batch::Batch() : arena_(std::make_shared<Arena>()) {}

Batch::Run& Batch::run_of(unsigned char first) {
  if (run_at_[first] == 0) {
    VERIFY(runs_.size() < 255);  // The first bytes are a few buckets.
    runs_.push_back(Run{.first = first});
    run_at_[first] = static_cast<uint8_t>(runs_.size());
  }
  return runs_[run_at_[first] - 1];
}

void Batch::replace(Entry& entry, std::string_view value, bool is_erase) {
  Row& row = *entry.row;
  if (value.size() <= row.value_room) {
    // Nobody else sees the rows of an unsealed batch.
    std::copy(value.begin(), value.end(), const_cast<char*>(row.bytes()) + row.key_bytes);
    row.value_bytes = is_erase ? Row::kErased : static_cast<uint32_t>(value.size());
  } else {
    entry.row = arena_->add(row.key(), value, is_erase);
  }
}

void Batch::put(std::string_view key, std::string_view value, bool is_erase, const SharedValue& owner) {
  VERIFY(!key.empty());
  const Probe probe(key);
  Run& run = run_of(static_cast<unsigned char>(key[0]));
  run.has_erased = run.has_erased || is_erase;
  const auto add = [&] { return Entry{probe.high, probe.low, arena_->add(key, value, is_erase, owner)}; };
  if (run.ascending.empty()) {
    run.ascending.push_back(add());
    return;
  }
  const std::strong_ordering last = run.ascending.back() <=> probe;
  if (last < 0) {
    run.ascending.push_back(add());
  } else if (last == 0) {
    replace(run.ascending.back(), value, is_erase);
  } else {
    const auto it = first_not_below(run.ascending, probe);
    const bool is_next = run.behind.empty() || run.behind.back() <=> probe < 0;
    const auto behind = is_next ? run.behind.end() : first_not_below(run.behind, probe);
    if (*it == probe) {  // `it` is not the end: the last one is above.
      replace(*it, value, is_erase);
    } else if (behind != run.behind.end() && *behind == probe) {
      replace(*behind, value, is_erase);
    } else if (const auto other = run.others.find(probe); other != run.others.end()) {
      // The place in the tree depends on the key only, so the row may change.
      replace(const_cast<Entry&>(*other), value, is_erase);
    } else if (is_next) {
      run.behind.push_back(add());
    } else {
      run.others.insert(add());
    }
  }
}

const Row* Batch::find(const Probe& key) const {
  if (key.key.empty()) return nullptr;
  const uint8_t at = run_at_[static_cast<unsigned char>(key.key[0])];
  if (at == 0) return nullptr;
  const Run& run = runs_[at - 1];
  const auto it = first_not_below(run.ascending, key);
  if (it == run.ascending.end()) return nullptr;
  if (*it == key) return it->row;
  if (const auto behind = first_not_below(run.behind, key); behind != run.behind.end() && *behind == key) return behind->row;
  if (run.others.empty()) return nullptr;
  const auto other = run.others.find(key);
  return other == run.others.end() ? nullptr : other->row;
}

std::shared_ptr<const Rows> Batch::seal() {
  std::sort(runs_.begin(), runs_.end(), [](const Run& a, const Run& b) { return a.first < b.first; });
  size_t count = 0;
  for (const Run& run : runs_) count += run.size();
  std::vector<Entry> entries;
  if (runs_.size() == 1 && runs_[0].size() == runs_[0].ascending.size()) {
    entries = std::move(runs_[0].ascending);
    runs_.clear();
  } else {
    entries.reserve(count);
  }
  for (const Run& run : runs_) {
    std::vector<Entry> below;
    if (!run.others.empty()) add_merged(run.behind, run.others, below);
    add_merged(run.ascending, run.others.empty() ? run.behind : below, entries);
  }
  runs_.clear();
  run_at_.fill(0);
  return std::make_shared<const Rows>(std::move(entries), arena_);
}

std::shared_ptr<const Rows> Batch::take_most(unsigned char first) {
  if (run_at_[first] == 0) return nullptr;
  Run& run = runs_[run_at_[first] - 1];
  size_t others = 0;
  for (const Run& each : runs_) others += &each == &run ? 0 : each.size();
  if (run.has_erased || run.size() > run.ascending.size() || run.size() <= others) return nullptr;
  auto rows = std::make_shared<const Rows>(std::move(run.ascending), arena_);
  run_at_[runs_.back().first] = run_at_[first];
  run_at_[first] = 0;
  if (&run != &runs_.back()) run = std::move(runs_.back());
  runs_.pop_back();
  return rows;
}

void Batch::start_commit() {
  VERIFY(empty());
  arena_ = std::make_shared<Arena>();
}

}  // namespace storage::pending
