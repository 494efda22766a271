#include "web/page_files.h"

#include <algorithm>

namespace web {
namespace {

// The Makefile embeds only files with these endings.
constexpr std::string_view page_file_type(std::string_view name) {
  if (name.ends_with(".html")) return "text/html; charset=utf-8";
  if (name.ends_with(".css")) return "text/css; charset=utf-8";
  if (name.ends_with(".js")) return "text/javascript; charset=utf-8";
  return name.ends_with(".svg") ? "image/svg+xml" : "application/json";
}

// The size comes from the type: counting the bytes of all files exceeds clang's limit on constant evaluation.
template <size_t kSize>
constexpr PageFile page_file(std::string_view name, const char (&text)[kSize]) {
  return {name, page_file_type(name), {text, kSize - 1}};
}

constexpr PageFile kPageFiles[] = {
#include "page_files.inc"
};

}  // namespace

const PageFile* find_page_file(std::string_view name) {
  const auto found = std::ranges::find(kPageFiles, name, &PageFile::name);
  return found == std::end(kPageFiles) ? nullptr : found;
}

}  // namespace web
