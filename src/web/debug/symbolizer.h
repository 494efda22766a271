// Maps addresses of this process to function names, for stack traces. Libraries export their names; the program's own are in
// its symbol table, which `strip` removes.
#pragma once

#include <elf.h>

#include <string>
#include <string_view>
#include <vector>

#include "base/debug/symbol_table.h"

namespace web {

class Symbolizer {
 public:
  // Maps the executable and sorts its symbols, which takes a few milliseconds.
  Symbolizer();

  // The demangled name; "etcd+0x1f" if there is no symbol; empty for an invalid address.
  std::string find(const void* address) const;

 private:
  // The mangled name of the executable's function at this address; empty if there is none.
  std::string_view find_in_executable(uint64_t symbol_address) const;

  base::SymbolTable table_;
  std::vector<const Elf64_Sym*> functions_;  // by address
};

}  // namespace web
