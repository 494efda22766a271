#include "storage/bolt/seal.h"

#include <algorithm>
#include <array>
#include <memory>
#include <optional>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "storage/bolt/writer.h"

namespace storage::bolt {
namespace {

constexpr std::string_view kSealMagic = "etcdseal";
constexpr size_t kSealSizeAt = 8, kSealCrcAt = 16, kSealBytes = 20;
constexpr uint64_t kSealOffset = 2 * kWritePageBytes - kSealBytes;
constexpr size_t kSealReadBytes = 256u << 10;

using SealBytes = std::array<char, kSealBytes>;

base::Result<std::optional<SealBytes>> read_seal(const io::File& file) {
  SealBytes seal{};
  const base::Result<size_t> read = file.read_at(kSealOffset, seal.data(), seal.size());
  if (!read.ok()) return read.status();
  const bool is_present = *read == kSealBytes && std::string_view(seal.data(), kSealMagic.size()) == kSealMagic;
  return is_present ? std::optional(seal) : std::nullopt;
}

}  // namespace

void Seal::add(std::string_view bytes) {
  size_ += bytes.size();
  crc_ = base::crc32c_extend(crc_, bytes);
}

base::Status Seal::write(io::File& file) const {
  SealBytes seal{};
  std::ranges::copy(kSealMagic, seal.begin());
  base::store_le64(&seal[kSealSizeAt], size_);
  base::store_le32(&seal[kSealCrcAt], crc_);
  return file.write_at(kSealOffset, {seal.data(), seal.size()});
}

base::Result<bool> is_sealed(io::Disk& disk, const std::string& path) {
  const base::Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
  const base::Result<std::optional<SealBytes>> seal = file.ok() ? read_seal(**file) : file.status();
  return seal.ok() ? base::Result<bool>(seal->has_value()) : seal.status();
}

base::Status check_seal(io::Disk& disk, const std::string& path) {
  const base::Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
  const base::Result<std::optional<SealBytes>> seal = file.ok() ? read_seal(**file) : file.status();
  if (!seal.ok() || !seal->has_value()) return seal.status();
  const uint64_t size = base::load_le64(&(**seal)[kSealSizeAt]);
  std::string buffer(kSealReadBytes, '\0');
  uint32_t crc = 0;
  for (uint64_t at = 0; at < size;) {
    const base::Result<size_t> read = (*file)->read_at(at, buffer.data(), std::min<uint64_t>(buffer.size(), size - at));
    if (!read.ok()) return read.status();
    if (*read == 0) break;
    if (at == 0) std::fill_n(&buffer[kSealOffset], kSealBytes, '\0');
    crc = base::crc32c_extend(crc, {buffer.data(), *read});
    at += *read;
  }
  if (size > kSealOffset && crc == base::load_le32(&(**seal)[kSealCrcAt])) return {};
  return {base::Code::kDataLoss, path +
                                     " does not match its checksum: it was damaged after a member had exported it, "
                                     "or Go etcd was killed in its first write to it and must start once more"};
}

}  // namespace storage::bolt
