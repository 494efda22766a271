#include "base/log.h"

#include <absl/strings/ascii.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <charconv>
#include <chrono>
#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <memory>
#include <mutex>
#include <nlohmann/json.hpp>
#include <span>
#include <utility>

#include "base/brief_log.h"
#include "base/json/writer.h"
#include "base/log_handler.h"
#include "base/log_sinks.h"
#include "base/log_time.h"
#include "base/log_writer.h"
#include "base/side_log.h"
#include "base/text/quote.h"
#include "base/text/scheme.h"

namespace base::log {
namespace {

constexpr auto kFlushWaitMax = std::chrono::seconds(2);
constexpr auto kDropNoticeEvery = std::chrono::seconds(1);
constexpr size_t kSampleSlots = 4096;  // messages that fall into one slot are counted together, as in zap

std::atomic<Level> g_level{Level::kInfo};

// --- text --------------------------------------------------------------------------------------------------------------------

std::string_view level_name(Level level) {
  switch (level) {
    case Level::kDebug: return "debug";
    case Level::kInfo: return "info";
    case Level::kWarn: return "warn";
    case Level::kError: return "error";
    case Level::kDPanic: return "dpanic";
    case Level::kPanic: return "panic";
    case Level::kFatal: return "fatal";
  }
  return "info";
}

// A long text is cut to kTextBytesMax, with a note of its size.
std::string truncated_text(std::string_view text) {
  return std::string(text.substr(0, kTextBytesMax)) + "... (" + std::to_string(text.size()) + " bytes)";
}

JsonWriter& write_log_text(JsonWriter& json, std::string_view text) {
  return text.size() <= kTextBytesMax ? json.value(text) : json.value(truncated_text(text));
}

// "folder/file.cc:12"
std::string caller_text(const std::source_location& where) {
  std::string_view file = where.file_name();
  if (const size_t slash = file.rfind('/'); slash != std::string_view::npos && slash > 0) {
    if (const size_t parent = file.rfind('/', slash - 1); parent != std::string_view::npos) file.remove_prefix(parent + 1);
  }
  return std::string(file) + ":" + std::to_string(where.line());
}

// zap's console form of JSON: a space after each ':' and ','.
void append_spaced(std::string& out, std::string_view json) {
  bool in_string = false;
  for (size_t i = 0; i < json.size(); ++i) {
    out += json[i];
    if (in_string && json[i] == '\\' && i + 1 < json.size()) out += json[++i];
    else if (json[i] == '"') in_string = !in_string;
    else if (!in_string && (json[i] == ',' || json[i] == ':')) out += ' ';
  }
}

// --- sampling ----------------------------------------------------------------------------------------------------------------

// Counts lines by level and message in seconds; any thread. Races only make a count a little wrong.
class Sampler {
 public:
  bool passes(Level level, std::string_view msg, int64_t unix_ns) {
    return is_sampled(counter(level, msg, unix_ns).fetch_add(1, std::memory_order_relaxed) + 1);
  }
  // Counts the next line only if it would not pass.
  bool skips(Level level, std::string_view msg, int64_t unix_ns) {
    std::atomic<uint64_t>& count = counter(level, msg, unix_ns);
    if (is_sampled(count.load(std::memory_order_relaxed) + 1)) return false;
    count.fetch_add(1, std::memory_order_relaxed);
    return true;
  }

 private:
  static bool is_sampled(uint64_t n) { return n <= kSampleFirst || (n - kSampleFirst) % kSampleThen == 0; }
  std::atomic<uint64_t>& counter(Level level, std::string_view msg, int64_t unix_ns) {
    uint32_t hash = 2166136261u ^ static_cast<uint32_t>(static_cast<int>(level) + 2);
    for (const char c : msg) hash = (hash ^ static_cast<uint8_t>(c)) * 16777619u;
    Slot& slot = slots_[hash % kSampleSlots];
    const int64_t second = unix_ns / 1000000000;
    if (slot.second.exchange(second, std::memory_order_relaxed) != second) slot.count.store(0, std::memory_order_relaxed);
    return slot.count;
  }

  struct Slot {
    std::atomic<int64_t> second{0};
    std::atomic<uint64_t> count{0};
  };
  std::array<Slot, kSampleSlots> slots_;
};

// --- outputs -----------------------------------------------------------------------------------------------------------------

// Waits for all writers at once, so that a blocked one takes no time from the others. False: one of them is blocked.
template <class Kind>
bool flush_all(const std::vector<std::unique_ptr<Kind>>& writers) {
  const auto deadline = std::chrono::steady_clock::now() + kFlushWaitMax;
  bool all_passed = true;
  for (const auto& writer : writers) all_passed = writer->flush(deadline) && all_passed;
  return all_passed;
}

Status no_thread(const std::exception& error) {
  return Status(Code::kResourceExhausted, std::string("cannot start the log writer: ") + error.what());
}

struct MainWriter : Writer {
  using Writer::Writer;
  std::atomic<size_t> drops_told{0};
  std::atomic<int64_t> told_at_ns{0};
};

// The main log. Each output has its own writer, so one that blocks does not silence the others. Never destroyed: other threads
// may log while the process ends.
struct Pipeline {
  std::vector<std::unique_ptr<MainWriter>> writers;
  Pipeline* before = nullptr;
  bool console = false;
};
std::atomic<Pipeline*> g_pipeline{nullptr};
std::atomic<bool> g_is_left_to_host{false};

// Never destroyed: threads may log while the process exits.
std::function<void(std::string_view)>& host_handler() {
  static auto* const instance = new std::function<void(std::string_view)>;
  return *instance;
}

Sampler& sampler() {
  static Sampler* const instance = new Sampler;
  return *instance;
}

int64_t now_ns() {
  return std::chrono::duration_cast<std::chrono::nanoseconds>(std::chrono::system_clock::now().time_since_epoch()).count();
}

// Empty: the format leaves the line out.
std::string format_line(const Pipeline* pipeline, const Line& line, const Field* fields, size_t count) {
  if (BriefFormat* const brief = brief_format()) return brief->format(line, {fields, count});
  return pipeline != nullptr && pipeline->console ? console_line(line, fields, count) : json_line(line, fields, count);
}

void emit(Pipeline* pipeline, Level level, std::string_view logger, std::string_view msg, const Field* fields, size_t count,
          const std::source_location& where, int64_t at_ns) {
  const std::string caller = caller_text(where);
  const Line line{level, at_ns, logger, caller, msg};
  std::string text = format_line(pipeline, line, fields, count);
  if (text.empty()) return;
  if (pipeline == nullptr) {
    if (host_handler()) return host_handler()(text);
    text += '\n';
    (void)!::write(STDERR_FILENO, text.data(), text.size());
    return;
  }
  for (const auto& writer : pipeline->writers) writer->write(level, text);
}

// At most once a second a line says what this output has lost.
void tell_drops(const Pipeline& pipeline, MainWriter& writer, int64_t at_ns) {
  const size_t dropped = writer.lines_dropped();
  const size_t told = writer.drops_told.load(std::memory_order_relaxed);
  const int64_t last = writer.told_at_ns.load(std::memory_order_relaxed);
  if (dropped == told || at_ns - last < std::chrono::nanoseconds(kDropNoticeEvery).count()) return;
  writer.drops_told.store(dropped, std::memory_order_relaxed);
  writer.told_at_ns.store(at_ns, std::memory_order_relaxed);
  const Field fields[] = {{"lines-dropped", dropped - told}, {"lines-dropped-total", dropped}};
  const std::string caller = caller_text(std::source_location::current());
  const Line line{Level::kWarn, at_ns, {}, caller, "log lines were dropped; the log outputs were too slow"};
  if (const std::string text = format_line(&pipeline, line, fields, 2); !text.empty()) writer.write(Level::kWarn, text);
}

void write_line(Level level, std::string_view logger, std::string_view msg, const Field* fields, size_t count,
                const std::source_location& where) {
  if (!enabled(level)) return;
  const int64_t at_ns = now_ns();
  if (!sampler().passes(level, msg, at_ns)) return;
  Pipeline* const pipeline = g_pipeline.load(std::memory_order_acquire);
  if (pipeline != nullptr) {
    for (const auto& writer : pipeline->writers) tell_drops(*pipeline, *writer, at_ns);
  }
  emit(pipeline, level, logger, msg, fields, count, where, at_ns);
}

enum class FileAccess { kPublic, kPrivate };

// A rotating sink opens its file at the first line. For a private log, a bad path must fail the start instead.
Status prepare_private_rotation(const std::string& path) {
  std::error_code ignored;
  std::filesystem::create_directories(std::filesystem::path(path).parent_path(), ignored);
  return private_file_sink(path).status();
}

bool is_stdout_the_same_as_stderr() {
  struct stat out {};
  struct stat err {};
  return ::fstat(STDOUT_FILENO, &out) == 0 && ::fstat(STDERR_FILENO, &err) == 0 && out.st_dev == err.st_dev &&
         out.st_ino == err.st_ino;
}

// zap.Open: the sinks sorted and without doubles; /dev/null silences the rest.
Result<std::vector<SinkGroup>> open_outputs(const Options& options, FileAccess access) {
  const auto open_file = access == FileAccess::kPrivate ? private_file_sink : file_sink;
  std::vector<std::string> paths;
  bool journal = false;
  for (const std::string& output : options.outputs) {
    if (output == "systemd/journal") journal = true;
    else paths.push_back(output == "default" ? "stderr" : output);
  }
  std::sort(paths.begin(), paths.end());
  paths.erase(std::unique(paths.begin(), paths.end()), paths.end());
  std::vector<SinkGroup> sinks;
  if (journal) {
    Result<std::unique_ptr<Sink>> sink = journal_sink();
    if (!sink.ok()) return sink.status();
    sinks.emplace_back().push_back(std::move(sink).value());
  }
  if (std::find(paths.begin(), paths.end(), "/dev/null") != paths.end()) return sinks;
  std::string errors;
  std::optional<size_t> stderr_group;
  for (const std::string& path : paths) {
    if (path == "stderr") {
      stderr_group = sinks.size();
      sinks.emplace_back().push_back(descriptor_sink(STDERR_FILENO, false));
    } else if (path == "stdout") {
      SinkGroup& group = stderr_group && is_stdout_the_same_as_stderr() ? sinks[*stderr_group] : sinks.emplace_back();
      group.push_back(descriptor_sink(STDOUT_FILENO, false));
    } else if (options.rotation.has_value()) {
      if (access == FileAccess::kPrivate) {
        if (Status prepared = prepare_private_rotation(path); !prepared.ok()) return prepared;
      }
      sinks.emplace_back().push_back(rotating_sink(path, *options.rotation));
    } else {
      const std::optional<SchemeCut> url = cut_scheme(path);
      const bool is_file_url = path.starts_with("file://");
      std::string why;
      if (url && !is_file_url && path[0] != '/') {
        why = "no sink found for scheme " + flags::quote(url->scheme);
      } else if (Result<std::unique_ptr<Sink>> sink = open_file(is_file_url ? path.substr(7) : path); sink.ok()) {
        sinks.emplace_back().push_back(std::move(sink).value());
      } else {
        why = sink.status().text();
      }
      if (!why.empty()) errors += (errors.empty() ? "" : "; ") + ("open sink " + flags::quote(path) + ": " + why);
    }
  }
  if (!errors.empty()) return Status(Code::kInvalidArgument, errors);
  return sinks;
}

}  // namespace

// --- fields ------------------------------------------------------------------------------------------------------------------

Field::Field(std::string_view key, std::string_view text) : key_(key) {
  JsonWriter writer(kZapJson);
  json_ = write_log_text(writer, text).take();
}

Field::Field(std::string_view key, bool value) : key_(key), json_(value ? "true" : "false") {}
Field::Field(std::string_view key, int64_t value) : key_(key), json_(std::to_string(value)) {}
Field::Field(std::string_view key, uint64_t value) : key_(key), json_(std::to_string(value)) {}

Field::Field(std::string_view key, double value) : key_(key) {
  if (std::isnan(value)) {
    json_ = "\"NaN\"";
  } else if (std::isinf(value)) {
    json_ = value > 0 ? "\"+Inf\"" : "\"-Inf\"";
  } else {
    char buffer[400];  // the largest double has 309 digits
    const auto end = std::to_chars(buffer, buffer + sizeof buffer, value, std::chars_format::fixed);
    json_.assign(buffer, end.ptr);
  }
}

Field::Field(std::string_view key, const std::vector<std::string>& texts) : key_(key) {
  JsonWriter writer(kZapJson);
  writer.begin_array();
  for (const std::string& text : texts) write_log_text(writer, text);
  json_ = writer.end_array().take();
}

Field::Field(std::string_view key, const Status& status) : Field(key, status.text()) {}

Field::Field(Mark mark, std::string text) : json_(std::move(text)), mark_(mark) {}

Field shown() { return Field(Mark::kShown); }
Field hidden(bool is_hidden) { return Field(is_hidden ? Mark::kHidden : Mark::kByLevel); }
Field as_error() { return Field(Mark::kAsError); }
Field brief_text(std::string text) { return Field(Mark::kText, std::move(text)); }
Field begins(std::string state) { return Field(Mark::kBegins, std::move(state)); }
Field ends(std::string state) { return Field(Mark::kEnds, std::move(state)); }

Field Field::json(std::string_view key, std::string json) {
  Field field;
  field.key_ = key;
  field.json_ = std::move(json);
  return field;
}

Field Field::duration(std::string_view key, int64_t ns) { return Field(key, duration_text(ns)); }

std::string duration_text(int64_t ns) {
  if (ns == 0) return "0s";
  std::string out = ns < 0 ? "-" : "";
  uint64_t left = ns < 0 ? 0 - static_cast<uint64_t>(ns) : static_cast<uint64_t>(ns);
  const auto fraction = [](uint64_t value, uint64_t unit) {
    std::string text = std::to_string(value / unit);
    uint64_t rest = value % unit;
    if (rest != 0) {
      text += '.';
      for (uint64_t digit = unit / 10; rest != 0; digit /= 10) {
        text += static_cast<char>('0' + rest / digit);
        rest %= digit;
      }
    }
    return text;
  };
  if (left < 1000) return out + std::to_string(left) + "ns";
  if (left < 1000000) return out + fraction(left, 1000) + "µs";
  if (left < 1000000000) return out + fraction(left, 1000000) + "ms";
  const uint64_t hours = left / 3600000000000, minutes = left / 60000000000 % 60;
  if (hours > 0) out += std::to_string(hours) + "h";
  if (hours > 0 || minutes > 0) out += std::to_string(minutes) + "m";
  return out + fraction(left % 60000000000, 1000000000) + "s";
}

// --- lines -------------------------------------------------------------------------------------------------------------------

std::string json_line(const Line& line, const Field* fields, size_t count) {
  JsonWriter json(kZapJson);
  json.begin_object().field("level", level_name(line.level)).field("ts", timestamp(line.unix_ns));
  if (!line.logger.empty()) json.field("logger", line.logger);
  json.field("caller", line.caller);
  write_log_text(json.key("msg"), line.msg);
  for (const Field& field : std::span(fields, count)) {
    if (field.mark() == Mark::kNone) json.key(field.key()).raw(field.value_json());
  }
  return json.end_object().take();
}

std::string console_line(const Line& line, const Field* fields, size_t count) {
  std::string out = timestamp(line.unix_ns);
  out += '\t';
  out += level_name(line.level);
  out += '\t';
  if (!line.logger.empty()) {
    out += line.logger;
    out += '\t';
  }
  out += line.caller;
  out += '\t';
  out += line.msg;
  bool has_fields = false;
  for (const Field& field : std::span(fields, count)) {
    if (field.mark() != Mark::kNone) continue;
    out += std::exchange(has_fields, true) ? ", " : "\t{";
    append_json_string(out, field.key(), kZapJson);
    out += ": ";
    append_spaced(out, field.value_json());
  }
  if (has_fields) out += '}';
  return out;
}

std::string timestamp(int64_t unix_ns) {
  int64_t seconds = unix_ns / 1000000000, micros = unix_ns % 1000000000 / 1000;
  if (micros < 0) micros += 1000000, --seconds;
  const std::time_t time = seconds;
  std::tm local{};
  localtime_r(&time, &local);
  char text[64];
  size_t n = std::strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &local);
  n += static_cast<size_t>(std::snprintf(text + n, sizeof text - n, ".%06ld", static_cast<long>(micros)));
  if (local.tm_gmtoff == 0) text[n++] = 'Z';
  else n += std::strftime(text + n, sizeof text - n, "%z", &local);
  return std::string(text, n);
}

bool enabled(Level level) { return level >= g_level.load(std::memory_order_relaxed); }
void set_level(Level level) { g_level.store(level); }
Level level() { return g_level.load(); }

bool skips(Level level, std::string_view msg) { return !enabled(level) || sampler().skips(level, msg, now_ns()); }

void write(Level level, std::string_view msg, Fields fields, std::source_location where) {
  write_line(level, {}, msg, fields.begin(), fields.size(), where);
}

void write_named(std::string_view logger, Level level, std::string_view msg, Fields fields, std::source_location where) {
  write_line(level, logger, msg, fields.begin(), fields.size(), where);
}

void write_fields(Level level, std::string_view msg, const std::vector<Field>& fields, std::source_location where) {
  write_line(level, {}, msg, fields.data(), fields.size(), where);
}

// --- settings ----------------------------------------------------------------------------------------------------------------

void leave_to_host() { g_is_left_to_host = true; }

void set_handler(std::function<void(std::string_view line)> handler) { host_handler() = std::move(handler); }

Result<Level> parse_level(std::string_view name) {
  std::string lower(name);
  if (std::all_of(lower.begin(), lower.end(), [](char c) { return c < 'a' || c > 'z'; })) {
    absl::AsciiStrToLower(&lower);
  }
  if (lower.empty()) return Level::kInfo;
  if (lower == "warning") return Level::kWarn;
  for (int level = -1; level <= 5; ++level) {
    if (lower == level_name(static_cast<Level>(level))) return static_cast<Level>(level);
  }
  return Status(Code::kInvalidArgument, "unrecognized level: " + flags::quote(name));
}

Result<Rotation> parse_rotation(std::string_view json) {
  const auto invalid = [](const std::string& text) { return Status(Code::kInvalidArgument, text); };
  nlohmann::json parsed;
  try {
    parsed = nlohmann::json::parse(json);
  } catch (const nlohmann::json::parse_error& error) {
    const size_t at = error.byte == 0 ? 0 : error.byte - 1;
    const bool ended = at >= json.find_last_not_of(" \t\r\n") + 1 || json.empty();
    return invalid("improperly formatted log rotation config: " +
                   (ended ? std::string("unexpected end of JSON input")
                          : "invalid character '" + std::string(json.substr(at, 1)) + "' looking for beginning of value"));
  }
  const auto kind = [](const nlohmann::json& value) {
    return value.is_boolean() ? "bool" : value.is_number() ? "number" : value.is_string() ? "string"
           : value.is_array() ? "array"
                              : "object";
  };
  Rotation out;
  if (parsed.is_null()) return out;
  if (!parsed.is_object()) {
    return invalid(std::string("invalid log rotation config: json: cannot unmarshal ") + kind(parsed) +
                   " into Go value of type embed.logRotationConfig");
  }
  const auto mismatch = [&](const std::string& key, const nlohmann::json& value, const char* type) {
    return invalid("invalid log rotation config: json: cannot unmarshal " + std::string(kind(value)) +
                   (value.is_number() ? " " + value.dump() : "") + " into Go struct field logRotationConfig.Logger." + key +
                   " of type " + type);
  };
  struct Number {
    const char* key;
    int64_t* into;
  };
  struct Switch {
    const char* key;
    bool* into;
  };
  for (const auto& [given, value] : parsed.items()) {
    if (value.is_null()) continue;
    std::string key = given;  // Go matches keys in any case
    absl::AsciiStrToLower(&key);
    for (const Number& n : {Number{"maxsize", &out.size_mb}, {"maxage", &out.age_days}, {"maxbackups", &out.backups}}) {
      if (key != n.key) continue;
      if (!value.is_number_integer()) return mismatch(key, value, "int");
      constexpr int64_t kMost = INT32_MAX;  // of each unit: more is "never"
      *n.into = std::clamp<int64_t>(value.is_number_unsigned() ? std::min<uint64_t>(value.get<uint64_t>(), kMost)
                                                               : value.get<int64_t>(), 0, kMost);
    }
    for (const Switch& s : {Switch{"localtime", &out.local_time}, {"compress", &out.compress}}) {
      if (key != s.key) continue;
      if (!value.is_boolean()) return mismatch(key, value, "bool");
      *s.into = value.get<bool>();
    }
  }
  return out;
}

Status configure(const Options& options) {
  if (g_is_left_to_host) return {};
  Result<std::vector<SinkGroup>> sinks = open_outputs(options, FileAccess::kPublic);
  if (!sinks.ok()) return sinks.status();
  try {
    auto next = std::make_unique<Pipeline>();
    for (SinkGroup& group : *sinks) next->writers.push_back(std::make_unique<MainWriter>(std::move(group), kQueueLinesMax));
    next->console = options.console;
    set_level(options.level);
    static std::once_flag at_exit;
    std::call_once(at_exit, [] { (void)std::atexit(flush); });
    flush();
    // The old one stays: a thread may be using it. Its thread sleeps.
    next->before = g_pipeline.load(std::memory_order_acquire);
    g_pipeline.store(next.release(), std::memory_order_release);
  } catch (const std::exception& error) {
    return no_thread(error);
  }
  return {};
}

void flush() {
  Pipeline* const pipeline = g_pipeline.load(std::memory_order_acquire);
  if (pipeline != nullptr) (void)flush_all(pipeline->writers);
}

void flush_and_exit(int code) {
  flush();
  std::_Exit(code);
}

void exit_fatal(std::string_view msg, Fields fields, std::source_location where) {
  write_line(Level::kFatal, {}, msg, fields.begin(), fields.size(), where);
  flush_and_exit(1);
}

uint64_t lines_dropped() {
  Pipeline* const pipeline = g_pipeline.load(std::memory_order_acquire);
  if (pipeline == nullptr) return 0;
  uint64_t dropped = 0;
  for (const auto& writer : pipeline->writers) dropped += writer->lines_dropped();
  return dropped;
}

// --- other logs --------------------------------------------------------------------------------------------------------------

namespace {

// An output of a side log, which accounts for each line from when it is queued until it is written or lost.
class CountingSink final : public Sink {
 public:
  CountingSink(std::string name, std::vector<std::unique_ptr<Sink>> sinks, size_t queue_bytes_max)
      : name_(std::move(name)), sinks_(std::move(sinks)), queue_bytes_max_(queue_bytes_max) {}

  // Reserves room in the queue. False: the line is lost. Any thread.
  bool admit(size_t bytes) {
    const size_t lines_queued = ++queued_lines_, bytes_queued = queued_bytes_ += bytes;
    if (lines_queued <= SideLog::kQueueLinesMax && bytes_queued <= queue_bytes_max_) return true;
    release(bytes);
    lose(Status(Code::kResourceExhausted, "the queue is full: the outputs are too slow"));
    return false;
  }

  Status write(Level level, std::string_view line) override {
    Status result;
    for (const auto& sink : sinks_) {
      if (Status written = sink->write(level, line); !written.ok()) result = std::move(written);
    }
    release(line.size());
    if (!result.ok()) lose(result);
    return result;
  }

  uint64_t lost() const { return lost_; }

 private:
  void release(size_t bytes) {
    --queued_lines_;
    queued_bytes_ -= bytes;
  }

  void lose(const Status& why) {
    const uint64_t total = ++lost_;
    const auto now = std::chrono::steady_clock::now();
    auto due = next_warning_.load();
    if (now < due || !next_warning_.compare_exchange_strong(due, now + SideLog::kWarningInterval)) return;
    warn(name_ + " lines were dropped", {{"lines-dropped-total", total}, {"error", why}});
  }

  const std::string name_;
  const std::vector<std::unique_ptr<Sink>> sinks_;
  const size_t queue_bytes_max_;
  std::atomic<size_t> queued_lines_{0}, queued_bytes_{0};
  std::atomic<uint64_t> lost_{0};
  std::atomic<std::chrono::steady_clock::time_point> next_warning_{};
};

// The writer's queue has room for all admitted lines, so it never drops a line that is not counted.
struct SideWriter : Writer {
  SideWriter(SinkGroup sinks, CountingSink& sink) : Writer(std::move(sinks), SideLog::kQueueLinesMax), counting(sink) {}
  CountingSink& counting;  // owned by the writer
};

}  // namespace

struct SideLog::Pipeline {
  std::vector<std::unique_ptr<SideWriter>> writers;
};

SideLog::SideLog(std::unique_ptr<Pipeline> pipeline) : pipeline_(std::move(pipeline)) {}

// A blocked output would keep the writing thread from ending, so the pipeline is abandoned in that case.
SideLog::~SideLog() {
  if (!flush_all(pipeline_->writers)) (void)pipeline_.release();
}

Result<std::unique_ptr<SideLog>> SideLog::open(std::string name, const Options& options, size_t queue_bytes_max) {
  Result<std::vector<SinkGroup>> outputs = open_outputs(options, FileAccess::kPrivate);
  if (!outputs.ok()) return outputs.status();
  auto pipeline = std::make_unique<Pipeline>();
  try {
    for (SinkGroup& group : *outputs) {
      auto owned = std::make_unique<CountingSink>(name, std::move(group), queue_bytes_max);
      CountingSink& counting = *owned;
      SinkGroup counted;
      counted.push_back(std::move(owned));
      pipeline->writers.push_back(std::make_unique<SideWriter>(std::move(counted), counting));
    }
  } catch (const std::exception& error) {
    return no_thread(error);
  }
  return std::unique_ptr<SideLog>(new SideLog(std::move(pipeline)));
}

void SideLog::write(std::string_view line) {
  for (const auto& writer : pipeline_->writers) {
    if (writer->counting.admit(line.size() + 1)) writer->write(Level::kInfo, line);  // with its newline
  }
}

uint64_t SideLog::lines_dropped() const {
  uint64_t dropped = 0;
  for (const auto& writer : pipeline_->writers) dropped += writer->counting.lost();
  return dropped;
}

}  // namespace base::log
