// A finding about this member's data that must outlast the process: one small text file. It lies inside the directory that it
// is about, so the rename that sets that directory aside also withdraws it.
//
// Invariant: a verdict holds from set() on, whether or not the disk takes it. A failed write is retried until it succeeds or
// the verdict changes. Verdicts are rare, so the writes block. Owner: its loop.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/loop.h"
#include "io/disk.h"
#include "net/lifetime.h"

namespace datadir {

inline constexpr size_t kVerdictBytesMax = 64 << 10;
inline constexpr base::Duration kVerdictRetryInterval = std::chrono::seconds(1);

// The text of store/COPY, for the operator.
inline constexpr std::string_view kCopyVerdictText = "this store is a copy, and has not been compared with all voters yet\n";

// nullopt: there is none. The only error is an I/O error, which may pass; a file that cannot be read for another reason counts,
// with an empty text.
base::Result<std::optional<std::string>> read_verdict(io::Disk& disk, const std::string& path);
// These two are for a directory that no running member has open.
base::Status remove_verdict(io::Disk& disk, const std::string& path);
base::Status mark_store_as_copy(io::Disk& disk, const std::string& store_dir);

class Verdict {
 public:
  // `text`: what the file has. `disk` and `loop` outlive this.
  Verdict(io::Disk& disk, base::Loop& loop, std::string path, std::optional<std::string> text = std::nullopt)
      : disk_(disk), loop_(loop), path_(std::move(path)), text_(std::move(text)) {}
  Verdict(const Verdict&) = delete;
  Verdict& operator=(const Verdict&) = delete;

  const std::optional<std::string>& text() const { return text_; }
  bool holds() const { return text_.has_value(); }
  const std::string& path() const { return path_; }
  // Ok if the disk agrees with text(); otherwise the error of the last attempt.
  const base::Status& saved() const { return saved_; }

  void set(std::string text) { change(std::move(text)); }
  void withdraw() { change(std::nullopt); }
  // Tries now, without waiting for the next retry.
  void save();
  // `on_saved` runs after each write that succeeds.
  void set_on_saved(std::function<void()> on_saved) { on_saved_ = std::move(on_saved); }

 private:
  void change(std::optional<std::string> text);

  io::Disk& disk_;
  base::Loop& loop_;
  const std::string path_;
  std::function<void()> on_saved_;
  std::optional<std::string> text_;
  base::Status saved_;
  std::optional<net::Lifetime> retry_;  // the pending retry does nothing once this is reset
};

}  // namespace datadir
