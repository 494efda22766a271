// Maps an address of this process to the address that the executable's symbol table and addr2line use. Unlike dladdr(), it
// also works in a static program.
#pragma once

#include <cstdint>
#include <optional>

namespace base {

// Nullopt if the address lies outside the executable. After the first call, it is safe in a signal handler.
std::optional<uintptr_t> executable_offset(const void* address);

}  // namespace base
