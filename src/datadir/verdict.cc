#include "datadir/verdict.h"

#include <utility>

#include "base/brief_log.h"
#include "base/log.h"

namespace datadir {

std::optional<std::string> read_verdict(io::Disk& disk, const std::string& path) {
  // An I/O error may hide a verdict. Wrong permissions are reported when the directory is opened.
  const base::Code code = disk.stat(path).status().code();
  if (code == base::Code::kNotFound || code == base::Code::kPermissionDenied) return std::nullopt;
  base::Result<std::string> text = io::read_file(disk, path, kVerdictBytesMax);
  if (text.status().code() == base::Code::kNotFound) return std::nullopt;
  return text.ok() ? std::move(*text) : std::string();
}

base::Status remove_verdict(io::Disk& disk, const std::string& path) {
  base::Status done = disk.unlink(path);
  // Also if the file is gone: an earlier attempt may have failed at the sync.
  if (done.ok() || done.code() == base::Code::kNotFound) done = disk.sync_dir(io::parent(path));
  return done.code() == base::Code::kNotFound ? base::Status() : done;
}

base::Status mark_store_as_copy(io::Disk& disk, const std::string& store_dir) {
  return io::write_file_durably(disk, io::join(store_dir, kCopyVerdictFile), kCopyVerdictText);
}

Verdict::Verdict(io::Disk& disk, base::Loop& loop, std::string path, Directory directory)
    : disk_(disk), loop_(loop), path_(std::move(path)), directory_(directory), text_(read_verdict(disk, path_)) {}

void Verdict::change(std::optional<std::string> text) {
  if (text == text_) return;
  text_ = std::move(text);
  save();
}

void Verdict::rewrite(std::string text) {
  text_ = std::move(text);
  save();
}

void Verdict::save() {
  const base::Status before = saved_;
  saved_ = text_ && directory_ == Directory::kCreate ? io::make_dirs(disk_, io::parent(path_)) : base::Status();
  if (saved_.ok()) saved_ = text_ ? io::write_file_durably(disk_, path_, *text_) : remove_verdict(disk_, path_);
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
