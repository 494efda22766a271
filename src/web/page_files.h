// The files of src/web/page, which the Makefile embeds in the program.
#pragma once

#include <string_view>

namespace web {

struct PageFile {
  std::string_view name, type, text;
};
// Null: there is no such file.
const PageFile* find_page_file(std::string_view name);

}  // namespace web
