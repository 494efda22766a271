#include "net/tls/reloaded_file.h"

#include <sys/stat.h>

#include <cstdlib>
#include <utility>

#include "base/key_file.h"
#include "base/log.h"
#include "net/tls/pem.h"

namespace net {
namespace {

// Files are read only when a connection begins, so their own time gives their age. One far in the future delays nothing.
bool has_settled(int64_t changed_ns) { return std::abs(base::RealClock().unix_ns() - changed_ns) >= kSettleTime.count(); }

}  // namespace

FileMark file_mark(const std::string& path) {
  struct stat found{};
  if (path.empty() || stat(path.c_str(), &found) != 0) return {};
  const auto in_ns = [](const timespec& time) { return static_cast<int64_t>(time.tv_sec) * 1'000'000'000 + time.tv_nsec; };
  return {in_ns(found.st_mtim), found.st_size, in_ns(found.st_ctim), found.st_ino};
}

base::Status check_not_cut_off(const std::string& path, std::string_view in_use, std::string_view fresh) {
  if (ends_inside_pem_block(fresh) && !ends_inside_pem_block(in_use)) {
    return base::Status(base::Code::kInvalidArgument, "tls: " + path + " ends inside a PEM block");
  }
  if (!pem_blocks(fresh).empty() || pem_blocks(in_use).empty()) return {};
  return base::Status(base::Code::kInvalidArgument, "tls: failed to find any PEM data in " + path);
}

bool ShrinkGuard::admit(const std::string& path, size_t count) {
  const FileMark mark = file_mark(path);
  // Writing the shorter file again does not restart the wait, or a loop that copies it would keep a removed CA trusted.
  if (std::exchange(last_count_, count) != count) changed_ns_ = mark.changed_ns;
  is_waiting_ = count < count_ && mark.inode == inode_ && !has_settled(changed_ns_);
  if (is_waiting_) return false;
  if (count < count_) {
    base::log::warn("a TLS file has fewer entries than before", {{"path", path}, {"before", count_}, {"now", count}});
  }
  count_ = count;
  inode_ = mark.inode;
  return true;
}

bool ShrinkGuard::is_due() const { return is_waiting_ && has_settled(changed_ns_); }

base::Status ReloadedPem::read(const std::string& path) {
  guard_.cancel();
  base::Result<std::string> fresh = base::read_key_file(path);
  if (!fresh.ok()) return fresh.status();
  if (base::Status whole = check_not_cut_off(path, text_.value_or(""), *fresh); text_ && !whole.ok()) return whole;
  // Any other change than the loss of its end counts at once, such as the removal of the old CA after a rotation.
  if (text_ && !text_->starts_with(*fresh)) guard_ = ShrinkGuard();
  if (guard_.admit(path, pem_blocks(*fresh).size())) text_ = std::move(*fresh);
  return {};
}

}  // namespace net
