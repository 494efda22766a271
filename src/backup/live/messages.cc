#include "backup/live/messages.h"

#include "backup/archive.h"
#include "base/bytes.h"
#include "base/json/document.h"

namespace backup {
namespace {

using Json = nlohmann::json;

constexpr size_t kErrorBytesMax = 1000;

// These give zero, empty or false if the field is missing or has another type.
template <class Number>
Number number_field(const Json& json, const char* name) {
  const auto found = json.find(name);
  return found != json.end() && found->is_number_integer() ? found->get<Number>() : 0;
}

std::string text_field(const Json& json, const char* name) { return base::string_field(json, name).substr(0, kErrorBytesMax); }

bool is_true(const Json& json, const char* name) {
  const auto found = json.find(name);
  return found != json.end() && found->is_boolean() && found->get<bool>();
}

// Error texts contain paths, which need not be UTF-8.
}  // namespace

std::string to_json(const Announcement& announcement) {
  Json json{{"cluster", base::hex(announcement.cluster_id)},
            {"term", announcement.term.value()},
            {"reach", announcement.reach.value()},
            {"writer", announcement.writer.value()},
            {"follower", !announcement.leads},
            {"key", announcement.key_id},
            {"newest_write_ms", announcement.newest_write_ms},
            {"error", announcement.error.substr(0, kErrorBytesMax)}};
  if (announcement.timeline) json["timeline"] = timeline_text(*announcement.timeline);
  return base::dump_json(json);
}

std::optional<Announcement> parse_announcement(std::string_view text) {
  const Json json = base::parse_json(text);
  const std::optional<uint64_t> cluster = base::parse_hex(text_field(json, "cluster"));
  if (!cluster || !json.contains("reach")) return std::nullopt;
  Announcement out;
  out.cluster_id = *cluster;
  out.term = base::Term(number_field<uint64_t>(json, "term"));
  out.reach = base::Index(number_field<uint64_t>(json, "reach"));
  out.writer = base::NodeId(number_field<uint64_t>(json, "writer"));
  out.leads = !is_true(json, "follower");
  out.key_id = number_field<uint32_t>(json, "key");
  out.timeline = parse_timeline(text_field(json, "timeline"));
  out.newest_write_ms = number_field<int64_t>(json, "newest_write_ms");
  out.error = text_field(json, "error");
  return out;
}

std::string to_json(const CopyOrder& order) {
  return base::dump_json({{"cluster", base::hex(order.cluster_id)},
                          {"timeline", timeline_text(order.timeline)},
                          {"after", order.after.value()},
                          {"not_before", order.not_before.value()},
                          {"key", order.key_id}});
}

std::optional<CopyOrder> parse_copy_order(std::string_view text) {
  const Json json = base::parse_json(text);
  const std::optional<uint64_t> cluster = base::parse_hex(text_field(json, "cluster"));
  const std::optional<TimelineId> timeline = parse_timeline(text_field(json, "timeline"));
  if (!cluster || !timeline || !json.contains("key") || !json.contains("after")) return std::nullopt;
  return CopyOrder{*cluster, *timeline, base::Index(number_field<uint64_t>(json, "after")),
                   base::Index(number_field<uint64_t>(json, "not_before")), number_field<uint32_t>(json, "key")};
}

std::string to_json(const CopyReply& reply) {
  return base::dump_json(
      {{"refusal", reply.refusal.substr(0, kErrorBytesMax)}, {"bytes", reply.bytes}, {"written", reply.written.value()}});
}

std::optional<CopyReply> parse_copy_reply(std::string_view text) {
  const Json json = base::parse_json(text);
  if (!json.contains("written")) return std::nullopt;
  return CopyReply{text_field(json, "refusal"), number_field<uint64_t>(json, "bytes"),
                   base::Index(number_field<uint64_t>(json, "written"))};
}

std::string announcement_reply(bool has_key) { return has_key ? R"({"has_key":true})" : "{}"; }

bool reply_has_key(std::string_view text) { return is_true(base::parse_json(text), "has_key"); }

}  // namespace backup
