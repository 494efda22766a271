#include "member/maintenance/index_files.h"

#include <algorithm>
#include <thread>
#include <utility>

#include "base/huge_pages.h"
#include "base/log.h"
#include "base/varint.h"
#include "storage/keyspace.h"
#include "storage/leveldb/seal.h"
#include "wire/reader.h"

namespace member {
namespace {

using base::Result;
using base::Status;

constexpr std::string_view kNamePrefix = "index-";
// Programs that wrote others could lose erasures (storage/leveldb/leveldb_inputs.cc): only who reads all rows finds what came
// back.
constexpr char kSealFormat = 't';
constexpr size_t kStepRows = 4'000;
constexpr size_t kStepRecords = 16'000;
constexpr size_t kPiecesToSplit = 4;        // from here on two threads read faster than one
constexpr size_t kKeyBytesMax = 32u << 20;  // in memory at once
constexpr size_t kHugeVersions = 200'000;   // of a file: what it makes fills huge pages

// Up to which revision `view` has all rows, but for those that compactions erased.
int64_t find_newest(const storage::View& view) {
  mvcc::StoreImage compactions;
  if (!mvcc::read_compactions(view, &compactions).ok()) return 0;
  const std::unique_ptr<storage::EngineIterator> row = view.iterate_outlines();
  row->seek_to_last_before(storage::bucket_end(storage::Bucket::kKey));
  const std::optional<mvcc::ParsedRowKey> last = row->valid() ? mvcc::parse_row_key(row->key()) : std::nullopt;
  return std::max({compactions.scheduled_compact, compactions.finished_compact, last ? last->revision.main : 0});
}

// The keys of an image in their order, each with its lease.
class Keys {
 public:
  explicit Keys(const mvcc::StoreImage& image) : leased_(image.leased), at_(image.index.begin()) {}
  bool more() const { return at_.valid(); }
  // Adds up to `count` more to an IndexWriter, or what has its add().
  template <class Writer>
  Status add_to(Writer& writer, size_t count) {
    for (; at_.valid() && count > 0; --count, at_.next()) {
      const mvcc::KeyRecord& record = at_.record();
      while (next_leased_ < leased_.size() && leased_[next_leased_].first < record.key()) ++next_leased_;
      const bool has_lease = next_leased_ < leased_.size() && leased_[next_leased_].first == record.key();
      if (Status done = writer.add(record, has_lease ? leased_[next_leased_].second : 0); !done.ok()) return done;
    }
    return {};
  }

 private:
  const std::vector<std::pair<std::string_view, int64_t>>& leased_;
  mvcc::KeyIndex::Cursor at_;
  size_t next_leased_ = 0;
};

// The keys of a part of the order, from all files.
struct Part {
  mvcc::KeyIndex index;
  std::vector<std::pair<std::string_view, int64_t>> leased;
  std::optional<size_t> damaged;

  void read(const std::vector<mvcc::IndexPieces>& files, int64_t finished_compact, const std::string& begin,
            const std::string& end) {
    mvcc::IndexMerge merge(files, finished_compact, begin, end);
    while (mvcc::KeyRecord* record = merge.next()) {
      if (merge.lease() != 0) leased.emplace_back(record->key(), merge.lease());
      index.append(record);
    }
    damaged = merge.damaged();
  }
};

// A key with about as many before it as behind it; empty: there are too few for two threads.
std::string find_middle(const std::vector<mvcc::IndexPieces>& files) {
  const auto most = std::max_element(files.begin(), files.end(), [](const mvcc::IndexPieces& a, const mvcc::IndexPieces& b) {
    return a.pieces().size() < b.pieces().size();
  });
  const size_t pieces = most->pieces().size();
  return pieces < kPiecesToSplit ? std::string() : most->pieces()[pieces / 2].first_key.value_or(std::string());
}

}  // namespace

// A file that is being written. It goes again unless it is kept.
class IndexFiles::Output {
 public:
  Output(io::Disk& disk, std::string path) : disk_(disk), path_(std::move(path)) {}
  ~Output() {
    if (file_ != nullptr && !kept_) (void)disk_.unlink(path_);
  }
  // Each piece is synced by itself: a commit that waits for the disk does not wait for long.
  Status add(const mvcc::KeyRecord& record, int64_t lease) { return writer_.add(record, lease); }
  Status finish() {
    Status done = writer_.finish();
    if (done.ok()) done = disk_.sync_dir(io::parent(path_));
    return done;
  }
  void keep() { kept_ = true; }
  const mvcc::IndexWriter& writer() const { return writer_; }

 private:
  Status write(std::string_view bytes) {
    if (file_ == nullptr) {
      Result<std::unique_ptr<io::File>> opened = disk_.open(path_, io::OpenMode::kTruncate);
      if (!opened.ok()) return opened.status();
      file_ = std::move(*opened);
    }
    if (Status done = file_->write_at(end_, bytes); !done.ok()) return done;
    end_ += bytes.size();
    return file_->sync();
  }

  io::Disk& disk_;
  const std::string path_;
  std::unique_ptr<io::File> file_;
  uint64_t end_ = 0;
  bool kept_ = false;
  mvcc::IndexWriter writer_{[this](std::string_view bytes) { return write(bytes); }, /*packs=*/true};
};

struct IndexFiles::Rows {
  explicit Rows(std::shared_ptr<const storage::View> given) : view(std::move(given)) {}
  const std::shared_ptr<const storage::View> view;
  // One file's, once they are read:
  mvcc::StoreImage image;
  std::unique_ptr<mvcc::RowReader> reader;
  bool more = true;  // rows in the view
  std::optional<Keys> keys;
  std::unique_ptr<Output> output;
};

struct IndexFiles::Merge {
  size_t first = 0;  // of the files that become one; the last of them is the newest
  std::vector<mvcc::IndexPieces> pieces;
  std::unique_ptr<mvcc::IndexMerge> records;
  std::unique_ptr<Output> output;
};

IndexFiles::IndexFiles(storage::Backend& backend, io::Disk& disk, std::string dir, const IndexOptions& options)
    : backend_(backend), disk_(disk), dir_(std::move(dir)), options_(options) {}
IndexFiles::~IndexFiles() = default;

std::string IndexFiles::path_in(const std::string& dir, uint32_t number) {
  const std::string digits = std::to_string(number);
  return io::join(dir, std::string(kNamePrefix) + std::string(digits.size() < 8 ? 8 - digits.size() : 0, '0') + digits);
}

std::string IndexFiles::seal() const {
  if (files_.empty()) return {};
  std::string out(1, kSealFormat);
  for (const File& file : files_) {
    for (const uint64_t number : {uint64_t{file.number}, file.digest.bytes, uint64_t{file.digest.crc}, file.versions,
                                  static_cast<uint64_t>(file.last.main), static_cast<uint64_t>(file.last.sub)}) {
      base::append_varint(out, number);
    }
  }
  return out;
}

std::optional<std::vector<IndexFiles::File>> IndexFiles::parse_seal(std::string_view seal) {
  if (!seal.starts_with(kSealFormat)) return std::nullopt;
  std::vector<File> files;
  wire::Reader in(seal.substr(1), 0);
  while (in.more()) {
    File& file = files.emplace_back();
    file.number = static_cast<uint32_t>(in.take_varint());
    file.digest.bytes = in.take_varint();
    file.digest.crc = static_cast<uint32_t>(in.take_varint());
    file.versions = in.take_varint();
    file.last.main = in.take_int64();
    file.last.sub = in.take_int64();
  }
  return in.ok() ? std::optional(std::move(files)) : std::nullopt;
}

// --- at the start ---

std::optional<IndexFiles::Sealed> IndexFiles::open_sealed(io::Disk& disk, const std::string& dir, std::string_view seal) {
  const std::optional<std::vector<File>> files = parse_seal(seal);
  if (!files || files->empty()) return std::nullopt;
  Sealed sealed;
  for (const File& file : *files) {
    Result<mvcc::IndexPieces> opened = open(disk, path_in(dir, file.number), file);
    if (!opened.ok()) return std::nullopt;
    sealed.pieces.push_back(std::move(*opened));
  }
  sealed.last = files->back().last;
  return sealed;
}

Result<mvcc::IndexPieces> IndexFiles::open(io::Disk& disk, const std::string& path, const File& file) {
  Result<std::unique_ptr<io::File>> opened = disk.open(path, io::OpenMode::kRead);
  if (!opened.ok()) return opened.status();
  const std::shared_ptr<const io::File> shared = std::move(*opened);
  return mvcc::IndexPieces::open(
      [shared](uint64_t offset, char* into, size_t bytes) { return shared->read_at(offset, into, bytes); }, file.digest);
}

// What the rows behind the files make of the index, as one more file, but in memory: to look for each of their keys among
// millions would take longer than all else.
Result<mvcc::IndexPieces> IndexFiles::read_rows_behind(const storage::View& view, mvcc::StoreImage* image) {
  mvcc::StoreImage behind;
  mvcc::RowReader rows(view, files_.back().last, behind);
  if (const Result<bool> read = rows.read(SIZE_MAX); !read.ok()) return read.status();
  rows.finish();
  rows_behind_ = rows.rows();
  image->newest = rows.last().main;
  const auto bytes = std::make_shared<std::string>();
  const auto write = [&](std::string_view piece) {
    *bytes += piece;
    return Status();
  };
  mvcc::IndexWriter writer(write, /*packs=*/false);
  Status written = Keys(behind).add_to(writer, SIZE_MAX);
  if (written.ok()) written = writer.finish();
  if (!written.ok()) return written;
  const auto read = [bytes](uint64_t offset, char* into, size_t size) { return bytes->copy(into, size, offset); };
  return mvcc::IndexPieces::open(read, writer.digest());
}

// Null: one of the files is damaged. `sound`: how many before it are not.
std::unique_ptr<mvcc::StoreImage> IndexFiles::read(const storage::View& view, size_t* sound) {
  const auto give_up = [&](size_t file, const Status& why) {
    base::log::warn("cannot use the index; reading keys from the store",
                    {{"path", path_of(files_[file].number)}, {"error", why}});
    *sound = file;
    return nullptr;
  };
  std::vector<mvcc::IndexPieces> pieces;
  for (size_t i = 0; i < files_.size(); ++i) {
    Result<mvcc::IndexPieces> opened = open(files_[i]);
    if (!opened.ok()) return give_up(i, opened.status());
    pieces.push_back(std::move(*opened));
  }
  std::optional<base::HugePages> huge;
  if (files_.front().versions >= kHugeVersions) huge.emplace();
  auto image = std::make_unique<mvcc::StoreImage>();
  if (const Status read = mvcc::read_compactions(view, image.get()); !read.ok()) return give_up(0, read);
  Result<mvcc::IndexPieces> behind = read_rows_behind(view, image.get());
  if (!behind.ok()) return give_up(0, behind.status());
  pieces.push_back(std::move(*behind));
  const std::string middle = find_middle(pieces);
  Part low, high;
  {
    std::optional<std::jthread> reader;
    if (!middle.empty()) reader.emplace([&] { high.read(pieces, image->finished_compact, middle, {}); });
    low.read(pieces, image->finished_compact, {}, middle);
  }
  for (Part* part : {&low, &high}) {
    if (part->damaged == files_.size()) return give_up(0, Status(base::Code::kDataLoss, "rows do not go on from it"));
    if (part->damaged) return give_up(*part->damaged, Status(base::Code::kDataLoss, "damaged"));
    image->index.append(std::move(part->index));
    image->leased.insert(image->leased.end(), part->leased.begin(), part->leased.end());
  }
  image->index.finish();
  return image;
}

std::unique_ptr<mvcc::StoreImage> IndexFiles::load() {
  std::string seal;
  const Result<bool> sealed = backend_.engine().get(storage::kSealKey, &seal);
  if (sealed.ok() && *sealed) files_ = parse_seal(seal).value_or(std::vector<File>());
  const storage::View view({}, backend_.engine(), backend_.engine().snapshot());
  // A seal can be on disk before the last rows that its files have.
  const int64_t newest = find_newest(view);
  while (!files_.empty() && files_.back().last.main > newest) files_.pop_back();
  std::unique_ptr<mvcc::StoreImage> image;
  while (image == nullptr && !files_.empty()) {
    size_t sound = 0;
    image = read(view, &sound);
    if (image == nullptr) files_.resize(sound);
  }
  backend_.keep_seal(this->seal());
  if (image != nullptr) {
    base::log::info("read the index of keys", {{"keys", image->index.size()}, {"rows-behind", rows_behind_}});
  }
  // What is left of a process that was killed, or of an earlier version.
  const Result<std::vector<std::string>> names = disk_.list(dir_);
  if (!names.ok()) return image;
  for (const std::string& name : *names) {
    const bool is_known = std::any_of(files_.begin(), files_.end(),
                                      [&](const File& file) { return io::base_name(path_of(file.number)) == name; });
    if (is_known || (!name.starts_with(kNamePrefix) && name != "index")) continue;
    if (const Status removed = disk_.unlink(io::join(dir_, name)); !removed.ok()) {
      base::log::warn("cannot remove an index", {{"path", io::join(dir_, name)}, {"error", removed}});
    }
  }
  for (const File& file : files_) next_number_ = std::max(next_number_, file.number + 1);
  return image;
}

// --- while the member runs ---

void IndexFiles::forget() {
  rows_.reset();
  merge_.reset();
  for (const File& file : files_) unused_.push_back(file.number);
  files_.clear();
  backend_.keep_seal({});
}

void IndexFiles::give_up(const Status& why) {
  base::log::warn("cannot write the index; the next start reads all keys", {{"path", dir_}, {"error", why}});
  forget();
}

void IndexFiles::begin_rows(std::shared_ptr<const storage::View> view) {
  merge_.reset();
  rows_ = std::make_unique<Rows>(std::move(view));
}

bool IndexFiles::begin_merge() {
  if (files_.size() <= options_.files_max) return false;
  // From the newest on, as long as the next older one is not greater than all of these: so each version is written few times.
  size_t first = files_.size() - 1;
  for (uint64_t versions = files_[first].versions; first > 0 && files_[first - 1].versions <= versions;) {
    versions += files_[--first].versions;
  }
  first = std::min(first, files_.size() - 2);
  auto merge = std::make_unique<Merge>();
  merge->first = first;
  for (size_t i = first; i < files_.size(); ++i) {
    Result<mvcc::IndexPieces> opened = open(files_[i]);
    if (!opened.ok()) {
      give_up(opened.status());
      return false;
    }
    merge->pieces.push_back(std::move(*opened));
  }
  mvcc::StoreImage compactions;
  const storage::View view({}, backend_.engine(), backend_.engine().snapshot());
  if (const Status read = mvcc::read_compactions(view, &compactions); !read.ok()) return false;
  // Only what the file holds may be taken out of it: a tombstone may be all that says that a key of an older file is gone.
  merge->records = std::make_unique<mvcc::IndexMerge>(merge->pieces, first == 0 ? compactions.finished_compact : -1);
  merge->output = std::make_unique<Output>(disk_, path_of(next_number_));
  merge_ = std::move(merge);
  return true;
}

bool IndexFiles::step() {
  if (rows_ == nullptr && merge_ == nullptr) return false;
  const Result<bool> more = rows_ != nullptr ? step_rows() : step_merge();
  if (more.ok() && *more) return true;
  if (!more.ok()) give_up(more.status());
  rows_.reset();
  merge_.reset();
  return false;
}

Result<bool> IndexFiles::step_rows() {
  Rows& rows = *rows_;
  if (!rows.keys) {
    if (rows.reader == nullptr) {
      const mvcc::Revision after = files_.empty() ? mvcc::Revision{1, -1} : files_.back().last;
      rows.reader = std::make_unique<mvcc::RowReader>(*rows.view, after, rows.image);
    }
    const Result<bool> more = rows.reader->read(std::min(kStepRows, options_.run_rows - rows.reader->rows()));
    if (!more.ok()) return more;
    rows.more = *more;
    const bool has_room = rows.reader->rows() < options_.run_rows && rows.reader->key_bytes() < kKeyBytesMax;
    if (rows.more && has_room) return true;
    if (rows.reader->rows() == 0) return false;
    rows.reader->finish();
    rows.keys.emplace(rows.image);
    rows.output = std::make_unique<Output>(disk_, path_of(next_number_));
    return true;
  }
  if (Status done = rows.keys->add_to(*rows.output, kStepRecords); !done.ok()) return done;
  if (rows.keys->more()) return true;
  if (Status done = rows.output->finish(); !done.ok()) return done;
  const mvcc::IndexWriter& writer = rows.output->writer();
  files_.push_back({next_number_++, writer.digest(), writer.versions(), rows.reader->last()});
  rows.output->keep();
  backend_.keep_seal(seal());
  if (!rows.more) return false;
  rows_ = std::make_unique<Rows>(rows.view);
  return true;
}

Result<bool> IndexFiles::step_merge() {
  Merge& merge = *merge_;
  for (size_t i = 0; i < kStepRecords; ++i) {
    mvcc::KeyRecord* record = merge.records->next();
    if (record == nullptr) {
      if (merge.records->damaged()) {
        return Status(base::Code::kDataLoss, "damaged: " + path_of(files_[merge.first + *merge.records->damaged()].number));
      }
      if (Status done = merge.output->finish(); !done.ok()) return done;
      for (size_t old = merge.first; old < files_.size(); ++old) unused_.push_back(files_[old].number);
      const mvcc::IndexWriter& writer = merge.output->writer();
      const File merged{next_number_++, writer.digest(), writer.versions(), files_.back().last};
      files_.resize(merge.first);
      files_.push_back(merged);
      merge.output->keep();
      backend_.keep_seal(seal());
      return false;
    }
    const Status done = merge.output->add(*record, merge.records->lease());
    mvcc::KeyRecord::free(record);
    if (!done.ok()) return done;
  }
  return true;
}

void IndexFiles::finish() {
  storage::WriteBatch sealing;
  sealing.put(storage::kSealKey, seal());
  const Status done = backend_.engine().write(sealing, /*sync=*/true);
  if (!done.ok()) base::log::warn("cannot seal the store; the next start reads all keys", {{"error", done}});
}

void IndexFiles::remove_unused() {
  if (!backend_.is_sealed()) return;
  for (const uint32_t number : std::exchange(unused_, {})) (void)disk_.unlink(path_of(number));
}

}  // namespace member
