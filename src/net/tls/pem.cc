#include "net/tls/pem.h"

#include <optional>
#include <utility>

#include "base/bytes.h"
#include "base/text/take.h"

namespace net {
namespace {

constexpr std::string_view kPemBegin = "-----BEGIN ", kPemEnd = "-----END ", kPemDashes = "-----", kPemBlanks = " \t\r";

// `lines` are those between BEGIN and END: headers, then padded base64 of the standard alphabet.
std::optional<PemBlock> decode_pem_block(const std::string& label, const std::vector<std::string_view>& lines) {
  bool encrypted = label == "ENCRYPTED PRIVATE KEY", in_headers = true;
  std::string base64;
  for (const std::string_view line : lines) {
    in_headers = in_headers && line.find(':') != line.npos;
    if (!in_headers) base64 += line;
    if (in_headers && line.find("ENCRYPTED") != line.npos) encrypted = true;
  }
  std::erase_if(base64, [](char c) { return kPemBlanks.find(c) != kPemBlanks.npos; });
  std::optional<std::string> bytes = base::base64_decode(base64);
  if (!bytes || base64.size() % 4 != 0 || base64.find_first_of("-_") != base64.npos) return std::nullopt;
  return PemBlock{label, std::move(*bytes), encrypted, !lines.empty() && lines[0].find(':') != std::string_view::npos};
}

}  // namespace

std::vector<PemBlock> pem_blocks(std::string_view text) {
  std::vector<PemBlock> blocks;
  std::optional<std::string> label;  // of the open block
  std::vector<std::string_view> lines;
  for (; !text.empty(); base::take_prefix(text, "\n")) {
    std::string_view line = base::take_until(text, "\n");
    const size_t begin = line.rfind(kPemBegin);
    const bool is_end = base::take_prefix(line, kPemEnd);
    line = line.substr(0, line.find_last_not_of(kPemBlanks) + 1);
    if (begin == line.npos && !is_end) {
      lines.push_back(line);
      continue;
    }
    // Every boundary ends the open block, so that a truncated block cannot hide the next one.
    if (is_end && label && line == *label + std::string(kPemDashes)) {
      if (std::optional<PemBlock> block = decode_pem_block(*label, lines)) blocks.push_back(std::move(*block));
    }
    label.reset();
    lines.clear();
    if (begin == 0 && base::take_prefix(line, kPemBegin) && line.ends_with(kPemDashes)) {
      label = line.substr(0, line.size() - kPemDashes.size());
    }
  }
  return blocks;
}

bool ends_inside_pem_block(std::string_view text) {
  const std::string lines = "\n" + std::string(text), boundary = "\n" + std::string(kPemBegin);
  const std::string_view last_line = std::string_view(lines).substr(lines.rfind('\n'));
  if (last_line.size() > 1 && boundary.starts_with(last_line)) return true;
  const size_t begin = lines.rfind(boundary);
  return begin != std::string::npos && pem_blocks(std::string_view(lines).substr(begin)).empty();
}

}  // namespace net
