#include "web/undo/undo_report.h"

namespace web {
namespace {

void write_key_sample(std::string_view name, const client::KeySample& keys, base::JsonWriter& json) {
  json.key(name).begin_object().field("count", keys.count).key("names").begin_array();
  for (const std::string& key : keys.names) json.base64(key);
  json.end_array().end_object();
}

}  // namespace

void UndoReport::on_planned(std::string_view key, const std::string* now, const std::string* old) {
  if (!parts_.may_write(key)) return on_skipped(key, client::SkipReason::kDenied);
  (now == nullptr ? to_create_ : old == nullptr ? to_delete_ : to_change_).add(key);
}

void UndoReport::on_skipped(std::string_view key, client::SkipReason reason) {
  skipped_.at(static_cast<size_t>(reason)).add(key);
}

base::Status UndoReport::on_progress() {
  return parts_.is_wanted() ? base::Status() : base::Status(base::Code::kCancelled, "context canceled");
}

void UndoReport::write_preview(base::JsonWriter& json) const {
  write_key_sample("create", to_create_, json);
  write_key_sample("change", to_change_, json);
  write_key_sample("delete", to_delete_, json);
  write_untouched(json);
}

void UndoReport::write_outcome(base::JsonWriter& json) const {
  json.field("restored", counts.restored).field("removed", counts.removed);
  write_untouched(json);
}

void UndoReport::write_untouched(base::JsonWriter& json) const {
  json.field("unchanged", counts.unchanged);
  // The later reasons need several revisions.
  for (size_t reason = 0; reason <= static_cast<size_t>(client::SkipReason::kTooLarge); ++reason) {
    write_key_sample(client::kUndoSkipNames.at(reason), skipped_.at(reason), json);
  }
}

void write_deletions(const client::RecentRevisions& recent, base::JsonWriter& json) {
  json.field("revision", recent.current).field("compacted", recent.compacted).field("continue_before", recent.continue_before);
  json.key("deletions").begin_array();
  for (const client::RevisionSummary& summary : recent.revisions) {
    json.begin_object().field("revision", summary.revision);
    write_key_sample("keys", summary.sample, json);
    // As the gateway prints it, so that the page has one form.
    json.key("stamp").begin_object().field("unix_ms", summary.stamp.unix_ms());
    json.field("kind", stamppb::Stamp::Kind_Name(summary.stamp.kind())).key("author").base64(summary.stamp.author());
    json.end_object();
    json.end_object();
  }
  json.end_array();
}

}  // namespace web
