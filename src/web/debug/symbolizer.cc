#include "web/debug/symbolizer.h"

#include <cxxabi.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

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
  const int file = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
  if (file < 0) return;
  struct stat info = {};
  if (fstat(file, &info) == 0 && info.st_size > 0) {
    const auto size = static_cast<size_t>(info.st_size);
    void* const at = mmap(nullptr, size, PROT_READ, MAP_PRIVATE, file, 0);
    if (at != MAP_FAILED) file_ = {static_cast<const char*>(at), size};
  }
  close(file);
  read_symbol_table();
}

Symbolizer::~Symbolizer() {
  if (!file_.empty()) munmap(const_cast<char*>(file_.data()), file_.size());
}

template <class T>
const T* Symbolizer::array_at(uint64_t offset, uint64_t count) const {
  if (offset > file_.size() || offset % alignof(T) != 0 || count > (file_.size() - offset) / sizeof(T)) return nullptr;
  return reinterpret_cast<const T*>(file_.data() + offset);
}

void Symbolizer::read_symbol_table() {
  const auto* header = array_at<Elf64_Ehdr>(0, 1);
  if (header == nullptr || !file_.starts_with(ELFMAG) || header->e_ident[EI_CLASS] != ELFCLASS64) return;
  const auto* sections = array_at<Elf64_Shdr>(header->e_shoff, header->e_shnum);
  if (sections == nullptr) return;
  for (const Elf64_Shdr* table = sections; table != sections + header->e_shnum; ++table) {
    if (table->sh_type != SHT_SYMTAB || table->sh_link >= header->e_shnum) continue;
    const uint64_t count = table->sh_size / sizeof(Elf64_Sym);
    const auto* symbols = array_at<Elf64_Sym>(table->sh_offset, count);
    const Elf64_Shdr& string_section = sections[table->sh_link];
    const char* text = array_at<char>(string_section.sh_offset, string_section.sh_size);
    if (symbols == nullptr || text == nullptr) continue;
    string_table_ = {text, string_section.sh_size};
    for (const Elf64_Sym* symbol = symbols; symbol != symbols + count; ++symbol) {
      if (ELF64_ST_TYPE(symbol->st_info) == STT_FUNC && symbol->st_size > 0) functions_.push_back(symbol);
    }
  }
  std::sort(functions_.begin(), functions_.end(),
            [](const Elf64_Sym* a, const Elf64_Sym* b) { return a->st_value < b->st_value; });
}

std::string_view Symbolizer::find_in_executable(uint64_t symbol_address) const {
  const auto next = std::upper_bound(functions_.begin(), functions_.end(), symbol_address,
                                     [](uint64_t at, const Elf64_Sym* symbol) { return at < symbol->st_value; });
  if (next == functions_.begin()) return {};
  const Elf64_Sym& symbol = **(next - 1);
  if (symbol_address - symbol.st_value >= symbol.st_size || symbol.st_name >= string_table_.size()) return {};
  const std::string_view rest = string_table_.substr(symbol.st_name);
  return rest.substr(0, rest.find('\0'));
}

std::string Symbolizer::find(const void* address) const {
  if (const std::optional<uintptr_t> offset = base::executable_offset(address)) {
    const std::string_view name = find_in_executable(*offset);
    return name.empty() ? file_and_offset(program_invocation_name, *offset) : demangle(name);
  }
  Dl_info info;
  if (dladdr(address, &info) == 0) return {};
  if (info.dli_sname != nullptr) return demangle(info.dli_sname);
  const uint64_t offset = static_cast<const char*>(address) - static_cast<const char*>(info.dli_fbase);
  return file_and_offset(info.dli_fname == nullptr ? "?" : info.dli_fname, offset);
}

}  // namespace web
