#include "datadir/index/saved_index.h"

#include <algorithm>
#include <thread>
#include <utility>

#include "base/varint.h"
#include "base/verify.h"
#include "storage/backend.h"
#include "storage/keyspace.h"
#include "wire/reader.h"

namespace datadir {
namespace {

using base::Code;
using base::Result;
using base::Status;

// The first byte of a seal. After it come varints for each file: number, bytes, crc, versions, last.main, last.sub,
// compact_min, compact_max.
constexpr char kSealFormat = 'v';

// The store's current revision. `compactions` is from the same view.
int64_t find_current_revision(const storage::View& view, const mvcc::StoreImage& compactions) {
  const std::unique_ptr<storage::EngineIterator> row = view.iterate_outlines();
  row->seek_to_last_before(storage::bucket_end(storage::Bucket::kKey));
  const std::optional<mvcc::ParsedRowKey> last = row->valid() ? mvcc::parse_row_key(row->key()) : std::nullopt;
  return std::max({compactions.compact_revision(), last ? last->revision.main : 0});
}

// The keys of one key range, merged from all files.
struct KeyRangeImage {
  mvcc::KeyIndex index;
  std::optional<size_t> damaged;

  void read(const std::vector<mvcc::IndexReader>& files, int64_t finished_compact, const std::string& begin,
            const std::string& end) {
    mvcc::IndexMerge merge(files, finished_compact, begin, end);
    while (mvcc::KeyRecord* record = merge.next()) index.append(record);
    damaged = merge.damaged();
  }
};

// A key that splits the work into two similar halves; empty if there is too little for two threads.
std::string find_middle_key(const std::vector<mvcc::IndexReader>& files, size_t blocks_min) {
  const auto largest = std::max_element(files.begin(), files.end(), [](const mvcc::IndexReader& a, const mvcc::IndexReader& b) {
    return a.blocks().size() < b.blocks().size();
  });
  const size_t blocks = largest->blocks().size();
  if (blocks == 0 || blocks < blocks_min) return {};
  return largest->blocks()[blocks / 2].first_key.value_or(std::string());
}

class IndexLoader {
 public:
  IndexLoader(const storage::View& view, io::Disk& disk, const std::string& dir, const IndexLoadOptions& options)
      : view_(view), disk_(disk), dir_(dir), options_(options) {}

  SavedIndex load(std::vector<IndexFile> chain) {
    // Errors of the store itself are left to the scan of the rows, which reports them.
    if (!mvcc::read_compactions(view_, &compactions_).ok()) return {};
    std::vector<IndexFile>& files = result_.files;
    files = std::move(chain);

    // Rule 3: drop the files that are ahead of the store.
    const int64_t current = find_current_revision(view_, compactions_);
    const auto is_ahead = [&](const IndexFile& file) {
      return std::max(file.last.main, file.compact_max) > current || file.compact_min > compactions_.finished_compact;
    };
    files.erase(std::find_if(files.begin(), files.end(), is_ahead), files.end());

    // Each failed attempt shortens the chain (rule 2), so rule 4 is checked again for the new last file.
    while (result_.image == nullptr && !files.empty()) {
      if (!files.back().survives_compaction(compactions_.compact_revision())) {
        result_.is_outdated = true;
        files.clear();
      } else {
        read_chain();
      }
    }
    VERIFY(files.empty() == (result_.image == nullptr));
    if (files.empty()) result_.rows_behind = 0;
    return std::move(result_);
  }

 private:
  // Drops the file at `position` and all later ones.
  void drop_from(size_t position, const Status& why) {
    result_.damage.push_back(with_index_file_path(dir_, result_.files[position], why));
    result_.files.resize(position);
  }

  // Sets the image, or shortens the chain.
  void read_chain() {
    const std::vector<IndexFile>& files = result_.files;
    std::vector<mvcc::IndexReader> readers;
    for (size_t i = 0; i < files.size(); ++i) {
      Result<mvcc::IndexReader> opened = open_index_file(disk_, dir_, files[i]);
      if (!opened.ok()) return drop_from(i, opened.status());
      readers.push_back(std::move(*opened));
    }
    auto image = std::make_unique<mvcc::StoreImage>();
    image->scheduled_compact = compactions_.scheduled_compact;
    image->finished_compact = compactions_.finished_compact;
    Result<mvcc::IndexReader> behind = read_rows_behind(image.get());
    if (!behind.ok()) return result_.files.clear();
    readers.push_back(std::move(*behind));

    const std::string middle = find_middle_key(readers, options_.parallel_blocks_min);
    KeyRangeImage low, high;
    {
      std::optional<std::jthread> reader;
      if (!middle.empty()) reader.emplace([&] { high.read(readers, image->finished_compact, middle, {}); });
      low.read(readers, image->finished_compact, {}, middle);
    }
    for (KeyRangeImage* part : {&low, &high}) {
      if (part->damaged == files.size()) {
        return drop_from(0, Status(Code::kDataLoss, "the rows of the store do not continue the saved index"));
      }
      if (part->damaged) return drop_from(*part->damaged, Status(Code::kDataLoss, "corrupt index file"));
      image->index.append(std::move(part->index));
    }
    image->index.finish();
    result_.image = std::move(image);
  }

  // Encodes the rows after the last file as one more file, in memory. Merging it is much faster than looking up each of its
  // keys among millions.
  Result<mvcc::IndexReader> read_rows_behind(mvcc::StoreImage* image) {
    mvcc::StoreImage behind;
    mvcc::RowReader rows(view_, result_.files.back().last, behind);
    if (const Result<bool> read = rows.read(SIZE_MAX); !read.ok()) return read.status();
    result_.rows_behind = rows.rows();
    image->newest = rows.last().main;
    const auto bytes = std::make_shared<std::string>();
    const auto write = [&](std::string_view block) {
      *bytes += block;
      return Status();
    };
    mvcc::IndexWriter writer(write, /*compress=*/false, options_.block_bytes);
    Status written = mvcc::ImageCursor(behind).add_to(writer, SIZE_MAX);
    if (written.ok()) written = writer.finish();
    if (!written.ok()) return written;
    const auto read = [bytes](uint64_t offset, char* into, size_t size) { return bytes->copy(into, size, offset); };
    return mvcc::IndexReader::open(read, writer.digest());
  }

  const storage::View& view_;
  io::Disk& disk_;
  const std::string& dir_;
  const IndexLoadOptions& options_;
  mvcc::StoreImage compactions_;  // only its compaction revisions are set
  SavedIndex result_;
};

}  // namespace

std::string encode_index_seal(const std::vector<IndexFile>& files) {
  if (files.empty()) return {};
  std::string out(1, kSealFormat);
  for (const IndexFile& file : files) {
    for (const uint64_t number : {uint64_t{file.number}, file.digest.bytes, uint64_t{file.digest.crc}, file.versions}) {
      base::append_varint(out, number);
    }
    for (const int64_t revision : {file.last.main, file.last.sub, file.compact_min, file.compact_max}) {
      base::append_varint(out, static_cast<uint64_t>(revision));
    }
  }
  return out;
}

std::vector<IndexFile> parse_index_seal(std::string_view seal) {
  if (!seal.starts_with(kSealFormat)) return {};
  std::vector<IndexFile> files;
  wire::Reader in(seal.substr(1), 0);
  while (in.more()) {
    IndexFile& file = files.emplace_back();
    file.number = static_cast<uint32_t>(in.take_varint());
    file.digest.bytes = in.take_varint();
    file.digest.crc = static_cast<uint32_t>(in.take_varint());
    file.versions = in.take_varint();
    file.last.main = in.take_int64();
    file.last.sub = in.take_int64();
    file.compact_min = in.take_int64();
    file.compact_max = in.take_int64();
  }
  return in.ok() ? files : std::vector<IndexFile>();
}

std::string index_file_path(const std::string& dir, uint32_t number) {
  const std::string digits = std::to_string(number);
  return io::join(dir, std::string(kIndexFilePrefix) + std::string(digits.size() < 8 ? 8 - digits.size() : 0, '0') + digits);
}

Result<mvcc::IndexReader> open_index_file(io::Disk& disk, const std::string& dir, const IndexFile& file) {
  Result<std::unique_ptr<io::File>> opened = disk.open(index_file_path(dir, file.number), io::OpenMode::kRead);
  if (!opened.ok()) return opened.status();
  const std::shared_ptr<const io::File> shared = std::move(*opened);
  return mvcc::IndexReader::open(
      [shared](uint64_t offset, char* into, size_t bytes) { return shared->read_at(offset, into, bytes); }, file.digest);
}

Status check_index_file(io::Disk& disk, const std::string& dir, const IndexFile& file) {
  const Result<mvcc::IndexReader> opened = open_index_file(disk, dir, file);
  if (!opened.ok()) return with_index_file_path(dir, file, opened.status());
  std::string body;
  for (const mvcc::IndexReader::Block& block : opened->blocks()) {
    if (!opened->read(block, &body)) return with_index_file_path(dir, file, Status(Code::kDataLoss, "corrupt index file"));
  }
  return {};
}

Status with_index_file_path(const std::string& dir, const IndexFile& file, const Status& error) {
  return error.with_context(index_file_path(dir, file.number));
}

SavedIndex load_saved_index(const storage::View& view, io::Disk& disk, const std::string& dir, std::vector<IndexFile> files,
                            const IndexLoadOptions& options) {
  return IndexLoader(view, disk, dir, options).load(std::move(files));
}

}  // namespace datadir
