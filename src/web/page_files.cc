#include "web/page_files.h"

#include <algorithm>

namespace web {
namespace {

constexpr std::string_view kScript = "text/javascript; charset=utf-8";

constexpr PageFile kPageFiles[] = {
    {
        "index.html",
        "text/html; charset=utf-8",
#include "page/index.html.inc"
    },
    {
        "console.css",
        "text/css; charset=utf-8",
#include "page/console.css.inc"
    },
    {
        "icon.svg",
        "image/svg+xml",
#include "page/icon.svg.inc"
    },
    {
        "main.js",
        kScript,
#include "page/main.js.inc"
    },
    {
        "base.js",
        kScript,
#include "page/base.js.inc"
    },
    {
        "overview.js",
        kScript,
#include "page/overview.js.inc"
    },
    {
        "folder.js",
        kScript,
#include "page/folder.js.inc"
    },
    {
        "keys.js",
        kScript,
#include "page/keys.js.inc"
    },
    {
        "key.js",
        kScript,
#include "page/key.js.inc"
    },
    {
        "values.js",
        kScript,
#include "page/values.js.inc"
    },
    {
        "diff.js",
        kScript,
#include "page/diff.js.inc"
    },
    {
        "cluster.js",
        kScript,
#include "page/cluster.js.inc"
    },
    {
        "history.js",
        kScript,
#include "page/history.js.inc"
    },
    {
        "chart.js",
        kScript,
#include "page/chart.js.inc"
    },
    {
        "leases.js",
        kScript,
#include "page/leases.js.inc"
    },
    {
        "access.js",
        kScript,
#include "page/access.js.inc"
    },
    {
        "openapi.json",
        "application/json",
#include "page/openapi.json.inc"
    },
};

}  // namespace

const PageFile* find_page_file(std::string_view name) {
  const auto found = std::ranges::find(kPageFiles, name, &PageFile::name);
  return found == std::end(kPageFiles) ? nullptr : found;
}

}  // namespace web
