// The log format "brief", for a person who watches a process: notices, warnings and errors in one line each.
//   12:04:05 infra2 is the leader in term 3
//   12:04:09 warning: deactivated endpoint: connection refused (address=127.0.0.1:2379, interval=10s)
// It leaves out routine lines and repetitions, except at level debug. Control characters are escaped. Any thread.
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

  // The text to write, without the end of line. Empty: the line is left out.
  std::string format(const Line& line, std::span<const Field> fields);

 private:
  std::string limit_repetitions(const Line& line, std::string text);

  std::mutex mutex_;
  int64_t minute_began_ns_ = 0;
  std::map<std::string, std::set<std::string>> shown_;  // in this minute, by message
};

// From now on the process logs in this format, also before configure().
void use_brief_format();
// Null until then.
BriefFormat* brief_format();

// Writes `text` at level info, with `details` indented below it. The other formats have etcd's lines instead, and omit it.
void notice(std::string_view text, const std::vector<std::string>& details = {});

}  // namespace base::log
