// What the console is told about an undo and about the list of deletions, as members of a JSON object. Keys are base64. Pure.
#pragma once

#include <array>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "base/json/writer.h"
#include "client/undo/guarded_writer.h"
#include "client/undo/key_sample.h"
#include "client/undo/recent_revisions.h"

namespace web {

class UndoReport final : public client::RevertObserver {
 public:
  struct Parts {
    std::function<bool()> is_wanted;
    // A preview writes nothing, so no refusal would tell it this.
    std::function<bool(std::string_view key)> may_write;
  };
  explicit UndoReport(Parts parts) : parts_(std::move(parts)) {}

  void on_planned(std::string_view key, const std::string* now, const std::string* old) override;
  void on_skipped(std::string_view key, client::SkipReason reason) override;
  base::Status on_progress() override;

  void write_preview(base::JsonWriter& json) const;
  void write_outcome(base::JsonWriter& json) const;

 private:
  void write_untouched(base::JsonWriter& json) const;

  const Parts parts_;
  client::KeySample to_create_, to_change_, to_delete_;
  std::array<client::KeySample, client::kSkipReasons> skipped_;
};

void write_deletions(const client::RecentRevisions& recent, base::JsonWriter& json);

}  // namespace web
