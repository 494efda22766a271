#include "offline/salvage.h"

#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <limits>
#include <optional>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/text/quote.h"
#include "cluster/paths.h"
#include "datadir/database_file.h"
#include "datadir/found_store.h"
#include "datadir/proof/logged_puts.h"
#include "datadir/received_database.h"
#include "datadir/upgrade.h"
#include "io/overlay_disk.h"
#include "lease.pb.h"
#include "mvcc/index/store_image.h"
#include "storage/backend.h"
#include "storage/bolt/buckets.h"
#include "storage/bolt/writer.h"
#include "storage/keyspace.h"
#include "storage/leveldb/leveldb_log.h"
#include "storage/wal/salvage_reader.h"
#include "wire/codec.h"

namespace offline {
namespace {

using base::Code;
using base::Result;
using base::Status;
using mvcc::Revision;
using storage::Bucket;

constexpr int64_t kUnbounded = std::numeric_limits<int64_t>::max();
constexpr int64_t kNewLeaseSeconds = 24 * 60 * 60;
constexpr uint64_t kRecoveredBytesMax = 256u << 20;  // of values recovered from the log, which stay in memory

std::string bucket_begin(Bucket bucket) { return std::string(1, static_cast<char>(bucket)); }

// A restore raises the revision with an empty row.
bool is_revision_bump(const wire::KeyValue& pair) { return pair.key.empty(); }

// Whether the lost rows may include rows of the buckets `first` to `last`.
bool may_include(const storage::LostRows& rows, Bucket first, Bucket last) {
  return rows.from < storage::bucket_end(last) && rows.to >= bucket_begin(first);
}

// The revision in a possibly truncated row key that bounds a range. `fill` stands in for the missing bytes.
int64_t revision_of(std::string_view key, char fill) {
  if (key < bucket_begin(Bucket::kKey)) return 0;
  if (key >= storage::bucket_end(Bucket::kKey)) return kUnbounded;
  std::string main(key.substr(1, sizeof(uint64_t)));
  main.resize(sizeof(uint64_t), fill);
  return static_cast<int64_t>(std::min<uint64_t>(base::load_be64(main.data()), kUnbounded));
}

std::string revisions_text(int64_t first, int64_t last) {
  const std::string from = "revision " + std::to_string(std::max<int64_t>(first, 2));
  return last == kUnbounded ? from + " on" : from + " to " + std::to_string(last);
}

}  // namespace

// Iterates over the rows that go into the snapshot file.
class Salvage::Rows final : public storage::bolt::Rows {
 public:
  // Without `with_values`, values have the right size but no content.
  Rows(Salvage& salvage, bool with_values, bool keep_older)
      : salvage_(salvage),
        with_values_(with_values),
        keep_older_(keep_older),
        row_(salvage.store().iterate_outlines()),
        added_(salvage.added_.begin()) {
    row_->seek(std::string_view("\0", 1));
    salvage_.report_.keys = 0;
  }

  bool next() override {
    if (!std::exchange(started_, true)) {
      // The iterator is on the first row.
    } else if (is_added_) {
      ++added_;
    } else {
      row_->next();
    }
    while (row_->valid() && !select_row()) row_->next();
    status_ = row_->status();
    if (!status_.ok()) return false;
    is_added_ = added_ != salvage_.added_.end() && (!row_->valid() || added_->first <= key_);
    if (is_added_) {
      key_ = added_->first;
      value_ = added_->second;
    } else if (!row_->valid()) {
      if (with_values_) salvage_.report_.keys = live_.size();
      return false;
    }
    bucket_ = storage::bucket_name(static_cast<Bucket>(key_[0]));
    const std::optional<mvcc::ParsedRowKey> parsed = mvcc::parse_row_key(key_);
    if (parsed) salvage_.report_.revision = parsed->revision.main;
    return read_value();
  }
  std::string_view bucket() const override { return bucket_; }
  std::string_view key() const override { return std::string_view(key_).substr(1); }
  std::string_view value() const override { return value_; }
  const Status& status() const override { return status_; }

 private:
  // Whether the row, or what is left of it, goes into the file.
  bool select_row() {
    key_ = row_->key();
    is_original_ = true;
    if (storage::bucket_name(static_cast<Bucket>(key_[0])).empty() || salvage_.unreadable_rows_.contains(key_)) return false;
    if (key_ == storage::kLastRequestKey) return false;
    const std::optional<mvcc::ParsedRowKey> parsed = mvcc::parse_row_key(key_);
    if (!parsed) return true;
    if (keep_older_ && salvage_.unreadable_values_.contains(parsed->revision)) return false;
    wire::KeyValue pair;
    if (!with_values_ && salvage_.cutoffs_.empty()) return true;
    if (!wire::parse(row_->value(), pair) || is_revision_bump(pair)) return true;
    const auto cutoff = salvage_.cutoffs_.find(pair.key);
    if (cutoff != salvage_.cutoffs_.end() && parsed->revision <= cutoff->second.last) {
      if (parsed->revision < cutoff->second.last || !cutoff->second.ends_in_tombstone) return false;
      key_ = mvcc::RowKey(parsed->revision, true).view();
      tombstone_.clear();
      wire::append(wire::KeyValue{pair.key, 0, 0, 0, {}, 0}, tombstone_);
      is_original_ = false;
      return true;
    }
    if (!with_values_) return true;
    const std::pair<uint64_t, uint64_t> name(absl::HashOf(1, pair.key), absl::HashOf(2, pair.key));
    parsed->tombstone ? void(live_.erase(name)) : void(live_.insert(name));
    return true;
  }

  bool read_value() {
    if (is_added_) return true;
    if (!is_original_) {
      value_ = tombstone_;
      return true;
    }
    const size_t bytes = row_->value_bytes();
    if (buffer_.size() < bytes) buffer_.resize(bytes);
    if (with_values_) status_ = row_->copy_value(buffer_.data());
    value_ = std::string_view(buffer_).substr(0, bytes);
    return status_.ok();
  }

  Salvage& salvage_;
  const bool with_values_, keep_older_;
  const std::unique_ptr<storage::EngineIterator> row_;
  std::map<std::string, std::string>::const_iterator added_;
  bool started_ = false;
  bool is_added_ = false;    // the current row is from added_
  bool is_original_ = true;  // false: the current row is replaced by tombstone_
  std::string_view bucket_, value_;
  std::string key_, buffer_, tombstone_;
  absl::flat_hash_set<std::pair<uint64_t, uint64_t>> live_;  // two hashes of each key: two keys never share both
  Status status_;
};

Result<std::unique_ptr<Salvage>> Salvage::open(io::Disk& disk, const std::string& data_dir, const datadir::WaitForLock& wait,
                                               const std::string& wal_dir) {
  const std::string member = cluster::Paths::in(data_dir).member;
  std::unique_ptr<Salvage> salvage(new Salvage(disk, cluster::Paths{member}.store()));
  const Result<bool> ours = io::exists(disk, salvage->store_dir_),
                     database = io::exists(disk, cluster::Paths{member}.database());
  if (!ours.ok() || !database.ok()) return ours.ok() ? database.status() : ours.status();
  if (!*ours && !*database) return disk.stat(salvage->store_dir_).status();
  if (Status known = storage::check_store_format(disk, salvage->store_dir_); !known.ok()) return known;
  bool is_ours = *ours;
  Result<std::unique_ptr<io::File>> lock = datadir::lock_store_for_reading(disk, salvage->store_dir_, wait);
  if (!lock.ok()) return lock.status();
  salvage->lock_ = std::move(*lock);
  if (is_ours && *database) {
    io::OverlayDisk overlay(disk);
    const cluster::Config config = datadir::config_of_directory(data_dir, wal_dir);
    const Status upgraded = datadir::upgrade_directory(overlay, config, wait);
    const Result<datadir::FoundStore> found = upgraded.ok() ? datadir::find_store(overlay, config, wait) : upgraded;
    is_ours = !found.ok() || found->kind != datadir::FoundStore::Kind::kDatabase || found->is_store_damaged;
  }
  if (!is_ours) {
    return Status(
        Code::kUnimplemented,
        member +
            "/snap/db is the database of an etcd written in Go, which has no checksums, so corruption "
            "cannot be located; 'etcdutl snapshot save' copies a readable one together with its log; without the log, use "
            "'etcdutl snapshot restore --skip-hash-check " +
            member + "/snap/db' with a new --data-dir");
  }
  Result<std::unique_ptr<storage::SalvageEngine>> remains = storage::SalvageEngine::open(disk, salvage->store_dir_);
  if (!remains.ok()) return remains.status();
  salvage->remains_ = std::move(*remains);
  std::string index;
  const Result<bool> is_installing = salvage->remains_->get(storage::row_key(Bucket::kMeta, datadir::kInstallingRow), &index);
  if (!is_installing.ok() || !*is_installing) return salvage;
  const std::string received = datadir::received_database_path(
      cluster::Paths{member}.snap(), base::Index(index.size() == 8 ? base::load_be64(index.data()) : 0));
  if (const Result<bool> present = io::exists(disk, received); present.ok() && *present) {
    return Status(Code::kFailedPrecondition,
                  "the member stopped while it installed a snapshot, and that snapshot is intact: "
                  "'etcdutl snapshot restore --skip-hash-check " +
                      received + "' restores it");
  }
  salvage->add_loss("the member stopped while it installed a snapshot: keys may have outdated values");
  return salvage;
}

// --- scanning the store ---

Status Salvage::survey(const datadir::Progress& progress, const FindRows& find_rows) {
  mvcc::StoreImage compactions;
  const storage::View view({}, *remains_, remains_->snapshot());
  if (mvcc::read_compactions(view, &compactions).ok()) {
    finished_compact_ = compactions.finished_compact;
    scheduled_compact_ = std::max(finished_compact_, compactions.scheduled_compact);
  }
  const std::unique_ptr<storage::SalvageEngine::OutlineIterator> row = remains_->walk();
  const uint64_t total = remains_->size_bytes();
  std::string value;
  uint64_t scanned = 0;
  for (row->seek(std::string_view("\0", 1)); row->valid(); row->next()) {
    scanned += row->key().size() + row->value_bytes();
    if (progress) progress(std::min(scanned, total), total);
    if (Status done = scan_row(*row, value); !done.ok()) return done;
  }
  if (find_rows && !remains_->lost().empty()) {
    if (const std::optional<KnownRows> known = find_rows(*remains_)) add_rows(*known);
  }
  assess_lost_rows();
  for (const storage::Damage& damage : remains_->repaired()) add_harmless(damage.text());
  return {};
}

Status Salvage::scan_row(storage::SalvageEngine::OutlineIterator& row, std::string& value) {
  Status read;
  if (const size_t bytes = row.value_bytes(); bytes != row.value().size()) {  // the value is in a value file
    if (value.size() < bytes) value.resize(bytes);
    read = row.copy_value(value.data());
  }
  const std::optional<mvcc::ParsedRowKey> parsed = mvcc::parse_row_key(row.key());
  wire::KeyValue pair;
  const bool is_well_formed = row.key()[0] != static_cast<char>(Bucket::kKey) || (parsed && wire::parse(row.value(), pair));
  if (parsed) track_revision(*parsed);
  if (read.ok() && is_well_formed) return {};
  if (parsed && is_well_formed) {
    unreadable_values_[parsed->revision] = {std::string(pair.key), row.damage(), row.location()};
    return {};
  }
  unreadable_rows_.emplace(row.key());
  const std::string bucket(storage::bucket_name(static_cast<Bucket>(row.key()[0])));
  add_loss("a row of bucket " + bucket + " (" + base::hex_bytes(row.key().substr(1)) +
           "): " + (is_well_formed ? row.damage().text() : "it is malformed"));
  return {};
}

// Each revision that was not compacted has its rows, numbered from 0 on.
void Salvage::track_revision(const mvcc::ParsedRowKey& row) {
  const int64_t compacted = std::max<int64_t>(scheduled_compact_, 1);
  const auto [main, sub] = row.revision;
  const int64_t expected = std::max(newest_.main, compacted) + 1;
  if (main > expected) missing_revisions_.emplace_back(expected, main - 1);
  if (main > compacted && sub > (main == newest_.main ? newest_.sub + 1 : 0)) missing_revisions_.emplace_back(main, main);
  newest_ = row.revision;
}

// Known rows replace the lost ones, so that only their values are missing.
void Salvage::add_rows(const KnownRows& known) {
  std::set<std::string> present, erased;
  const std::vector<storage::LostRows> lost = remains_->lost();
  const std::unique_ptr<storage::EngineIterator> row = remains_->iterate_outlines();
  for (const storage::LostRows& rows : lost) {
    const std::string begin = std::max(rows.from, bucket_begin(Bucket::kKey));
    for (row->seek(begin); row->valid() && row->key() <= rows.to; row->next()) {
      const std::optional<mvcc::ParsedRowKey> parsed = mvcc::parse_row_key(row->key());
      if (!parsed || parsed->revision > known.last) break;
      (known.rows.contains(std::string(row->key())) ? present : erased).emplace(row->key());
    }
  }
  for (const std::string& key : erased) remains_->add_row(key, std::nullopt);
  for (const auto& [key, value] : known.rows) {
    const auto rows = std::find_if(lost.begin(), lost.end(),
                                   [&key](const storage::LostRows& one) { return key >= one.from && key <= one.to; });
    wire::KeyValue pair;
    if (present.contains(key) || rows == lost.end() || !wire::parse(value, pair)) continue;
    if (is_revision_bump(pair)) {
      remains_->add_row(key, std::string());
      continue;
    }
    remains_->add_row(key, value);
    const std::optional<mvcc::ParsedRowKey> parsed = mvcc::parse_row_key(key);
    if (!parsed->tombstone) unreadable_values_[parsed->revision] = {std::string(pair.key), rows->damage, {}};
  }
  keys_known_through_ = known.last.main;
}

// The newest revision that may have had a row among the lost `rows`. 0: there is none, or no older row of the same key can pass
// for it, because a compaction has left one row per key.
int64_t Salvage::last_missing(const storage::LostRows& rows) const {
  const int64_t first = revision_of(rows.from, '\0'), last = revision_of(rows.to, '\xff');
  if (last <= std::max(finished_compact_, keys_known_through_)) return 0;
  if (newest_.main == 0 || rows.from >= mvcc::RowKey(newest_, false).view()) return kUnbounded;
  int64_t found = scheduled_compact_ > finished_compact_ ? std::min(last, scheduled_compact_) : 0;
  for (const auto& [from, to] : missing_revisions_) {
    if (from <= last && to >= first) found = std::max(found, std::min(to, last));
  }
  if (found > 0) return found > keys_known_through_ ? found : 0;
  // No revision is missing, so the rows were the end of a transaction, or copies of rows stored elsewhere.
  const std::unique_ptr<storage::EngineIterator> row = remains_->iterate_outlines();
  row->seek(rows.to);
  return row->valid() && row->key() == rows.to ? 0 : first;
}

void Salvage::assess_lost_rows() {
  for (const storage::LostRows& rows : remains_->lost()) {
    std::string what;
    const auto add_lost = [&what](const std::string& thing) { what += (what.empty() ? "" : ", ") + thing; };
    if (may_include(rows, Bucket::kAuth, Bucket::kAuthUsers)) add_lost("users, roles, or whether authentication is enabled");
    if (may_include(rows, Bucket::kKey, Bucket::kKey)) {
      const int64_t first = revision_of(rows.from, '\0'), last = revision_of(rows.to, '\xff');
      const int64_t missing = last_missing(rows);
      const bool were_compacted = first <= finished_compact_ && finished_compact_ > keys_known_through_;
      if (missing > 0 || were_compacted)
        add_lost("keys written at " + revisions_text(first, std::max(missing, std::min(last, finished_compact_))));
      const bool hides = rows.hides_older && were_compacted;
      if (missing > 0 || hides) unidentified_.push_back({rows.damage, missing, hides ? rows.from : "", hides ? rows.to : ""});
    }
    if (may_include(rows, Bucket::kLease, Bucket::kLease)) {
      has_lost_leases_ = true;
      add_lost("leases (their keys expire in a day unless the lease is renewed)");
    }
    const auto is_named = [&rows](const auto& row) {
      return row.second.damage.path == rows.damage.path && row.second.damage.offset == rows.damage.offset;
    };
    if (what.empty()) {
      if (std::none_of(unreadable_values_.begin(), unreadable_values_.end(), is_named)) add_harmless(rows.damage.text());
    } else {
      add_loss(rows.damage.text() + ": some may be missing or older than they were: " + what);
    }
  }
}

// --- recovering values from the log ---

void Salvage::recover_values_from_log(const std::string& wal_dir) {
  if (unreadable_values_.empty()) return;
  std::multimap<std::string, Revision, std::less<>> unresolved;
  for (const auto& [revision, row] : unreadable_values_) unresolved.emplace(row.key, revision);
  const auto on_put = [&](const wire::PutRequest& put) {
    auto [at, end] = unresolved.equal_range(put.key);
    while (at != end) at = try_recover_value(at->second, put.value) ? unresolved.erase(at) : std::next(at);
  };
  const auto on_entry = [&](const storage::WalEntry& entry) { datadir::for_each_put(entry, on_put); };
  std::map<std::string, uint64_t> before;  // files, and how many of their values cannot be read
  for (const auto& [revision, row] : unreadable_values_) ++before[row.damage.path];
  (void)storage::wal::visit_salvaged(disk_, wal_dir, {on_entry});  // errors are reported when the log is applied
  std::map<std::string, uint64_t> after;
  for (const auto& [revision, row] : unreadable_values_) ++after[row.damage.path];
  for (const auto& [path, count] : before) {
    if (count == after[path]) continue;
    add_harmless(std::to_string(count - after[path]) + " of the values that cannot be read in " + path +
                 " were found in the Raft log");
  }
}

// If `value` matches the checksum of the unreadable row at `revision`, makes that row readable and returns true.
bool Salvage::try_recover_value(Revision revision, std::string_view value) {
  const auto row = unreadable_values_.find(revision);
  const storage::ValueLocation& place = row->second.place;
  if (place.bytes <= value.size() || recovered_bytes_ + place.bytes > kRecoveredBytesMax) return false;
  std::string part;
  wire::append(wire::KeyValue{{}, 0, 0, 0, value, 0}, part);
  if (part.size() != place.bytes || base::crc32c(part) != place.crc) return false;
  recovered_bytes_ += part.size();
  remains_->add_part(place, std::move(part));
  unreadable_values_.erase(row);
  return true;
}

std::set<std::string> Salvage::keys_without_value() const {
  std::set<std::string> keys;
  for (const auto& [revision, row] : unreadable_values_) keys.insert(row.key);
  return keys;
}

void Salvage::replace_with_intact_store(std::unique_ptr<storage::Engine> store) {
  report_.other_losses.clear();
  for (const storage::LostRows& rows : remains_->lost()) add_harmless(rows.damage.text());
  unreadable_values_.clear();
  unreadable_rows_.clear();
  unidentified_.clear();
  has_lost_leases_ = false;
  store_ = std::move(store);
}

bool Salvage::Outdated::has(std::string_view key, int64_t lease) const {
  return keys.contains(key) || leases.contains(lease) || std::any_of(ranges.begin(), ranges.end(), [key](const auto& range) {
           return key >= range.first && (range.second == std::string_view("\0", 1) || key < range.second);
         });
}

// --- reporting losses ---

void Salvage::list_lost_keys(bool keep_older) {
  const std::set<std::string> names = keys_without_value();
  const bool needs_all = has_unidentified_rows();
  absl::flat_hash_map<std::string, KeyState> states;
  std::set<int64_t> leases;
  int64_t newest = 0, newest_kept = 0;
  const std::unique_ptr<storage::EngineIterator> row = store().iterate_outlines();
  for (row->seek(bucket_begin(Bucket::kKey)); row->valid() && row->key()[0] == static_cast<char>(Bucket::kKey); row->next()) {
    const std::optional<mvcc::ParsedRowKey> parsed = mvcc::parse_row_key(row->key());
    wire::KeyValue pair;
    if (!parsed || !wire::parse(row->value(), pair)) continue;
    const auto unreadable = unreadable_values_.find(parsed->revision);
    newest = parsed->revision.main;
    if (unreadable == unreadable_values_.end()) newest_kept = newest;
    if (is_revision_bump(pair)) continue;
    if (pair.lease != 0) leases.insert(pair.lease);
    const std::string key(pair.key);
    const bool is_affected = needs_all || names.contains(key) || outdated_.has(key, pair.lease);
    if (!is_affected && !states.contains(key)) continue;
    KeyState& state = states[key];
    state.newest = parsed->revision;
    state.live = !parsed->tombstone;
    state.lease = pair.lease;
    state.damage = unreadable != unreadable_values_.end() ? &unreadable->second.damage : nullptr;
    if (state.damage != nullptr) {
      state.last_lost = state.newest;
    } else {
      state.readable = state.live ? state.newest : Revision();
    }
  }
  for (const auto& [key, state] : states) assess_key(key, state, keep_older);
  std::sort(report_.lost.begin(), report_.lost.end(), [](const LostKey& a, const LostKey& b) { return a.key < b.key; });
  if (has_lost_leases_) recreate_leases(leases);
  if (keep_older && newest_kept < newest) {  // revisions do not go back
    std::string empty_pair;
    wire::append(wire::KeyValue{}, empty_pair);
    added_.emplace(mvcc::RowKey({newest, 0}, true).view(), empty_pair);
  }
}

void Salvage::assess_key(const std::string& key, const KeyState& state, bool keep_older) {
  const storage::Damage* damage = state.damage;
  const std::string row(mvcc::RowKey(state.newest, false).view());
  for (const UnidentifiedRows& rows : unidentified_) {
    const bool may_be_newer = state.newest.main <= rows.last;
    const bool may_be_erased = state.newest.main <= finished_compact_ && row >= rows.from && row <= rows.to;
    if (damage == nullptr && (may_be_newer || may_be_erased)) damage = &rows.damage;
  }
  if (damage == nullptr && outdated_.has(key, state.lease)) damage = &outdated_.why;
  if (state.live && damage != nullptr) {
    report_.lost.push_back({key, state.damage != nullptr ? state.newest.main : 0, state.readable.main, *damage});
    if (!keep_older) cutoffs_[key] = {state.newest, true};
  } else if (state.last_lost.main > 0) {
    add_harmless("an older value of " + base::flags::quote(key) + ", of revision " + std::to_string(state.last_lost.main) +
                 ": " + unreadable_values_.at(state.last_lost).damage.text());
    cutoffs_[key] = {state.last_lost, false};
  }
}

// Keys attached to a lost lease would never expire.
void Salvage::recreate_leases(const std::set<int64_t>& known) {
  std::string value;
  for (const int64_t id : known) {
    std::string row = bucket_begin(Bucket::kLease);
    base::append_be64(row, static_cast<uint64_t>(id));
    const Result<bool> found = store().get(row, &value);
    if (!found.ok() || *found) continue;
    leasepb::Lease lease;
    lease.set_id(id);
    lease.set_ttl(kNewLeaseSeconds);
    added_.emplace(std::move(row), lease.SerializeAsString());
  }
}

Status Salvage::save(const std::string& path, bool keep_older, const datadir::Progress& progress) {
  if (!unreadable_values_.empty() || has_unidentified_rows() || has_lost_leases_ || !outdated_.empty())
    list_lost_keys(keep_older);
  bool is_measured = false;
  storage::bolt::Writer writer(storage::bolt::bucket_names(), [&] {
    return std::make_unique<Rows>(*this, /*with_values=*/std::exchange(is_measured, true), keep_older);
  });
  return datadir::write_database(disk_, writer, {path, path + ".part"}, store().size_bytes(), progress);
}

}  // namespace offline
