#include "web/debug/symbolizer.h"

#include <cxxabi.h>
#include <dlfcn.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>

#include "base/bytes.h"
#include "base/debug/executable_offset.h"

namespace web {
namespace {

std::string file_and_offset(const char* file, uint64_t offset) { return std::string(file) + "+0x" + base::hex(offset); }

std::string demangle(std::string_view mangled) {
  const std::string text(mangled);
  int status = 0;
  char* demangled = abi::__cxa_demangle(text.c_str(), nullptr, nullptr, &status);
  std::string out = status == 0 && demangled != nullptr ? demangled : text;
  std::free(demangled);
  return out;
}

}  // namespace

Symbolizer::Symbolizer() {
  for (const Elf64_Sym& symbol : table_.symbols()) {
    if (ELF64_ST_TYPE(symbol.st_info) == STT_FUNC && symbol.st_size > 0) functions_.push_back(&symbol);
  }
  std::sort(functions_.begin(), functions_.end(),
            [](const Elf64_Sym* a, const Elf64_Sym* b) { return a->st_value < b->st_value; });
}

std::string_view Symbolizer::find_in_executable(uint64_t symbol_address) const {
  const auto next = std::upper_bound(functions_.begin(), functions_.end(), symbol_address,
                                     [](uint64_t at, const Elf64_Sym* symbol) { return at < symbol->st_value; });
  if (next == functions_.begin()) return {};
  return table_.function_name(**(next - 1), symbol_address);
}

std::string Symbolizer::find(const void* address) const {
  const std::optional<uintptr_t> own_offset = base::executable_offset(address);
  const std::string_view name = own_offset ? find_in_executable(*own_offset) : std::string_view();
  if (!name.empty()) return demangle(name);
  // Libraries and stripped executables still name the functions that they export.
  Dl_info info;
  const bool is_loaded = dladdr(address, &info) != 0;
  if (is_loaded && info.dli_sname != nullptr) return demangle(info.dli_sname);
  if (own_offset) return file_and_offset(program_invocation_name, *own_offset);
  if (!is_loaded) return {};
  const uint64_t offset = static_cast<const char*>(address) - static_cast<const char*>(info.dli_fbase);
  return file_and_offset(info.dli_fname == nullptr ? "?" : info.dli_fname, offset);
}

}  // namespace web
