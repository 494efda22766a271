#include "rpc/trace/trace_context.h"

#include <algorithm>
#include <vector>

#include "base/text/trimmed.h"
#include "base/verify.h"

namespace rpc {
namespace {

constexpr size_t kStateMembersMax = 32, kStateTextMax = 256;  // W3C limits
constexpr double kMillion = 1e6;

int hex_digit(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;  // Upper case is not allowed.
}

// Removes the field before the next '-' from `text` and decodes it. Returns false unless it is `size` bytes of hex.
bool take_hex_field(std::string_view& text, size_t size, std::string* out) {
  const size_t dash = text.find('-');
  const std::string_view part = text.substr(0, dash);
  text.remove_prefix(dash == std::string_view::npos ? text.size() : dash + 1);
  if (part.size() != 2 * size) return false;
  out->clear();
  for (size_t i = 0; i < part.size(); i += 2) {
    const int high = hex_digit(part[i]), low = hex_digit(part[i + 1]);
    if (high < 0 || low < 0) return false;
    *out += static_cast<char>(high << 4 | low);
  }
  return true;
}

bool all_zero(std::string_view id) { return id.find_first_not_of('\0') == std::string_view::npos; }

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

}  // namespace

std::optional<TraceContext> parse_trace_context(std::string_view parent, std::string_view state) {
  constexpr uint8_t kVersionInvalid = 0xff, kKnownFlags = TraceContext::kSampled | TraceContext::kRandom;
  TraceContext out;
  std::string version, flags;
  if (!take_hex_field(parent, 1, &version) || static_cast<uint8_t>(version[0]) == kVersionInvalid) return std::nullopt;
  if (!take_hex_field(parent, 16, &out.trace_id) || !take_hex_field(parent, 8, &out.span_id) ||
      !take_hex_field(parent, 1, &flags))
    return std::nullopt;
  // Later versions may have more fields and flags.
  if (version[0] == 0 && (!parent.empty() || static_cast<uint8_t>(flags[0]) > kKnownFlags)) return std::nullopt;
  if (all_zero(out.trace_id) || all_zero(out.span_id)) return std::nullopt;
  out.flags = static_cast<uint8_t>(flags[0]) & kKnownFlags;
  out.state = parse_state(state);
  return out;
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
