#include "storage/bolt/seal.h"

#include <algorithm>
#include <array>
#include <memory>
#include <optional>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "storage/bolt/tree.h"

namespace storage::bolt {
namespace {

constexpr size_t kFileSealSizeAt = 8, kFileSealCrcAt = 16, kFileSealBytes = 20;
constexpr uint64_t kFileSealOffset = 2 * kWritePageBytes - kFileSealBytes;
constexpr size_t kFileSealReadBytes = 256u << 10;

using FileSeal = std::array<char, kFileSealBytes>;

base::Result<std::optional<FileSeal>> read_file_seal(const io::File& file) {
  FileSeal seal{};
  const base::Result<size_t> read = file.read_at(kFileSealOffset, seal.data(), seal.size());
  if (!read.ok()) return read.status();
  const bool is_present = *read == kFileSealBytes && std::string_view(seal.data(), kSealMagic.size()) == kSealMagic;
  return is_present ? std::optional(seal) : std::nullopt;
}

base::Status check_file_seal(const io::File& file, const std::string& path) {
  const base::Result<std::optional<FileSeal>> seal = read_file_seal(file);
  if (!seal.ok() || !seal->has_value()) return seal.status();
  const uint64_t size = base::load_le64(&(**seal)[kFileSealSizeAt]);
  std::string buffer(kFileSealReadBytes, '\0');
  uint32_t crc = 0;
  for (uint64_t at = 0; at < size;) {
    const base::Result<size_t> read = file.read_at(at, buffer.data(), std::min<uint64_t>(buffer.size(), size - at));
    if (!read.ok()) return read.status();
    if (*read == 0) break;
    if (at == 0) std::fill_n(&buffer[kFileSealOffset], kFileSealBytes, '\0');
    crc = base::crc32c_extend(crc, {buffer.data(), *read});
    at += *read;
  }
  return size > kFileSealOffset && crc == base::load_le32(&(**seal)[kFileSealCrcAt]) ? base::Status() : seal_mismatch(path);
}

// The newest meta with the sum of its pages.
base::Result<Meta> sum_pages(io::Disk& disk, const std::string& path) {
  const base::Result<std::unique_ptr<Reader>> reader = open_verifying(disk, path);
  if (!reader.ok()) return reader.status();
  while ((*reader)->next()) continue;
  if (!(*reader)->status().ok()) return (*reader)->status();
  Meta meta = (*reader)->meta();
  meta.checksum = (*reader)->checksum();
  return meta;
}

// False also for a file without a valid meta, which its reader reports.
base::Result<bool> has_sealed_meta(const io::File& file) {
  const base::Result<Meta> meta = read_meta(file);
  if (!meta.ok() && meta.status().code() != base::Code::kDataLoss) return meta.status();
  return meta.ok() && meta->checksum.has_value();
}

}  // namespace

base::Result<bool> is_sealed(io::Disk& disk, const std::string& path) {
  const base::Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
  const base::Result<bool> in_meta = file.ok() ? has_sealed_meta(**file) : file.status();
  if (!in_meta.ok() || *in_meta) return in_meta;
  const base::Result<std::optional<FileSeal>> seal = read_file_seal(**file);
  return seal.ok() ? base::Result<bool>(seal->has_value()) : seal.status();
}

base::Result<std::unique_ptr<Reader>> open_verifying(io::Disk& disk, const std::string& path) {
  base::Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
  return file.ok() ? open_verifying(std::move(*file), path) : file.status();
}

base::Result<std::unique_ptr<Reader>> open_verifying(std::unique_ptr<io::File> file, const std::string& path) {
  const base::Result<bool> in_meta = has_sealed_meta(*file);
  const base::Status sound = in_meta.ok() && !*in_meta ? check_file_seal(*file, path) : in_meta.status();
  return sound.ok() ? Reader::open(std::move(file), Reader::Checksum::kSum, path) : sound;
}

base::Status check_seal(io::Disk& disk, const std::string& path) {
  const base::Result<bool> sealed = is_sealed(disk, path);
  return sealed.ok() && *sealed ? sum_pages(disk, path).status() : sealed.status();
}

base::Result<Meta> meta_with_checksum(io::Disk& disk, const std::string& path) {
  const base::Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
  const base::Result<Meta> meta = file.ok() ? read_meta(**file) : file.status();
  return !meta.ok() || meta->checksum ? meta : sum_pages(disk, path);
}

}  // namespace storage::bolt
