#include "member/activity/collector.h"

#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/gather.h"
#include "cluster/member_client.h"
#include "member/activity/cluster_events.h"
#include "member/activity/recorder.h"

namespace member {
namespace {

constexpr auto kActivityRequestTimeout = std::chrono::seconds(2);
constexpr size_t kActivityBytesMax = 1u << 20;

historypb::MemberHistory parse_activity(const base::Result<peer::Answer>& answer, uint64_t cluster_id, base::NodeId id) {
  historypb::MemberHistory parsed, failed;
  if (!answer.ok()) {
    failed.set_error(std::string(answer.status().text()));
  } else if (answer->status == 404) {
    failed.set_unsupported(true);
  } else if (answer->status != 200 || !parsed.ParseFromString(answer->body)) {
    failed.set_error("unexpected response with HTTP status " + std::to_string(answer->status));
  } else if (parsed.cluster_id() != cluster_id || parsed.id() != id.value()) {
    failed.set_error("another member answers at its peer URL");
  } else {
    return parsed;
  }
  return failed;
}

struct ReceivedActivity {
  historypb::MemberHistory activity;
  base::Instant received_at;
};

// A history has aged while the slowest member was awaited.
historypb::ClusterHistory merge_activity(std::vector<ReceivedActivity> parts, base::Instant now) {
  historypb::ClusterHistory all;
  for (ReceivedActivity& part : parts) {
    const int64_t waited_ms = std::chrono::duration_cast<std::chrono::milliseconds>(now - part.received_at).count();
    for (historypb::Sample& sample : *part.activity.mutable_samples()) {
      sample.set_age_ms(sample.age_ms() + static_cast<uint32_t>(waited_ms));
    }
    for (historypb::Event& event : *part.activity.mutable_events()) event.set_age_ms(event.age_ms() + waited_ms);
    *all.add_members() = std::move(part.activity);
  }
  merge_events(all);
  return all;
}

}  // namespace

void collect_activity(const Environment& environment, const cluster::Membership& membership, ActivityRecorder& recorder,
                      std::chrono::seconds range, std::function<void(const historypb::ClusterHistory&)> done) {
  const base::Clock& clock = environment.loop.clock();
  peer::Question question;
  question.target = std::string(kActivityPage) + "?range_s=" + std::to_string(range.count());
  question.answer_bytes_max = kActivityBytesMax;
  const auto request = [&](const cluster::Member& member, const base::Reply<ReceivedActivity>& reply) {
    const auto receive = [&clock, member, reply](historypb::MemberHistory activity) {
      activity.set_id(member.id.value());
      activity.set_name(member.name.empty() ? base::hex(member.id.value()) : member.name);
      reply({std::move(activity), clock.now()});
    };
    if (member.id == membership.self()) return receive(recorder.report(range));
    const auto on_answer = [receive, id = member.id, cluster_id = membership.cluster_id()](const auto& answer) {
      receive(parse_activity(answer, cluster_id, id));
    };
    environment.members->ask(member, question, kActivityRequestTimeout, on_answer);
  };
  base::gather<ReceivedActivity>(
      cluster::all_members(membership), request,
      [&clock, done](std::vector<ReceivedActivity> parts) { done(merge_activity(std::move(parts), clock.now())); });
}

}  // namespace member
