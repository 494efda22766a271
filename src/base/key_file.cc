#include "base/key_file.h"

#include <absl/strings/str_replace.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <map>
#include <mutex>
#include <optional>

#include "base/text/errno_text.h"
#include "base/text/utf16.h"
#include "base/text/utf8.h"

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

// Not with iconv: a conda environment has the header of GNU libiconv in front of glibc's, and the program then does not link.
std::optional<std::string> from_ucs2(std::string_view units) {
  const size_t high = units.starts_with('\xff') ? 1 : 0;
  std::string text;
  // `echo >> file` leaves an odd byte at the end.
  for (; units.size() >= 2; units.remove_prefix(2)) {
    const uint32_t unit = static_cast<uint8_t>(units[high]) << 8 | static_cast<uint8_t>(units[1 - high]);
    if (unit >= 0xd800 && unit <= 0xdfff) return std::nullopt;  // a surrogate
    append_utf8(text, unit);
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

Result<std::string> decode_key_text(std::string_view bytes, std::string_view name) {
  std::optional<std::string> text(bytes);
  if (bytes.starts_with("\xff\xfe") || bytes.starts_with("\xfe\xff")) text = from_ucs2(bytes);
  if (text) absl::StrReplaceAll({{"\xef\xbb\xbf", ""}}, &*text);
  if (!text || (is_utf16(*text) && !text->contains("-----BEGIN"))) {
    return Status(Code::kInvalidArgument, std::string(name) + " is not UTF-8");
  }
  return std::move(*text);
}

Result<std::string> read_key_file(const std::string& path) {
  const Result<std::string> bytes = read_key_bytes(path);
  if (!bytes.ok()) return bytes.status();
  return decode_key_text(*bytes, path);
}

}  // namespace base
