#include "base/key_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <map>
#include <mutex>

#include "base/text/errno_text.h"

namespace base {
namespace {

Status key_file_error(std::string_view call, const std::string& path, int number) {
  return Status(Code::kInvalidArgument, std::string(call) + " " + path + ": " + errno_text(number));
}

// Does not ask for the size, because pipes and the files of /proc report none.
Result<std::string> read_until_end(const std::string& path) {
  const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return key_file_error("open", path, errno);
  std::string bytes;
  int error = 0;
  char buffer[4096];
  for (ssize_t got = 0; error == 0 && (got = ::read(fd, buffer, sizeof buffer)) != 0;) {
    if (got > 0) bytes.append(buffer, static_cast<size_t>(got));
    if (got < 0 && errno != EINTR) error = errno;
    if (bytes.size() > kKeyFileBytesMax) error = EFBIG;
  }
  ::close(fd);
  if (error != 0) return key_file_error("read", path, error);
  return bytes;
}

// Characters outside ASCII become '?'; they can only be part of a comment.
std::string narrow_utf16(std::string_view units, bool little_endian) {
  std::string text;
  for (size_t i = 0; i + 1 < units.size(); i += 2) {
    const char low = units[little_endian ? i : i + 1], high = units[little_endian ? i + 1 : i];
    const bool is_bom = high == '\xfe' && low == '\xff';
    if (!is_bom) text += high == 0 && static_cast<unsigned char>(low) < 0x80 ? low : '?';
  }
  return text;
}

}  // namespace

Result<std::string> read_key_bytes(const std::string& path) {
  struct stat info{};
  const bool exists = ::stat(path.c_str(), &info) == 0;
  if (exists && S_ISREG(info.st_mode)) return read_until_end(path);
  // Paths come from flags, which bounds the table. It is never destroyed: threads may read keys while the process exits.
  static std::mutex mutex;
  static auto& pipes = *new std::map<std::string, std::string>;
  const std::lock_guard lock(mutex);
  if (const auto cached = pipes.find(path); cached != pipes.end()) return cached->second;
  Result<std::string> bytes = read_until_end(path);
  if (bytes.ok() && exists) pipes.emplace(path, *bytes);
  return bytes;
}

std::string decode_key_text(std::string_view bytes) {
  if (bytes.starts_with("\xff\xfe") || bytes.starts_with("\xfe\xff")) return narrow_utf16(bytes, bytes[0] == '\xff');
  constexpr std::string_view kUtf8Bom = "\xef\xbb\xbf";
  std::string text;
  while (!bytes.empty()) {
    if (bytes.starts_with(kUtf8Bom)) bytes.remove_prefix(kUtf8Bom.size());
    const size_t end = bytes.find('\n');
    const std::string_view line = end == std::string_view::npos ? bytes : bytes.substr(0, end + 1);
    text += line;
    bytes.remove_prefix(line.size());
  }
  return text;
}

Result<std::string> read_key_file(const std::string& path) {
  const Result<std::string> bytes = read_key_bytes(path);
  if (!bytes.ok()) return bytes.status();
  return decode_key_text(*bytes);
}

}  // namespace base
