#include "base/debug/executable_offset.h"

#include <link.h>

#include <span>

namespace base {
namespace {

// dl_iterate_phdr(3) visits the executable first.
dl_phdr_info find_executable() {
  const auto take_first = [](dl_phdr_info* object, size_t /*size*/, void* out) {
    *static_cast<dl_phdr_info*>(out) = *object;
    return 1;
  };
  dl_phdr_info found{};
  (void)::dl_iterate_phdr(take_first, &found);
  return found;
}

}  // namespace

std::optional<uintptr_t> executable_offset(const void* address) {
  static const dl_phdr_info kExecutable = find_executable();
  const uintptr_t offset = reinterpret_cast<uintptr_t>(address) - kExecutable.dlpi_addr;
  for (const auto& segment : std::span(kExecutable.dlpi_phdr, kExecutable.dlpi_phnum)) {
    if (segment.p_type == PT_LOAD && offset - segment.p_vaddr < segment.p_memsz) return offset;
  }
  return std::nullopt;
}

}  // namespace base
