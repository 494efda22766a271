#include "rpc/trace/trace_context.h"

#include <algorithm>
#include <vector>

#include "base/bytes.h"
#include "base/text/trimmed.h"
#include "base/verify.h"

namespace rpc {
namespace {

constexpr size_t kStateMembersMax = 32, kStateTextMax = 256;  // W3C limits
constexpr double kMillion = 1e6;

bool is_state_key(std::string_view key) {
  const auto allowed = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || std::string_view("_-*/@").find(c) != std::string_view::npos;
  };
  return !key.empty() && key.size() <= kStateTextMax && std::ranges::all_of(key, allowed) &&
         std::string_view("_-*/@").find(key[0]) == std::string_view::npos;
}

bool is_state_value(std::string_view value) {
  const auto allowed = [](char c) { return c >= ' ' && c <= '~' && c != ',' && c != '='; };
  return !value.empty() && value.size() <= kStateTextMax && std::ranges::all_of(value, allowed);
}

// Strips the spaces between list members. Returns empty if a member is malformed.
std::string parse_state(std::string_view text) {
  std::vector<std::string_view> keys;
  std::string out;
  while (!text.empty()) {
    const size_t comma = std::min(text.find(','), text.size());
    const std::string_view member = base::trimmed(text.substr(0, comma), " \t");
    text.remove_prefix(std::min(comma + 1, text.size()));
    if (member.empty()) continue;
    const size_t equals = member.find('=');
    const std::string_view key = member.substr(0, equals);
    if (equals == std::string_view::npos || !is_state_key(key) || !is_state_value(member.substr(equals + 1))) return {};
    if (keys.size() >= kStateMembersMax || std::ranges::find(keys, key) != keys.end()) return {};
    keys.push_back(key);
    if (!out.empty()) out += ',';
    out += member;
  }
  return out;
}

// REQUIRES: pairs of hexadecimal digits.
std::string trace_field_bytes(std::string_view digits) {
  std::string bytes;
  for (size_t i = 0; i < digits.size(); i += 2) bytes += static_cast<char>(*base::parse_hex(digits.substr(i, 2)));
  return bytes;
}

}  // namespace

std::optional<TraceContext> parse_trace_context(std::string_view parent, std::string_view state) {
  // Version, trace id, span id and flags. The last dash is optional; later versions may add fields after it.
  static constexpr std::string_view kShape = "vv-tttttttttttttttttttttttttttttttt-ssssssssssssssss-gg-";
  const auto fits = [](char c, char shape) {
    return shape == '-' ? c == '-' : (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');
  };
  const std::string_view head = parent.substr(0, kShape.size());
  if (head.size() < kShape.size() - 1 || !std::equal(head.begin(), head.end(), kShape.begin(), fits)) return std::nullopt;

  const auto field = [head](char letter) { return head.substr(0, kShape.rfind(letter) + 1).substr(kShape.find(letter)); };
  const auto is_zero = [&](char letter) { return field(letter).find_first_not_of('0') == std::string_view::npos; };
  if (field('v') == "ff" || is_zero('t') || is_zero('s')) return std::nullopt;
  const uint64_t flags = *base::parse_hex(field('g'));
  const auto known_flags = static_cast<uint8_t>(flags & (TraceContext::kSampled | TraceContext::kRandom));
  if (is_zero('v') && (flags != known_flags || parent.size() > head.size())) return std::nullopt;
  return TraceContext{trace_field_bytes(field('t')), trace_field_bytes(field('s')), known_flags, parse_state(state)};
}

// Uses the SDK's arithmetic, so that our members and Go members sample the same traces.
TraceSampler::TraceSampler(int64_t per_million)
    : threshold_(static_cast<uint64_t>(static_cast<double>(per_million) / kMillion * static_cast<double>(uint64_t{1} << 63))) {}

bool TraceSampler::samples(std::string_view trace_id) const {
  VERIFY(trace_id.size() == 16);
  uint64_t low = 0;
  for (const char byte : trace_id.substr(8)) low = low << 8 | static_cast<uint8_t>(byte);
  return low >> 1 < threshold_;
}

}  // namespace rpc
