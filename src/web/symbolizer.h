// What stands at an address of this process, for people who read stacks. Libraries export their names; this program's own are
// in the table of its file, which `strip` takes out.
#pragma once

#include <elf.h>

#include <string>
#include <string_view>
#include <vector>

namespace web {

class FunctionNames {
 public:
  // Maps the program's file and sorts its names: some milliseconds.
  FunctionNames();
  ~FunctionNames();
  FunctionNames(const FunctionNames&) = delete;
  FunctionNames& operator=(const FunctionNames&) = delete;

  // As written in the source; "etcd+0x1f" where nothing has a name; empty for what is no address.
  std::string find(const void* address) const;

 private:
  // `count` of them at an offset of the file; null if they are not all in it.
  template <class Piece>
  const Piece* pieces(uint64_t offset, uint64_t count) const;
  void read_table();
  // Mangled, and empty if there is none.
  std::string_view own_name(uint64_t place) const;

  std::string_view file_;
  bool moves_ = false;                       // addresses in the table count from where the program was loaded
  std::vector<const Elf64_Sym*> functions_;  // by address
  std::string_view texts_;
};

}  // namespace web
