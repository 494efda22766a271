#include "modes/ctl/print/changes.h"

#include <google/protobuf/text_format.h>
#include <google/protobuf/unknown_field_set.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <iostream>

#include "base/bytes.h"
#include "base/json/document.h"
#include "base/json/writer.h"
#include "base/text/trimmed.h"
#include "base/text/utf8.h"
#include "cli/text.h"
#include "client/stamp_text.h"
#include "modes/ctl/print/readable.h"

namespace ctl {
namespace {

constexpr size_t kIndentLevelsMax = 20;  // deeper levels are not indented further
constexpr size_t kHexLineBytes = 32;
constexpr size_t kCompareCellsMax = 4 << 20;  // product of the line counts; larger texts are shown as replaced entirely
constexpr size_t kContextLines = 2;

// Pretty-prints JSON with one member per line, keeping the spelling of numbers and strings. REQUIRES: valid JSON.
std::string indented(std::string_view json) {
  constexpr std::string_view kSpace = " \t\r\n";
  std::string out;
  size_t level = 0;
  const auto new_line = [&] { out.append("\n").append(2 * std::min(level, kIndentLevelsMax), ' '); };
  for (size_t i = 0; i < json.size(); ++i) {
    const char c = json[i];
    if (kSpace.find(c) != std::string_view::npos) continue;
    if (c == '"') {
      size_t end = i + 1;
      while (json[end] != '"') end += json[end] == '\\' ? 2 : 1;
      out += json.substr(i, end + 1 - i);
      i = end;
    } else if (c == '{' || c == '[') {
      out += c;
      const size_t next = json.find_first_not_of(kSpace, i + 1);
      if (json[next] == '}' || json[next] == ']') {
        out += json[next];
        i = next;
      } else {
        ++level;
        new_line();
      }
    } else if (c == '}' || c == ']') {
      --level;
      new_line();
      out += c;
    } else {
      out += c;
      if (c == ',') new_line();
      if (c == ':') out += ' ';
    }
  }
  return out;
}

// Lists the field numbers and values of a Kubernetes protobuf object. Empty for any other value.
std::string kubernetes_fields(std::string_view value) {
  constexpr std::string_view kMark("k8s\0", 4);
  google::protobuf::UnknownFieldSet fields;
  std::string text;
  if (!value.starts_with(kMark) || !fields.ParseFromString(std::string(value.substr(kMark.size())))) return text;
  if (!google::protobuf::TextFormat::PrintUnknownFieldsToString(fields, &text)) text.clear();
  if (text.ends_with('\n')) text.pop_back();
  return text;
}

bool is_json(std::string_view value) {
  const std::string_view text = base::trimmed(value);
  return !text.empty() && (text[0] == '{' || text[0] == '[') && base::is_json(text);
}

// One line of a diff: ' ' if both sides have it, '-' if only `before` has it, '+' if only `after` has it.
struct DiffLine {
  char kind;
  const std::string* line;
};

// Computes the longest common subsequence by dynamic programming, after trimming the common prefix and suffix.
std::vector<DiffLine> diff_lines(const std::vector<std::string>& before, const std::vector<std::string>& after) {
  size_t head = 0, tail = 0;
  const size_t least = std::min(before.size(), after.size());
  while (head < least && before[head] == after[head]) ++head;
  while (tail < least - head && before[before.size() - 1 - tail] == after[after.size() - 1 - tail]) ++tail;
  const size_t rows = before.size() - head - tail, columns = after.size() - head - tail;
  std::vector<DiffLine> out;
  for (size_t i = 0; i < head; ++i) out.push_back({' ', &before[i]});
  size_t row = 0, column = 0;
  if (rows > 0 && columns > 0 && rows <= kCompareCellsMax / columns) {
    // common[i * width + j] is the length of the longest common subsequence of the suffixes from i and j.
    const size_t width = columns + 1;
    std::vector<uint32_t> common((rows + 1) * width, 0);
    for (size_t i = rows; i-- > 0;) {
      for (size_t j = columns; j-- > 0;) {
        common[i * width + j] = before[head + i] == after[head + j]
                                    ? common[(i + 1) * width + j + 1] + 1
                                    : std::max(common[(i + 1) * width + j], common[i * width + j + 1]);
      }
    }
    while (row < rows && column < columns) {
      if (before[head + row] == after[head + column]) {
        out.push_back({' ', &before[head + row]});
        ++row;
        ++column;
      } else if (common[(row + 1) * width + column] >= common[row * width + column + 1]) {
        out.push_back({'-', &before[head + row++]});
      } else {
        out.push_back({'+', &after[head + column++]});
      }
    }
  }
  while (row < rows) out.push_back({'-', &before[head + row++]});
  while (column < columns) out.push_back({'+', &after[head + column++]});
  for (size_t i = before.size() - tail; i < before.size(); ++i) out.push_back({' ', &before[i]});
  return out;
}

}  // namespace

std::vector<std::string> readable_lines(std::string_view value) {
  std::vector<std::string> lines;
  const std::string fields = kubernetes_fields(value);
  if (!fields.empty()) value = fields;
  if (!base::valid_utf8(value) || value.find('\0') != std::string_view::npos) {
    for (size_t at = 0; at < value.size(); at += kHexLineBytes)
      lines.push_back(base::hex_bytes(value.substr(at, kHexLineBytes)));
    return lines;
  }
  const std::string pretty = is_json(value) ? indented(value) : std::string(value);
  for (size_t at = 0;;) {
    const size_t end = pretty.find('\n', at);
    lines.push_back(escape_line(std::string_view(pretty).substr(at, end - at)));
    if (end == std::string::npos) return lines;
    at = end + 1;
  }
}

std::vector<std::string> changed_lines(const std::vector<std::string>& before, const std::vector<std::string>& after) {
  if (before == after) return {};
  const std::vector<DiffLine> all = diff_lines(before, after);
  std::vector<bool> shown(all.size(), false);
  for (size_t i = 0; i < all.size(); ++i) {
    if (all[i].kind == ' ') continue;
    const size_t first = i < kContextLines ? 0 : i - kContextLines;
    for (size_t near = first; near < std::min(all.size(), i + kContextLines + 1); ++near) shown[near] = true;
  }
  std::vector<std::string> lines;
  for (size_t i = 0; i < all.size(); ++i) {
    if (shown[i])
      lines.push_back(std::string(1, all[i].kind) + " " + *all[i].line);
    else if (i == 0 || shown[i - 1])
      lines.emplace_back("...");
  }
  return lines;
}

bool wants_colours(const Terminal& terminal) {
  const char* no_color = std::getenv("NO_COLOR");
  return &terminal.out == &std::cout && ::isatty(STDOUT_FILENO) == 1 && (no_color == nullptr || *no_color == '\0');
}

std::string change_text(std::string_view title, const std::string* before, const std::string* after, bool colours) {
  std::vector<std::string> old_lines, new_lines;
  if (before != nullptr) old_lines = readable_lines(*before);
  if (after != nullptr) new_lines = readable_lines(*after);
  return change_text_of_lines(title, before == nullptr ? nullptr : &old_lines, after == nullptr ? nullptr : &new_lines,
                              colours);
}

std::string change_text_of_lines(std::string_view title, const std::vector<std::string>* before,
                                 const std::vector<std::string>* after, bool colours) {
  const char kind = after == nullptr ? '-' : before == nullptr ? '+' : '~';
  const std::vector<std::string> none;
  std::vector<std::string> lines = changed_lines(before == nullptr ? none : *before, after == nullptr ? none : *after);
  lines.insert(lines.begin(), std::string(1, kind) + " " + std::string(title));
  std::string out;
  for (size_t i = 0; i < lines.size(); ++i) {
    const char* colour = !colours             ? ""
                         : lines[i][0] == '+' ? "\x1b[32m"
                         : lines[i][0] == '-' ? "\x1b[31m"
                         : i == 0             ? "\x1b[33m"
                                              : "";
    out.append(i == 0 ? "" : "    ").append(colour).append(lines[i]).append(*colour == '\0' ? "\n" : "\x1b[0m\n");
  }
  return out;
}

std::string change_json(std::string_view key, const std::string* before, const std::string* after,
                        const stamppb::Stamp& stamp) {
  base::JsonWriter json(base::kTerminalJson);
  json.begin_object().bytes_field("key", key);
  if (before != nullptr) json.bytes_field("before", *before);
  if (after != nullptr) json.bytes_field("after", *after);
  if (stamp.revision() != 0) client::write_stamp(stamp, json.field("revision", stamp.revision()));
  return json.end_object().take() + "\n";
}

}  // namespace ctl
