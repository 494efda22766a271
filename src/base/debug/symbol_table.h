// The symbol table of the running executable, even if its file has been replaced. It is empty after `strip`, or without /proc.
// Nothing here takes a lock or allocates, so it also works in a signal handler.
#pragma once

#include <elf.h>

#include <cstdint>
#include <span>
#include <string_view>

namespace base {

class SymbolTable {
 public:
  SymbolTable();
  ~SymbolTable();
  SymbolTable(const SymbolTable&) = delete;
  SymbolTable& operator=(const SymbolTable&) = delete;

  std::span<const Elf64_Sym> symbols() const { return symbols_; }
  // The mangled name of `symbol` if it is a function that contains this executable_offset(); else empty.
  std::string_view function_name(const Elf64_Sym& symbol, uint64_t offset) const;

 private:
  // `count` objects at a file offset; empty if they extend past the end of the file.
  template <class T>
  std::span<const T> array_at(uint64_t offset, uint64_t count) const;
  void find_sections();

  std::string_view file_;
  std::span<const Elf64_Sym> symbols_;
  std::string_view strings_;
};

}  // namespace base
