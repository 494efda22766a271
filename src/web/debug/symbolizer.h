// Maps addresses of this process to function names, for stack traces. Libraries export their names; the program's own are in
// its symbol table, which `strip` removes.
#pragma once

#include <elf.h>

#include <string>
#include <string_view>
#include <vector>

namespace web {

class Symbolizer {
 public:
  // Maps the executable and sorts its symbols, which takes a few milliseconds.
  Symbolizer();
  ~Symbolizer();
  Symbolizer(const Symbolizer&) = delete;
  Symbolizer& operator=(const Symbolizer&) = delete;

  // The demangled name; "etcd+0x1f" if there is no symbol; empty for an invalid address.
  std::string find(const void* address) const;

 private:
  // `count` objects at a file offset; null if they extend past the end of the file.
  template <class T>
  const T* array_at(uint64_t offset, uint64_t count) const;
  void read_symbol_table();
  // The mangled name of the executable's function at this address; empty if there is none.
  std::string_view find_in_executable(uint64_t symbol_address) const;

  std::string_view file_;
  std::vector<const Elf64_Sym*> functions_;  // by address
  std::string_view string_table_;
};

}  // namespace web
