#include "member/history/collector.h"

#include <map>
#include <memory>
#include <utility>

#include "base/bytes.h"
#include "cluster/member_client.h"
#include "member/history/cluster_events.h"
#include "member/history/recorder.h"

namespace member {
namespace {

constexpr auto kHistoryRequestTimeout = std::chrono::seconds(2);
constexpr size_t kHistoryBytesMax = 1u << 20;

historypb::MemberHistory parse_history(const base::Result<peer::Answer>& answer, uint64_t cluster_id, base::NodeId id) {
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

struct HistoryCollection {
  struct Part {
    historypb::MemberHistory history;
    base::Instant received_at;
  };

  void add(const cluster::Member& member, historypb::MemberHistory history) {
    history.set_id(member.id.value());
    history.set_name(member.name.empty() ? base::hex(member.id.value()) : member.name);
    parts[member.id] = {std::move(history), clock.now()};
    if (parts.size() == expected) finish();
  }

  // A history has aged while the slowest member was awaited.
  void finish() {
    historypb::ClusterHistory all;
    for (auto& [id, part] : parts) {
      const int64_t waited_ms = std::chrono::duration_cast<std::chrono::milliseconds>(clock.now() - part.received_at).count();
      for (historypb::Sample& sample : *part.history.mutable_samples()) {
        sample.set_age_ms(sample.age_ms() + static_cast<uint32_t>(waited_ms));
      }
      for (historypb::Event& event : *part.history.mutable_events()) event.set_age_ms(event.age_ms() + waited_ms);
      *all.add_members() = std::move(part.history);
    }
    merge_events(all);
    done(all);
  }

  const base::Clock& clock;
  const size_t expected;
  const std::function<void(const historypb::ClusterHistory&)> done;
  std::map<base::NodeId, Part> parts;
};

}  // namespace

void collect_history(const Environment& environment, const cluster::Membership& membership, HistoryRecorder& recorder,
                     std::chrono::seconds range, std::function<void(const historypb::ClusterHistory&)> done) {
  const auto collection = std::make_shared<HistoryCollection>(
      HistoryCollection{environment.loop.clock(), membership.members().size(), std::move(done), {}});
  if (membership.members().empty()) return collection->finish();
  peer::Question question;
  question.target = std::string(kHistoryPage) + "?range_s=" + std::to_string(range.count());
  question.answer_bytes_max = kHistoryBytesMax;
  for (const auto& [id, member] : membership.members()) {
    if (id == membership.self()) {
      collection->add(member, recorder.report(range));
      continue;
    }
    const auto on_answer = [collection, asked = member,
                            cluster_id = membership.cluster_id()](const base::Result<peer::Answer>& answer) {
      collection->add(asked, parse_history(answer, cluster_id, asked.id));
    };
    environment.members->ask(member, question, kHistoryRequestTimeout, on_answer);
  }
}

}  // namespace member
