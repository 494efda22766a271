// Abseil's symbolizer opens the executable by its path, so it finds no name once a package upgrade has replaced that file.
#include "base/debug/symbol_table.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

namespace base {

SymbolTable::SymbolTable() {
  const int file = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
  if (file < 0) return;
  struct stat info = {};
  if (fstat(file, &info) == 0 && info.st_size > 0) {
    const auto size = static_cast<size_t>(info.st_size);
    void* const at = mmap(nullptr, size, PROT_READ, MAP_PRIVATE, file, 0);
    if (at != MAP_FAILED) file_ = {static_cast<const char*>(at), size};
  }
  close(file);
  find_sections();
}

SymbolTable::~SymbolTable() {
  if (!file_.empty()) munmap(const_cast<char*>(file_.data()), file_.size());
}

template <class T>
std::span<const T> SymbolTable::array_at(uint64_t offset, uint64_t count) const {
  if (offset > file_.size() || offset % alignof(T) != 0 || count > (file_.size() - offset) / sizeof(T)) return {};
  return {reinterpret_cast<const T*>(file_.data() + offset), count};
}

void SymbolTable::find_sections() {
  const auto header = array_at<Elf64_Ehdr>(0, 1);
  if (header.empty() || !file_.starts_with(ELFMAG) || header[0].e_ident[EI_CLASS] != ELFCLASS64) return;
  const auto sections = array_at<Elf64_Shdr>(header[0].e_shoff, header[0].e_shnum);
  for (const Elf64_Shdr& table : sections) {
    if (table.sh_type != SHT_SYMTAB || table.sh_link >= sections.size()) continue;
    symbols_ = array_at<Elf64_Sym>(table.sh_offset, table.sh_size / sizeof(Elf64_Sym));
    const auto strings = array_at<char>(sections[table.sh_link].sh_offset, sections[table.sh_link].sh_size);
    strings_ = {strings.data(), strings.size()};
  }
}

std::string_view SymbolTable::function_name(const Elf64_Sym& symbol, uint64_t offset) const {
  if (ELF64_ST_TYPE(symbol.st_info) != STT_FUNC || offset - symbol.st_value >= symbol.st_size) return {};
  if (symbol.st_name >= strings_.size()) return {};
  const std::string_view rest = strings_.substr(symbol.st_name);
  return rest.substr(0, rest.find('\0'));
}

}  // namespace base
