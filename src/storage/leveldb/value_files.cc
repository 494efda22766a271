#include "storage/leveldb/value_files.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/log.h"
#include "base/verify.h"
#include "io/big_files.h"
#include "io/page_cache.h"
#include "io/real_disk.h"
#include "storage/leveldb/leveldb_log.h"
#include "storage/recovery_advice.h"

namespace storage {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr size_t kValueHeaderBytes = 16;
constexpr uint64_t kSparesMin = 2;
constexpr uint64_t kSmallFileDivisor = 64;  // an empty file keeps taking records until it has this fraction of its size
constexpr size_t kStateBytes = 24;
constexpr size_t kNextBytes = 5;
constexpr std::string_view kFileRow =
                               "\xff"
                               "file",
                           kLastRow =
                               "\xff"
                               "last";

Status corrupt_value_file(const std::string& what) {
  return Status(Code::kDataLoss, what + "; this member's database is damaged: " + std::string(kRecoveryAdvice));
}

std::string file_row(uint32_t number) {
  std::string key(kFileRow);
  base::append_be32(key, number);
  return key;
}

std::string record_header(std::string_view key, std::string_view part, uint32_t part_crc) {
  std::string header(kValueHeaderBytes, '\0');
  base::store_le32(header.data() + 4, static_cast<uint32_t>(part.size()));
  base::store_le32(header.data() + 8, part_crc);
  base::store_le32(header.data() + 12, static_cast<uint32_t>(key.size()));
  header.append(key);
  base::store_le32(header.data(), base::crc32c(std::string_view(header).substr(4)));
  return header;
}

uint64_t record_bytes(std::string_view key, uint64_t part_bytes) { return kValueHeaderBytes + key.size() + part_bytes; }

// For a file that has its size, but not its last record at `last_record`. Another member's file has sound records there.
bool has_damaged_record(const ValueFiles& files, uint32_t file, uint64_t last_record) {
  const Result<std::unique_ptr<ValueFileScanner>> opened = ValueFileScanner::open(files, file);
  if (!opened.ok()) return false;
  ValueFileScanner& scanner = **opened;
  for (;;) {
    const Result<bool> more = scanner.next();
    if (!more.ok()) return is_unreadable(more.status());
    if (!*more || uint64_t{scanner.location().offset} + scanner.location().bytes > last_record) return false;
  }
}

}  // namespace

std::string value_file_name(uint32_t number) {
  const std::string digits = std::to_string(number);
  return std::string(digits.size() < 8 ? 8 - digits.size() : 0, '0') + digits + std::string(kValueFileSuffix);
}

// An LRU cache of files that are open for reading.
struct ValueFiles::HandleCache {
  struct Handle {
    uint32_t number;
    uint64_t read_at;
    std::shared_ptr<const io::File> file;
  };

  // Null: it is not open.
  std::shared_ptr<const io::File> find(uint32_t number) {
    const std::lock_guard hold(mutex);
    for (Handle& handle : handles) {
      if (handle.number != number) continue;
      handle.read_at = ++now;
      return handle.file;
    }
    return nullptr;
  }
  void add(uint32_t number, const std::shared_ptr<const io::File>& file, size_t open_max) {
    const std::lock_guard hold(mutex);
    if (std::ranges::find(handles, number, &Handle::number) != handles.end()) return;  // Another thread was faster.
    if (handles.size() >= open_max) handles.erase(std::ranges::min_element(handles, {}, &Handle::read_at));
    handles.push_back({number, ++now, file});
  }
  void close(uint32_t number) {
    const std::lock_guard hold(mutex);
    std::erase_if(handles, [number](const Handle& handle) { return handle.number == number; });
  }

  std::mutex mutex;
  std::vector<Handle> handles;
  uint64_t now = 0;
};

ValueFiles::ValueFiles(io::Disk& disk, std::string dir, const LevelDbOptions& options)
    : disk_(disk),
      dir_(std::move(dir)),
      options_(options),
      handles_(std::make_unique<HandleCache>()),
      set_(std::make_shared<const Set>()) {}

ValueFiles::~ValueFiles() = default;

std::string ValueFiles::path_of(uint32_t file) const { return io::join(dir_, value_file_name(file)); }

void ValueFiles::publish(const std::function<void(Set&)>& change) {
  Set next = *set_;  // only this thread replaces it
  change(next);
  const std::lock_guard hold(mutex_);
  set_ = std::make_shared<const Set>(std::move(next));
}

// --- opening ---

Status ValueFiles::load(std::string_view key, std::string_view row) {
  if (key.size() == kFileRow.size() + 4 && key.starts_with(kFileRow) && row.size() == kStateBytes) {
    State& state = files_[base::load_be32(key.data() + kFileRow.size())];
    state = {base::load_le64(row.data()), base::load_le64(row.data() + 8), base::load_le32(row.data() + 16),
             base::load_le32(row.data() + 20)};
    return {};
  }
  bool valid = key == kLastRow;
  while (valid && !row.empty()) {
    const size_t bytes = row.size() < 4 ? 0 : base::load_le32(row.data());
    valid = bytes > 0 && bytes <= row.size() - 4;
    if (!valid) break;
    last_keys_[row[4]] = row.substr(4, bytes);
    row.remove_prefix(4 + bytes);
  }
  return valid ? Status() : corrupt_value_file("a ledger row of the value files in " + dir_ + " is malformed");
}

// The checksum of the last record identifies the file, since it covers that record's key, size and value checksum.
Status ValueFiles::check(uint32_t number, const State& state) const {
  const std::string path = path_of(number);
  const Result<io::FileInfo> info = disk_.stat(path);
  if (!info.ok()) {
    return info.status().code() == Code::kNotFound ? Status(Code::kDataLoss, "file " + path + " is missing") : info.status();
  }
  if (info->size_bytes < state.size) {
    return Status(Code::kDataLoss, "file " + path + " has " + std::to_string(info->size_bytes) + " bytes instead of " +
                                       std::to_string(state.size));
  }
  const Result<std::unique_ptr<io::File>> file = disk_.open(path, io::OpenMode::kRead);
  if (!file.ok()) return file.status();
  char crc[4] = {};
  const Result<size_t> got = (*file)->read_at(state.last_record, crc, sizeof crc);
  if (!got.ok()) return got.status();
  if (*got == sizeof crc && base::load_le32(crc) == state.last_crc) return {};
  return Status(Code::kDataLoss, "damaged record in " + path + " at offset " + std::to_string(state.last_record) +
                                     ", or the file belongs to another member");
}

Status ValueFiles::open(const std::function<Status(uint32_t file)>& verify_live, const std::string& left_over_suffix) {
  const Result<std::vector<std::string>> names = disk_.list(dir_);
  if (!names.ok()) return names.status();
  publish([this](Set& set) {
    for (const auto& [number, state] : files_) set.emplace(number, std::make_shared<const uint32_t>(number));
  });
  for (const auto& [number, state] : files_) {
    size_bytes_ += state.size;
    const Status mismatch = check(number, state);
    if (mismatch.ok()) continue;
    // A bad block here is no worse than one elsewhere: only the reads of those values fail, and they may be written again.
    const Result<io::FileInfo> info = disk_.stat(path_of(number));
    if (info.ok() && info->size_bytes >= state.size && has_damaged_record(*this, number, state.last_record)) {
      base::log::warn("the last record of a value file is damaged", {{"error", mismatch}});
      due_.insert(number);
      continue;
    }
    if (mismatch.code() != Code::kDataLoss) return mismatch;
    if (!verify_live(number).ok()) return corrupt_value_file(std::string(mismatch.text()));
    // If the file is missing, an empty one lets GC treat it like any other.
    if (Status created = disk_.open(path_of(number), io::OpenMode::kCreate).status(); !created.ok()) return created;
    base::log::warn("a value file is damaged, but all its live values are intact", {{"error", mismatch}});
    due_.insert(number);
  }
  uint64_t removed = 0;
  for (const std::string& name : *names) {
    if (!name.ends_with(kValueFileSuffix)) continue;
    const auto number = static_cast<uint32_t>(std::strtoul(name.c_str(), nullptr, 10));
    if (files_.contains(number) && value_file_name(number) == name) continue;
    const std::string path = io::join(dir_, name);
    const Status done = left_over_suffix.empty() ? disk_.unlink(path) : disk_.rename(path, path + left_over_suffix);
    if (!done.ok()) return done;
    if (left_over_suffix.empty()) ++removed;
  }
  if (removed > 0) base::log::info("removed unreferenced value files", {{"path", dir_}, {"files", removed}});
  if (!files_.empty()) next_number_ = files_.rbegin()->first + 1;
  if (const auto next = last_keys_.find(kLedgerByte); next != last_keys_.end() && next->second.size() == kNextBytes) {
    next_number_ = std::max(next_number_, base::load_be32(next->second.data() + 1));
  }
  // The newest intact files with room continue to take records.
  size_t next_target = 0;
  for (auto file = files_.rbegin(); file != files_.rend() && next_target < std::size(targets_); ++file) {
    if (file->second.size < options_.value_file_bytes / 2 && !due_.contains(file->first))
      targets_[next_target++].number = file->first;
  }
  for (Target& target : targets_) target.is_name_durable = target.number != 0;
  return {};
}

Status ValueFiles::check_records_of(uint32_t file) const {
  if (Status matches = check(file, files_.at(file)); !matches.ok()) return matches;
  const Result<std::unique_ptr<ValueFileScanner>> opened = ValueFileScanner::open(*this, file);
  if (!opened.ok()) return opened.status();
  ValueFileScanner& scanner = **opened;
  std::string part;
  for (;;) {
    const Result<bool> more = scanner.next();
    if (!more.ok() || !*more) return more.status();
    part.resize(scanner.location().bytes);
    if (!read(*set_, scanner.location(), part.data()).ok()) {
      return Status(Code::kDataLoss,
                    "damaged value in " + path_of(file) + " at offset " + std::to_string(scanner.location().offset));
    }
  }
}

std::vector<std::string> ValueFiles::check_records() {
  std::vector<std::string> damage;
  for (const auto& [number, state] : files_) {
    const Status checked = check_records_of(number);
    if (checked.ok()) continue;
    damage.emplace_back(checked.text());
    due_.insert(number);
  }
  return damage;
}

// --- reading ---

Status ValueFiles::read(const Set& set, const ValueLocation& location, char* into, Window* window) const {
  if (!set.contains(location.file)) return corrupt_value_file("file " + path_of(location.file) + " is missing");
  std::shared_ptr<const io::File> file = handles_->find(location.file);
  if (file == nullptr) {
    // Opening may wait for the disk, so it holds no lock that the core loop needs. `set` keeps the file from being removed.
    Result<std::unique_ptr<io::File>> opened = disk_.open(path_of(location.file), io::OpenMode::kRead);
    if (!opened.ok()) return opened.status();
    file = std::move(*opened);
    const auto open_max =
        static_cast<size_t>(std::max(options_.open_files_max / 4, 1));  // tables have the other three quarters
    handles_->add(location.file, file, open_max);
  }
  if (window != nullptr && window->file != location.file) *window = {location.file, {}};
  const Result<size_t> got = window != nullptr ? window->bytes.read_at(*file, location.offset, into, location.bytes)
                                               : file->read_at(location.offset, into, location.bytes);
  if (!got.ok()) return got.status();
  if (*got == location.bytes && base::crc32c({into, location.bytes}) == location.crc) return {};
  // The record may have been appended or repaired since the window was read.
  if (window != nullptr) return read(set, location, into);
  return corrupt_value_file("damaged value in " + path_of(location.file) + " at offset " + std::to_string(location.offset));
}

Status ValueFiles::rewrite(const Set& set, const ValueLocation& location, std::string_view key, std::string_view part) const {
  if (!set.contains(location.file) || part.size() != location.bytes || base::crc32c(part) != location.crc) {
    return Status(Code::kNotFound, "the row has another value");
  }
  const std::string header = record_header(key, part, location.crc);
  const Result<std::unique_ptr<io::File>> file = disk_.open(path_of(location.file), io::OpenMode::kReadWrite);
  Status done = file.ok() ? (*file)->write_at(location.offset - header.size(), header + std::string(part)) : file.status();
  return done.ok() ? (*file)->sync() : done;
}

// --- writing ---

ValueFiles::State& ValueFiles::change(uint32_t file) {
  const auto existing = files_.find(file);
  changed_.try_emplace(file, existing == files_.end() ? std::nullopt : std::optional<State>(existing->second));
  return files_[file];
}

bool ValueFiles::takes_records(uint32_t file) const {
  return std::any_of(std::begin(targets_), std::end(targets_), [file](const Target& target) { return target.number == file; });
}

void ValueFiles::stop_appending_to(uint32_t file) {
  for (Target& target : targets_) {
    if (target.number == file) target = Target();
  }
}

Status ValueFiles::open_target(Target& target) {
  if (target.number != 0 && files_[target.number].size >= options_.value_file_bytes) {
    if (Status done = flush(target); !done.ok()) return done;
    // sync() will not see this file any more, so this round's records are synced here.
    if (target.is_dirty) {
      if (Status done = target.file->sync(); !done.ok()) return done;
      if (!target.is_name_durable) {
        if (Status done = disk_.sync_dir(dir_); !done.ok()) return done;
      }
    }
    target = Target();
  }
  if (target.file != nullptr) return {};
  const bool is_new = target.number == 0;
  const bool reuses = is_new && !spares_.empty();
  const uint32_t number = is_new ? next_number_++ : target.number;
  if (is_new) {
    std::string& next = last_keys_[kLedgerByte] = kLedgerByte;
    base::append_be32(next, next_number_);
    last_keys_changed_ = true;
  }
  if (reuses) {
    const Spare spare = spares_.back();
    VERIFY(!has(spare.number) && !set_->contains(spare.number) && number > spare.number);  // invariant 4
    if (Status done = disk_.rename(path_of(spare.number), path_of(number)); !done.ok()) return done;
    size_bytes_ -= spare.size;
    spares_.pop_back();
  }
  Result<std::unique_ptr<io::File>> file =
      disk_.open(path_of(number), is_new && !reuses ? io::OpenMode::kTruncate : io::OpenMode::kReadWrite);
  if (!file.ok()) return file.status();
  const Result<uint64_t> size = (*file)->size();
  if (!size.ok()) return size.status();
  target.old_bytes = *size;
  target.number = number;
  target.file = std::move(*file);
  target.written = target.synced = change(number).size;
  return {};
}

// No append to a file that ends in an unreadable block can succeed, so another file takes its place. This writes one unused
// byte to find out, because a commit must not wait for reads of values.
Status ValueFiles::avoid_bad_end(Target& target) {
  if (target.is_dirty || target.written % io::kFileBlockBytes == 0) return {};
  char byte = 0;
  Status tried = target.file->write_at(target.written, {&byte, 1});
  if (tried.cause() != base::Cause::kIoError || target.file->read_at(target.written - 1, &byte, 1).ok()) return tried;
  mark_damaged(target.number);
  return open_target(target);
}

Status ValueFiles::append(Target& target, std::string_view bytes) {
  // Otherwise the kernel would read the unused block in which the bytes end, and nothing has checked that block.
  const uint64_t end = target.written + bytes.size(), block = end - end % io::kFileBlockBytes;
  if (block != end && block >= target.written && block < target.old_bytes) {
    if (Status done = target.file->write_at(block, std::string(io::kFileBlockBytes, '\0')); !done.ok()) return done;
  }
  if (Status done = target.file->write_at(target.written, bytes); !done.ok()) return done;
  target.written = end;
  return {};
}

Status ValueFiles::flush(Target& target) {
  if (target.buffer.empty()) return {};
  if (Status done = append(target, target.buffer); !done.ok()) return done;
  target.buffer.clear();
  return {};
}

Result<ValueLocation> ValueFiles::add(Source source, std::string_view key, std::string_view part) {
  Target& target = targets_[static_cast<size_t>(source)];
  if (Status done = open_target(target); !done.ok()) return done;
  if (Status done = avoid_bad_end(target); !done.ok()) return done;
  State& state = change(target.number);
  const uint32_t crc = base::crc32c(part);
  const std::string header = record_header(key, part, crc);
  state.last_record = static_cast<uint32_t>(state.size);
  state.last_crc = base::load_le32(header.data());
  const ValueLocation location{target.number, static_cast<uint32_t>(state.size + header.size()),
                               static_cast<uint32_t>(part.size()), crc};
  target.buffer.append(header);
  target.is_dirty = true;
  const bool is_direct = part.size() >= options_.value_direct_write_bytes;
  if (!is_direct) target.buffer.append(part);
  if (is_direct || target.buffer.size() >= options_.value_buffer_bytes) {
    if (Status done = flush(target); !done.ok()) return done;
  }
  if (is_direct) {
    if (Status done = append(target, part); !done.ok()) return done;
  }
  // The WAL shares the disk. Syncing in slices keeps its syncs from waiting behind one large one.
  if (target.written - target.synced >= options_.value_sync_bytes) {
    if (Status done = target.file->sync(); !done.ok()) return done;
    target.synced = target.written;
  }
  state.size += header.size() + part.size();
  state.live += header.size() + part.size();
  std::string& last = last_keys_[key.empty() ? '\0' : key[0]];
  if (key > last) {
    last = key;
    last_keys_changed_ = true;
  }
  return location;
}

bool ValueFiles::may_have(std::string_view key) const {
  if (files_.empty() || key.empty()) return false;
  const auto last = last_keys_.find(key[0]);
  return last != last_keys_.end() && key <= last->second;
}

void ValueFiles::release(std::string_view key, const ValueLocation& location) {
  if (location.bytes == 0 || !files_.contains(location.file)) return;
  State& state = change(location.file);
  const uint64_t bytes = record_bytes(key, location.bytes);
  VERIFY(state.live >= bytes);  // invariant 2
  state.live -= bytes;
}

Status ValueFiles::sync() {
  bool has_new = false;
  for (Target& target : targets_) {
    if (!target.is_dirty) continue;
    if (Status done = flush(target); !done.ok()) return done;
    if (target.buffer.capacity() > 2 * options_.value_buffer_bytes) std::string().swap(target.buffer);
    if (Status done = target.file->sync(); !done.ok()) return done;
    target.synced = target.written;
    target.is_dirty = false;
    has_new |= !std::exchange(target.is_name_durable, true);
  }
  if (has_new) {
    if (Status done = disk_.sync_dir(dir_); !done.ok()) return done;
  }
  // New files must be readable before any row refers to them.
  const auto is_new = [this](const auto& entry) { return !entry.second.has_value() && !set_->contains(entry.first); };
  if (std::any_of(changed_.begin(), changed_.end(), is_new)) {
    publish([&](Set& set) {
      for (const auto& entry : changed_) {
        if (is_new(entry)) set.emplace(entry.first, std::make_shared<const uint32_t>(entry.first));
      }
    });
  }
  return {};
}

void ValueFiles::for_each_change(const VisitRow& visit) {
  for (const Target& target : targets_) VERIFY(!target.is_dirty);  // invariant 1
  for (const auto& [number, before] : changed_) {
    const State& state = files_[number];
    if (state.live == 0 && (!takes_records(number) || state.size >= options_.value_file_bytes / kSmallFileDivisor)) {
      dropped_.push_back(number);
      if (before.has_value()) visit(file_row(number), {}, true);
      continue;
    }
    std::string row;
    base::append_le64(row, state.size);
    base::append_le64(row, state.live);
    base::append_le64(row, uint64_t{state.last_crc} << 32 | state.last_record);
    visit(file_row(number), row, false);
  }
  if (!std::exchange(last_keys_changed_, false)) return;
  std::string row;
  for (const auto& [byte, key] : last_keys_) {
    char bytes[4];
    base::store_le32(bytes, static_cast<uint32_t>(key.size()));
    row.append(bytes, sizeof bytes).append(key);
  }
  visit(kLastRow, row, false);
}

void ValueFiles::committed() {
  for (const auto& [number, before] : changed_) size_bytes_ += files_[number].size - (before.has_value() ? before->size : 0);
  changed_.clear();
  if (dropped_.empty()) return;
  publish([this](Set& set) {
    for (const uint32_t number : dropped_) {
      unused_.push_back({std::move(set.at(number)), files_[number].size});
      set.erase(number);
    }
  });
  for (const uint32_t number : dropped_) {
    VERIFY(files_.at(number).live == 0);  // invariant 2
    files_.erase(number);
    due_.erase(number);
    stop_appending_to(number);
  }
  dropped_.clear();
  if (files_.empty()) std::erase_if(last_keys_, [](const auto& last) { return last.first != kLedgerByte; });
}

void ValueFiles::roll_back() {
  for (const auto& [number, before] : changed_) {
    for (Target& target : targets_) {
      if (target.number != number) continue;
      if (before.has_value() && target.file != nullptr) (void)target.file->truncate(before->size);
      target = Target();
    }
    if (before.has_value()) {
      files_[number] = *before;
      continue;
    }
    files_.erase(number);
    publish([number](Set& set) { set.erase(number); });
    handles_->close(number);
    (void)disk_.unlink(path_of(number));
  }
  changed_.clear();
  dropped_.clear();
}

// A hard-linked file also belongs to a copy of the store (cp -al), so it must not be overwritten.
bool ValueFiles::is_hard_linked(uint32_t file) const {
  const Result<std::unique_ptr<io::File>> opened = disk_.open(path_of(file), io::OpenMode::kRead);
  return !opened.ok() || io::count_names(**opened) > 1;
}

Status ValueFiles::reuse_or_remove() {
  if (holds_files_ || (unused_.empty() && spares_.empty())) return {};
  uint64_t spare = 0, live = 0;
  for (const Spare& file : spares_) spare += file.size;
  for (const auto& file : files_) live += file.second.live;
  for (auto unused = unused_.begin(); unused != unused_.end();) {
    if (unused->number.use_count() > 1) {
      ++unused;
      continue;
    }
    const Spare file{*unused->number, unused->size};
    handles_->close(file.number);
    spares_.push_back(file);
    spare += file.size;
    unused = unused_.erase(unused);
    if (spare <= std::max(live, kSparesMin * options_.value_file_bytes) && !is_hard_linked(file.number)) continue;
    if (Status done = remove_spare().status(); !done.ok()) return done;
    spare -= file.size;
  }
  // Spares count as used space, so a short disk would refuse writes that fit.
  while (!spares_.empty() && is_disk_crowded(disk_, dir_)) {
    if (Status done = remove_spare().status(); !done.ok()) return done;
  }
  return {};
}

Result<bool> ValueFiles::remove_spare() {
  if (spares_.empty()) return false;
  const Spare spare = spares_.back();
  VERIFY(!has(spare.number) && !set_->contains(spare.number));  // invariant 4
  if (Status done = io::remove_in_slices(disk_, path_of(spare.number)); !done.ok()) return done;
  size_bytes_ -= spare.size;
  spares_.pop_back();
  return true;
}

Result<bool> ValueFiles::shrink_spare() {
  if (spares_.empty() || spares_.back().size <= io::kSliceBytes || is_hard_linked(spares_.back().number)) return remove_spare();
  Spare& spare = spares_.back();
  const Result<std::unique_ptr<io::File>> file = disk_.open(path_of(spare.number), io::OpenMode::kReadWrite);
  if (!file.ok() || !(*file)->truncate(spare.size - io::kSliceBytes).ok()) return remove_spare();
  spare.size -= io::kSliceBytes;
  size_bytes_ -= io::kSliceBytes;
  return true;
}

bool ValueFiles::has_old_readers() const {
  return std::ranges::any_of(unused_, [](const Unused& file) { return file.number.use_count() > 1; });
}

Status ValueFiles::remove_unused_bytes() {
  Status done = reuse_or_remove();
  while (done.ok() && !spares_.empty()) done = remove_spare().status();
  for (auto entry = files_.begin(); done.ok() && entry != files_.end(); ++entry) {
    const auto& [number, state] = *entry;
    const Result<io::FileInfo> info = disk_.stat(path_of(number));
    if (!info.ok() || info->size_bytes <= state.size) continue;  // A missing file is for its readers to report.
    const Result<std::unique_ptr<io::File>> file = disk_.open(path_of(number), io::OpenMode::kReadWrite);
    done = file.ok() ? (*file)->truncate(state.size) : file.status();
    if (done.ok()) done = (*file)->sync();
  }
  return done;
}

// --- garbage collection ---

void ValueFiles::mark_garbage() {
  for (const auto& [number, state] : files_) {
    if (state.live == state.size) continue;
    due_.insert(number);
    stop_appending_to(number);
  }
}

void ValueFiles::mark_damaged(uint32_t file) {
  due_.insert(file);
  stop_appending_to(file);
}

std::optional<uint32_t> ValueFiles::choose_gc_victim(uint64_t dead_max, uint64_t live_divisor) {
  uint64_t size = 0, live = 0;
  const std::pair<const uint32_t, State>* least = nullptr;
  for (const auto& file : files_) {
    if (is_passed_over(file.first)) continue;
    size += file.second.size;
    live += file.second.live;
    if (file.second.live == file.second.size) continue;
    // Compares live / size without dividing.
    if (least == nullptr || static_cast<double>(file.second.live) * static_cast<double>(least->second.size) <
                                static_cast<double>(least->second.live) * static_cast<double>(file.second.size)) {
      least = &file;
    }
  }
  // The one with the fewest live bytes needs the least room, and makes room for the others.
  std::optional<uint32_t> due;
  for (const uint32_t file : due_) {
    if (!is_passed_over(file) && (!due || live_bytes_of(file) < live_bytes_of(*due))) due = file;
  }
  if (!due && (least == nullptr || size - live <= std::max(dead_max, live / live_divisor))) {
    passed_over_.clear();  // for the next collection
    return std::nullopt;
  }
  const uint32_t chosen = due ? *due : least->first;
  stop_appending_to(chosen);
  return chosen;
}

uint64_t ValueFiles::bytes_of(uint32_t file) const { return files_.at(file).size; }
uint64_t ValueFiles::live_bytes_of(uint32_t file) const { return files_.at(file).live; }

void ValueFiles::drop(uint32_t file) { change(file).live = 0; }

Result<std::unique_ptr<ValueFileScanner>> ValueFileScanner::open(const ValueFiles& files, uint32_t file) {
  const std::string path = files.path_of(file);
  Result<std::unique_ptr<io::File>> opened = files.disk().open(path, io::OpenMode::kRead);
  if (!opened.ok()) return opened.status();
  return std::unique_ptr<ValueFileScanner>(
      new ValueFileScanner(file, path, files.bytes_of(file), files.options().value_window_bytes, std::move(*opened)));
}

// Reads ahead only while values are short; long ones are skipped.
Result<std::string_view> ValueFileScanner::read(uint64_t offset, size_t bytes) {
  if (offset < window_at_ || offset + bytes > window_at_ + window_.size()) {
    const size_t ahead = location_.bytes < window_bytes_ / 4 ? window_bytes_ : kValueHeaderBytes;
    window_.resize(std::max(bytes, static_cast<size_t>(std::min<uint64_t>(ahead, end_ - offset))));
    window_at_ = offset;
    const Result<size_t> got = opened_->read_at(offset, window_.data(), window_.size());
    if (!got.ok()) return got.status();
    window_.resize(*got);
  }
  return std::string_view(window_).substr(offset - window_at_, bytes);
}

Result<bool> ValueFileScanner::next() {
  if (next_ == end_) return false;
  const auto damaged = [this] {
    return Status(Code::kDataLoss, "damaged record in " + path_ + " at offset " + std::to_string(next_));
  };
  Result<std::string_view> header = read(next_, kValueHeaderBytes);
  if (!header.ok()) return header.status();
  if (header->size() < kValueHeaderBytes) return damaged();
  const uint32_t crc = base::load_le32(header->data()), part_bytes = base::load_le32(header->data() + 4);
  const uint32_t part_crc = base::load_le32(header->data() + 8), key_bytes = base::load_le32(header->data() + 12);
  if (kValueHeaderBytes + uint64_t{key_bytes} + part_bytes > end_ - next_) return damaged();
  header = read(next_, kValueHeaderBytes + key_bytes);
  if (!header.ok()) return header.status();
  if (header->size() < kValueHeaderBytes + key_bytes || base::crc32c(header->substr(4)) != crc) return damaged();
  key_ = header->substr(kValueHeaderBytes);
  location_ = {file_, static_cast<uint32_t>(next_ + kValueHeaderBytes + key_bytes), part_bytes, part_crc};
  next_ += kValueHeaderBytes + key_bytes + uint64_t{part_bytes};
  return true;
}

}  // namespace storage
