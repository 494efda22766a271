#include "base/brief_log.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_replace.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <nlohmann/json.hpp>
#include <utility>

#include "base/log_time.h"
#include "base/text/quote.h"

namespace base::log {
namespace {

constexpr std::string_view kNoticeLogger = "notice";
constexpr size_t kDetailsBytesMax = 200;

constexpr std::string_view kCauseKeys[] = {"error", "reason", "cause"};
constexpr std::string_view kRemedyKeys[] = {"remedy", "advice"};
constexpr std::string_view kConstantKeys[] = {"local-member-id", "round-tripper-name"};

std::atomic<BriefFormat*> g_brief_format{nullptr};

std::string escape_controls(std::string_view text) {
  const std::string quoted = flags::quote(text);
  return absl::StrReplaceAll(quoted.substr(1, quoted.size() - 2), {{R"(\")", R"(")"}, {R"(\\)", R"(\)"}});
}

// Strings lose their quotes, and lists their brackets.
std::string plain_value(const Field& field) {
  const auto value = nlohmann::json::parse(field.value_json(), nullptr, /*allow_exceptions=*/false);
  if (!value.is_string() && !value.is_array()) return std::string(field.value_json());
  std::string text;
  for (const nlohmann::json& item : value) {  // A string is its own only item.
    text += (text.empty() ? "" : ",") + (item.is_string() ? item.get<std::string>() : item.dump());
  }
  return text;
}

const Field* find_mark(std::span<const Field> fields, Mark mark) {
  const auto found = std::ranges::find(fields, mark, &Field::mark);
  return found == fields.end() ? nullptr : &*found;
}

// "warning: message: cause; remedy (key=value, key=value)". Only the part in parentheses is ever cut.
std::string line_text(const Line& line, std::span<const Field> fields, bool may_shorten) {
  const bool is_error = line.level > Level::kWarn || find_mark(fields, Mark::kAsError) != nullptr;
  std::string text = is_error ? "error: " : line.level == Level::kWarn ? "warning: " : "";
  if (const Field* const own = find_mark(fields, Mark::kText); own != nullptr && may_shorten) {
    return escape_controls(text.append(own->mark_text()));
  }
  text += line.msg;
  std::string details;
  for (const Field& field : fields) {
    if (field.mark() != Mark::kNone) continue;
    const std::string value = plain_value(field);
    if (value.empty() || std::ranges::count(kConstantKeys, field.key()) > 0) continue;
    if (std::ranges::count(kCauseKeys, field.key()) > 0) {
      text += ": " + value;
    } else if (std::ranges::count(kRemedyKeys, field.key()) > 0) {
      text += "; " + value;
    } else {
      details.append(details.empty() ? "" : ", ").append(field.key()).append("=").append(value);
    }
  }
  if (may_shorten && !is_error && details.size() > kDetailsBytesMax) details = details.substr(0, kDetailsBytesMax) + "...";
  return escape_controls(details.empty() ? text : text + " (" + details + ")");
}

}  // namespace

std::string BriefFormat::format(const Line& line, std::span<const Field> fields) {
  const bool hides_nothing = line.level > Level::kError || enabled(Level::kDebug);
  if (!hides_nothing && find_mark(fields, Mark::kHidden) != nullptr) return {};
  bool must_show = find_mark(fields, Mark::kShown) != nullptr;
  for (const Field& field : fields) {
    if (field.mark() == Mark::kBegins) must_show |= begin_state(field.mark_text());
    if (field.mark() == Mark::kEnds) must_show |= end_state(field.mark_text());
  }
  std::string text;
  if (line.logger == kNoticeLogger) {
    text = line.msg;
  } else if (hides_nothing) {
    text = line_text(line, fields, /*may_shorten=*/false);
  } else if (line.level >= Level::kWarn || must_show) {
    // A line that must be shown is counted too, so that its repetitions are hidden.
    const std::string whole = line_text(line, fields, /*may_shorten=*/true);
    text = limit_repetitions(line, whole);
    if (must_show) text = whole;
  }
  if (text.empty()) return text;
  const std::string time = timestamp(line.unix_ns);
  return time.substr(time.find('T') + 1, std::string_view("15:04:05").size()) + " " + text;
}

// Returns whether the state is new.
bool BriefFormat::begin_state(std::string_view state) {
  const std::lock_guard lock(mutex_);
  return bad_states_.size() < kStatesMax && bad_states_.emplace(state).second;
}

bool BriefFormat::end_state(std::string_view state) {
  const std::lock_guard lock(mutex_);
  return bad_states_.erase(std::string(state)) > 0;
}

std::string BriefFormat::limit_repetitions(const Line& line, std::string text) {
  std::string message(line.msg);
  std::erase_if(message, absl::ascii_isdigit);  // Raft's messages contain terms and indexes.
  const std::lock_guard lock(mutex_);
  if (std::chrono::abs(std::chrono::nanoseconds(line.unix_ns - minute_began_ns_)) >= std::chrono::minutes(1)) {
    minute_began_ns_ = line.unix_ns;
    shown_.clear();
  }
  std::set<std::string>& similar = shown_[std::move(message)];
  if (similar.size() == kSimilarLinesMax || !similar.insert(text).second) return {};
  if (similar.size() == kSimilarLinesMax) text += " [similar lines are hidden for up to a minute]";
  return text;
}

void use_brief_format() {
  static auto* const kInstance = new BriefFormat;  // Never destroyed: threads may log while the process exits.
  g_brief_format = kInstance;
}

BriefFormat* brief_format() { return g_brief_format; }

void notice(std::string_view text, const std::vector<std::string>& details) {
  if (brief_format() == nullptr) return;
  std::string lines = escape_controls(text);
  for (const std::string& detail : details) lines += "\n  " + escape_controls(detail);
  write_named(kNoticeLogger, Level::kInfo, lines);
}

void notice_end(std::string_view state, std::string_view text) {
  if (brief_format() != nullptr && brief_format()->end_state(state)) notice(text);
}

}  // namespace base::log
