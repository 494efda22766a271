// CRC-32C (Castagnoli): WAL, .snap files, HashKV. SSE 4.2 where the processor has it, tables of eight elsewhere. Own code:
// ISA-L is faster, but Debian has no archive of it for the static programs. About 0.15 ns (1 ns by table) a byte.
#pragma once

#include <cstdint>
#include <string_view>

namespace base {

// The checksum of `bytes`; crc32c("123456789") == 0xe3069283.
uint32_t crc32c(std::string_view bytes);
// Goes on from the checksum `crc` of what came before: crc32c_extend(crc32c(a), b) == crc32c(a + b).
uint32_t crc32c_extend(uint32_t crc, std::string_view bytes);
// The checksum of a + b from those of both: crc32c_join(crc32c(a), crc32c(b), b.size()). Half a microsecond.
uint32_t crc32c_join(uint32_t crc, uint32_t crc_behind, uint64_t bytes_behind);
// The table form, whatever the processor has; for tests.
uint32_t crc32c_extend_by_table(uint32_t crc, std::string_view bytes);

}  // namespace base
