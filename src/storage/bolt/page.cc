#include "storage/bolt/page.h"

#include <array>
#include <bit>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/verify.h"
#include "storage/bolt/format.h"

namespace storage::bolt {
namespace {

constexpr uint64_t kPageBytesMin = 512, kPageBytesMax = 16u << 20;
constexpr size_t kSealSumAt = kMetaBytes + kSealMagic.size(), kSealCheckAt = kSealSumAt + sizeof(uint64_t);
constexpr size_t kSealedMetaBytes = kSealCheckAt + sizeof(uint32_t);

uint16_t load_le16(const char* p) {
  return static_cast<uint16_t>(static_cast<uint8_t>(p[0]) | static_cast<uint8_t>(p[1]) << 8);
}

void append_le16(std::string& out, uint16_t number) { out.append(reinterpret_cast<const char*>(&number), sizeof number); }

std::optional<uint64_t> parse_seal(std::string_view body) {
  if (body.size() < kSealedMetaBytes || !body.substr(kMetaBytes).starts_with(kSealMagic)) return std::nullopt;
  if (base::load_le32(body.data() + kSealCheckAt) != base::crc32c(body.substr(0, kSealCheckAt))) return std::nullopt;
  return base::load_le64(body.data() + kSealSumAt);
}

base::Result<std::optional<Meta>> read_meta_at(const io::File& file, uint64_t offset) {
  std::array<char, kPageHeaderBytes + kSealedMetaBytes> buffer{};
  const base::Result<size_t> got = file.read_at(offset, buffer.data(), buffer.size());
  if (!got.ok()) return got.status();
  std::optional<Meta> meta = parse_meta({buffer.data(), *got});
  if (meta && offset != 0) meta->page = 1;
  return meta && offset == meta->page * meta->page_bytes ? meta : std::nullopt;
}

}  // namespace

PageHeader parse_header(std::string_view page) {
  return {base::load_le64(page.data()), load_le16(page.data() + 8), load_le16(page.data() + 10),
          base::load_le32(page.data() + 12)};
}

void append_le32(std::string& out, uint32_t number) { out.append(reinterpret_cast<const char*>(&number), sizeof number); }

void append_page_header(std::string& out, uint64_t id, uint16_t flags, size_t count, uint64_t overflow) {
  VERIFY(count < UINT16_MAX && overflow <= UINT32_MAX);
  base::append_le64(out, id);
  append_le16(out, flags);
  append_le16(out, static_cast<uint16_t>(count));
  append_le32(out, static_cast<uint32_t>(overflow));
}

std::optional<Meta> parse_meta(std::string_view page) {
  if (page.size() < kPageHeaderBytes + kMetaBytes) return std::nullopt;
  const std::string_view body = page.substr(kPageHeaderBytes);
  if (base::load_le32(body.data()) != kMagic || base::load_le32(body.data() + 4) != kFormatVersion) return std::nullopt;
  if (base::load_le64(body.data() + kMetaSummedBytes) != fnv1a(body.substr(0, kMetaSummedBytes))) return std::nullopt;
  const Meta meta{.page_bytes = base::load_le32(body.data() + 8),
                  .root = base::load_le64(body.data() + 16),
                  .end = base::load_le64(body.data() + 40),
                  .txid = base::load_le64(body.data() + 48),
                  .checksum = parse_seal(body)};
  const bool is_page_size =
      std::has_single_bit(meta.page_bytes) && meta.page_bytes >= kPageBytesMin && meta.page_bytes <= kPageBytesMax;
  return is_page_size ? std::optional(meta) : std::nullopt;
}

void append_meta(std::string& out, const Meta& meta) {
  const size_t page = out.size();
  append_page_header(out, meta.page, kMetaPage, 0, 0);
  const size_t begin = out.size();
  append_le32(out, kMagic);
  append_le32(out, kFormatVersion);
  append_le32(out, static_cast<uint32_t>(meta.page_bytes));
  append_le32(out, 0);
  base::append_le64(out, meta.root);
  base::append_le64(out, 0);
  base::append_le64(out, kNoFreelist);
  base::append_le64(out, meta.end);
  base::append_le64(out, meta.txid);
  base::append_le64(out, fnv1a(std::string_view(out).substr(begin)));
  if (meta.checksum) {
    out.append(kSealMagic);
    base::append_le64(out, *meta.checksum);
    append_le32(out, base::crc32c(std::string_view(out).substr(begin)));
  }
  out.resize(page + meta.page_bytes, '\0');
}

// The first meta tells where the second is. If the first is broken, the second is looked for at every possible page size.
base::Result<Meta> read_meta(const io::File& file) {
  const base::Result<std::optional<Meta>> first = read_meta_at(file, 0);
  if (!first.ok()) return first.status();
  std::optional<Meta> best = *first;
  for (uint64_t offset = best ? best->page_bytes : kPageBytesMin; offset <= kPageBytesMax; offset *= 2) {
    const base::Result<std::optional<Meta>> second = read_meta_at(file, offset);
    if (!second.ok()) return second.status();
    if (*second && (!best || (*second)->txid > best->txid)) best = *second;
    if (best) break;
  }
  if (!best) return base::Status(base::Code::kDataLoss, "bolt: no database: both meta pages are invalid");
  const base::Result<uint64_t> size = file.size();
  if (!size.ok()) return size.status();
  if (best->end <= *size / best->page_bytes) return *best;
  return base::Status(base::Code::kDataLoss, "bolt: the database is cut off: the file has " + std::to_string(*size) +
                                                 " bytes, and " + std::to_string(best->end) + " pages of " +
                                                 std::to_string(best->page_bytes) + " are in use");
}

base::Status damaged_page(uint64_t id, uint64_t page_bytes, const std::string& what) {
  return {base::Code::kDataLoss,
          "bolt: damaged database: page " + std::to_string(id) + " at offset " + std::to_string(id * page_bytes) + ": " + what};
}

}  // namespace storage::bolt
