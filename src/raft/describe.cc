#include "raft/describe.h"

#include "base/text/quote.h"
#include "raft/logger.h"

namespace raft {

namespace {

std::string decimal(NodeId id) { return std::to_string(id.value()); }

// Go's %v of a list of numbers: "[1 2 3]".
std::string list_of(const std::vector<NodeId>& ids) {
  std::string out = "[";
  for (const NodeId id : ids) {
    if (out.size() > 1) out += ' ';
    out += decimal(id);
  }
  return out + "]";
}

}  // namespace

std::string describe(const ConfState& state) {
  return "Voters:" + list_of(state.voters) + " VotersOutgoing:" + list_of(state.voters_outgoing) +
         " Learners:" + list_of(state.learners) + " LearnersNext:" + list_of(state.learners_next) +
         (state.auto_leave ? " AutoLeave:true" : " AutoLeave:false");
}

std::string describe(const ConfChangeV2& change) {
  std::string out = text_of("transition:", name_of(change.transition));
  for (const ConfChangeSingle& one : change.changes) {
    out += text_of(" changes:{type:", name_of(one.type), " node_id:", decimal(one.node_id), "}");
  }
  if (!change.context.empty()) out += " context:" + base::flags::quote(change.context);
  return out;
}

}  // namespace raft
