#include "peer/metrics.h"

namespace peer {

Metrics::Metrics(base::metrics::Registry& to) : registry(to) {
  registry.before_expose([this] { remove_unheld(); });
}

Metrics::Hold Metrics::hold(const std::string& local, const std::string& remote) {
  Hold held = holds_.try_emplace({local, remote}, std::make_shared<char>()).first->second;
  remove_unheld();  // Nobody may ever ask for the page.
  return held;
}

void Metrics::remove_unheld() {
  std::erase_if(holds_, [this](const auto& entry) {
    if (entry.second.use_count() > 1) return false;
    const auto& [local, remote] = entry.first;
    active_peers.remove({local, remote});
    disconnected_peers.remove({local, remote});
    for (Counters* family : {&sent_bytes, &received_bytes, &sent_failures, &received_failures, &snapshot_send_success,
                             &snapshot_send_failures, &snapshot_receive_success, &snapshot_receive_failures}) {
      family->remove({remote});
    }
    for (Gauges* family : {&snapshot_send_inflights, &snapshot_receive_inflights}) family->remove({remote});
    for (Histograms* family : {&snapshot_send_duration, &snapshot_receive_duration, &round_trip_time}) family->remove({remote});
    return true;
  });
}

}  // namespace peer
