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

#include "base/loop.h"
#include "io/disk.h"
#include "net/lifetime.h"

namespace datadir {

inline constexpr size_t kVerdictBytesMax = 64 << 10;
inline constexpr base::Duration kVerdictRetryInterval = std::chrono::seconds(1);

// In member/store: the store came from another member, so it is no independent witness. The text is for the operator.
inline constexpr std::string_view kCopyVerdictFile = "COPY";
inline constexpr std::string_view kCopyVerdictText = "this store is a copy, and has not been compared with all voters yet\n";
// In member/store: the store differs from another member's (member/integrity/divergence_monitor.h).
inline constexpr std::string_view kDivergenceVerdictFile = "DIFFERS";

// nullopt: there is none. One that cannot be read still counts, with an empty text.
std::optional<std::string> read_verdict(io::Disk& disk, const std::string& path);
// These two are for a directory that no running member has open.
base::Status remove_verdict(io::Disk& disk, const std::string& path);
base::Status mark_store_as_copy(io::Disk& disk, const std::string& store_dir);

class Verdict {
 public:
  // kCreate: the verdict may be that the directory is gone.
  enum class Directory { kExists, kCreate };

  // Reads the file. `disk` and `loop` outlive this.
  Verdict(io::Disk& disk, base::Loop& loop, std::string path, Directory directory = Directory::kExists);
  Verdict(const Verdict&) = delete;
  Verdict& operator=(const Verdict&) = delete;

  const std::optional<std::string>& text() const { return text_; }
  bool holds() const { return text_.has_value(); }
  const std::string& path() const { return path_; }
  // Ok if the disk agrees with text(); otherwise the error of the last attempt.
  const base::Status& saved() const { return saved_; }

  void set(std::string text) { change(std::move(text)); }
  void withdraw() { change(std::nullopt); }
  // Like set(), but also writes a text that the file has already: a failed write may have left it unsynced.
  void rewrite(std::string text);
  // `on_saved` runs after each write that succeeds.
  void set_on_saved(std::function<void()> on_saved) { on_saved_ = std::move(on_saved); }

 private:
  void change(std::optional<std::string> text);
  void save();

  io::Disk& disk_;
  base::Loop& loop_;
  const std::string path_;
  const Directory directory_;
  std::function<void()> on_saved_;
  std::optional<std::string> text_;
  base::Status saved_;
  std::optional<net::Lifetime> retry_;  // the pending retry does nothing once this is reset
};

}  // namespace datadir
