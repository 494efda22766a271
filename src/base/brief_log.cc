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

// etcd fixes the levels of its messages. These prefixes mark the ones whose level misleads a reader.
constexpr std::string_view kNotableInfos[] = {
    "waiting ", "db file is flocked", "taking over the database", "received signal", "ready to proxy", "activated",
};
constexpr std::string_view kRoutineWarnings[] = {
    // The default settings cause these.
    "Running http and grpc server on single port",
    "it isn't recommended to use default name",
    "'data-dir' was empty",
    // These accompany the line about a lost peer or leader.
    "peer became inactive",  // If the cause lasts, the prober reports it.
    "lost TCP streaming connection",
    "closed TCP streaming connection",
    "waiting for ReadIndex response",
    "failed to get version",
    // Members that start together connect before they have applied the member list.
    "failed to find remote peer",
    // This repeats "failed to verify flags".
    "advertise client URLs are not set",
};
constexpr std::string_view kFatalWarnings[] = {"failed to verify flags", "server error",
                                               "failed to bootstrap; discovery token was already used"};
// How the prober sees the end of a peer that has its own line. It names the address in its next report.
constexpr std::string_view kClosedConnection[] = {"EOF", "connection reset by peer", "broken pipe"};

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

std::string plain_value_of(std::span<const Field> fields, std::string_view key) {
  const auto found = std::ranges::find(fields, key, &Field::key);
  return found == fields.end() ? "" : plain_value(*found);
}

bool is_notable(const Line& line, std::span<const Field> fields) {
  if (line.msg == "creating peer listener failed") return line.level == Level::kWarn;  // The fatal line repeats the error.
  if (line.msg == "prober detected unhealthy status") {
    const std::string cause = plain_value_of(fields, "error");
    return std::ranges::none_of(kClosedConnection, [&cause](std::string_view end) { return cause.ends_with(end); });
  }
  const auto matches = [&line](std::string_view prefix) { return line.msg.starts_with(prefix); };
  return line.level < Level::kWarn ? std::ranges::any_of(kNotableInfos, matches)
                                   : std::ranges::none_of(kRoutineWarnings, matches);
}

// "warning: message: cause; remedy (key=value, key=value)". Only the part in parentheses is ever cut.
std::string brief_text(const Line& line, std::span<const Field> fields, bool may_cut) {
  if (may_cut && line.msg == "request stats") {
    return escape_controls("warning: slow request: " + plain_value_of(fields, "response type") + " from " +
                           plain_value_of(fields, "remote") + " took " + plain_value_of(fields, "time spent"));
  }
  const bool is_error = line.level > Level::kWarn || std::ranges::count(kFatalWarnings, line.msg) > 0;
  std::string text = is_error ? "error: " : line.level == Level::kWarn ? "warning: " : "";
  text += line.msg;
  std::string details;
  for (const Field& field : fields) {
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
  if (may_cut && line.msg == "failed to apply request") details.clear();  // They are raw protobuf.
  if (may_cut && details.size() > kDetailsBytesMax) details = details.substr(0, kDetailsBytesMax) + "...";
  return escape_controls(details.empty() ? text : text + " (" + details + ")");
}

}  // namespace

std::string BriefFormat::format(const Line& line, std::span<const Field> fields) {
  std::string text;
  if (line.logger == kNoticeLogger) {
    text = line.msg;
  } else if (line.level > Level::kError || enabled(Level::kDebug)) {
    text = brief_text(line, fields, /*may_cut=*/false);
  } else if (is_notable(line, fields)) {
    text = limit_repetitions(line, brief_text(line, fields, /*may_cut=*/line.level < Level::kError));
  }
  if (text.empty()) return text;
  const std::string time = timestamp(line.unix_ns);
  return time.substr(time.find('T') + 1, std::string_view("15:04:05").size()) + " " + text;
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

}  // namespace base::log
