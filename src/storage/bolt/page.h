// Encodes and decodes the parts of a bbolt file that both its readers and its writers need: page headers and the meta pages
// (format.h), and our seal in a meta page.
//
//   behind the meta   8 bytes "etcdseal", u64 sum of the CRC-32C of each leaf and branch in use, u32 CRC-32C of meta and seal
//
// The sum follows a change at the cost of the changed pages. The seal shares a sector with its meta, so a power cut cannot
// separate them, and Go etcd writes none: the newest meta tells which program has written last.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "io/disk.h"

namespace storage::bolt {

inline constexpr std::string_view kSealMagic = "etcdseal";

struct PageHeader {
  uint64_t id;
  uint16_t flags, count;
  uint32_t overflow;
};

// REQUIRES: at least kPageHeaderBytes.
PageHeader parse_header(std::string_view page);
void append_page_header(std::string& out, uint64_t id, uint16_t flags, size_t count, uint64_t overflow);
void append_le32(std::string& out, uint32_t number);

struct Meta {
  uint64_t page = 0;  // 0 or 1
  uint64_t page_bytes = 0, root = 0;
  uint64_t end = 0;  // the first page that was never used
  uint64_t txid = 0;
  std::optional<uint64_t> checksum{};  // of the seal

  bool operator==(const Meta&) const = default;
};

// nullopt: no valid meta page begins here. Meta::page is left at 0.
std::optional<Meta> parse_meta(std::string_view page);
// Appends a whole page.
void append_meta(std::string& out, const Meta& meta);
// The newer valid meta. kDataLoss: there is none, or the file ends before its pages.
base::Result<Meta> read_meta(const io::File& file);

base::Status damaged_page(uint64_t id, uint64_t page_bytes, const std::string& what);

}  // namespace storage::bolt
