// The log format "brief", for a person who watches a process: notices, warnings and errors in one line each.
//   12:04:05 infra2 is the leader in term 3
//   12:04:09 warning: deactivated endpoint: connection refused (address=127.0.0.1:2379, interval=10s)
// A line is chosen by its level and its marks (base/log.h), never by its text. Routine lines and repetitions are left out,
// except at level debug. Control characters are escaped. Any thread.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/log.h"

namespace base::log {

class BriefFormat {
 public:
  static constexpr size_t kSimilarLinesMax = 5;  // with the same message, in a minute
  static constexpr size_t kStatesMax = 4096;     // lines about further states count as plain warnings

  // The text to write, without the end of line. Empty: the line is left out.
  std::string format(const Line& line, std::span<const Field> fields);
  // Returns whether the state had begun.
  bool end_state(std::string_view state);

 private:
  bool begin_state(std::string_view state);
  std::string limit_repetitions(const Line& line, std::string text);

  std::mutex mutex_;
  int64_t minute_began_ns_ = 0;
  std::map<std::string, std::set<std::string>> shown_;  // in this minute, by message
  std::set<std::string> bad_states_;
};

// From now on the process logs in this format, also before configure().
void use_brief_format();
// Null until then.
BriefFormat* brief_format();

// Writes `text` at level info, with `details` indented below it. The other formats have etcd's lines instead, and omit it.
void notice(std::string_view text, const std::vector<std::string>& details = {});
// Writes that notice if it ends a state that has begun, so it may be called after every success.
void notice_end(std::string_view state, std::string_view text);

}  // namespace base::log
