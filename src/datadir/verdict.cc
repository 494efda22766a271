#include "datadir/verdict.h"

#include <utility>

#include "base/brief_log.h"
#include "base/log.h"
#include "cluster/paths.h"
#include "storage/damage.h"

namespace datadir {

base::Result<std::optional<std::string>> read_verdict(io::Disk& disk, const std::string& path) {
  // Wrong permissions of a directory are reported when it is opened.
  const base::Status found = disk.stat(path).status();
  if (found.cause() == base::Cause::kIoError) return found;
  if (!found.ok()) return std::optional<std::string>();
  base::Result<std::string> text = io::read_file(disk, path, kVerdictBytesMax);
  if (storage::may_pass(text.status())) return text.status();
  return std::optional(text.ok() ? std::move(*text) : std::string());
}

base::Status remove_verdict(io::Disk& disk, const std::string& path) {
  base::Status done = disk.unlink(path);
  // Also if the file is gone: an earlier attempt may have failed at the sync.
  if (done.ok() || done.code() == base::Code::kNotFound) done = disk.sync_dir(io::parent(path));
  return done.code() == base::Code::kNotFound ? base::Status() : done;
}

base::Status mark_store_as_copy(io::Disk& disk, const std::string& store_dir) {
  return io::write_file_durably(disk, io::join(store_dir, cluster::Paths::kCopyName), kCopyVerdictText);
}

void Verdict::change(std::optional<std::string> text) {
  if (text == text_) return;
  text_ = std::move(text);
  save();
}

void Verdict::save() {
  const base::Status before = saved_;
  saved_ = text_ ? io::write_file_durably(disk_, path_, *text_) : remove_verdict(disk_, path_);
  retry_.reset();
  if (saved_.ok() && on_saved_) on_saved_();
  if (saved_.ok()) return base::log::notice_end(path_, "saved the verdict");
  if (before.ok()) {
    base::log::error("cannot save a verdict; it holds, and the write is retried",
                     {{"error", saved_}, base::log::begins(path_)});
  }
  loop_.after(kVerdictRetryInterval, retry_.emplace().guard([this] { save(); }));
}

}  // namespace datadir
