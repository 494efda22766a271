#include "cluster/conf_state_json.h"

#include "base/json/document.h"
#include "base/json/writer.h"

namespace cluster {

using base::NodeId;

std::string conf_state_json(const raft::ConfState& state) {
  base::JsonWriter json;
  const auto add = [&json](std::string_view name, const std::vector<NodeId>& ids) {
    json.key(name).begin_array();
    for (const NodeId id : ids) json.value(id.value());
    json.end_array();
  };
  json.begin_object();
  add("voters", state.voters);
  if (!state.voters_outgoing.empty()) add("voters_outgoing", state.voters_outgoing);
  if (!state.learners.empty()) add("learners", state.learners);
  if (!state.learners_next.empty()) add("learners_next", state.learners_next);
  return json.field("auto_leave", state.auto_leave).end_object().take();
}

base::Result<raft::ConfState> parse_conf_state(std::string_view json) {
  const nlohmann::json object = base::parse_json(json);
  raft::ConfState state;
  bool good = object.is_object();
  const auto read_ids = [&](const char* key, std::vector<NodeId>* ids) {
    const auto found = good ? object.find(key) : object.end();
    if (!good || found == object.end()) return;
    good = found->is_array();
    for (const auto& item : *found) {
      good = good && item.is_number_unsigned();
      if (good) ids->push_back(NodeId(item.get<uint64_t>()));
    }
  };
  read_ids("voters", &state.voters);
  read_ids("learners", &state.learners);
  read_ids("voters_outgoing", &state.voters_outgoing);
  read_ids("learners_next", &state.learners_next);
  if (good && object.contains("auto_leave")) state.auto_leave = object["auto_leave"] == true;
  if (!good)
    return base::Status(base::Code::kDataLoss,
                        "the store's meta row confState is damaged: " + std::string(json.substr(0, 200)));
  return state;
}

}  // namespace cluster
