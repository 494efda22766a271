// Where log lines go: descriptors, size-bounded files, the systemd journal. Owner: the log's writing thread.
#pragma once

#include <memory>
#include <string>

#include "base/log.h"

namespace base::log {

// Takes whole lines, including the newline. Loses a line rather than wait long; the error says why it was lost.
class Sink {
 public:
  virtual ~Sink() = default;
  virtual Status write(Level level, std::string_view line) = 0;
};

// `fd` is closed at the end if `owned`. A descriptor that takes nothing for a second loses the line.
std::unique_ptr<Sink> descriptor_sink(int fd, bool owned);
// Appends; creates the file 0644. Error: `open <path>: no such file or directory`.
Result<std::unique_ptr<Sink>> file_sink(const std::string& path);
// Appends to a file that other users may not access: creates it 0600, and removes their permissions from an existing one.
// Creates it again if it is moved or deleted. Errors: as file_sink().
Result<std::unique_ptr<Sink>> private_file_sink(const std::string& path);
// Opened at the first line, as lumberjack does; folders are made.
std::unique_ptr<Sink> rotating_sink(std::string path, Rotation rotation);
// Error: `can't find journal (dial unixgram /run/systemd/journal/socket: connect: no such file or directory)`.
Result<std::unique_ptr<Sink>> journal_sink(const char* socket_path = "/run/systemd/journal/socket");

}  // namespace base::log
