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

constexpr PageFile page_file(std::string_view name, std::string_view text) { return {name, page_file_type(name), text}; }

constexpr PageFile kPageFiles[] = {
#include "page_files.inc"
};

}  // namespace

const PageFile* find_page_file(std::string_view name) {
  const auto found = std::ranges::find(kPageFiles, name, &PageFile::name);
  return found == std::end(kPageFiles) ? nullptr : found;
}

}  // namespace web
