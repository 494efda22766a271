// Counts client requests by folder or method and by user, and keeps the slowest calls, for `etcdctl top` and the console. It
// counts only while a client polls, in windows of a few seconds; the last complete window is reported. Under heavy load one
// call in sixteen is sampled. When the table of folders fills up, new ones are counted under their parent, so totals stay
// correct. Only the table of connections (client_table.h) has no fixed size. Owner: core loop.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <array>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/rng.h"
#include "browse.pb.h"
#include "member/observe/client_table.h"
#include "rpc/server.h"

namespace member {

class Traffic {
 public:
  static constexpr base::Duration kWindow = std::chrono::seconds(2);
  static constexpr base::Duration kSlowCallRetention = std::chrono::minutes(1);
  static constexpr size_t kFoldersMax = 512;
  static constexpr size_t kUsersMax = 256;  // further ones count as having no name
  static constexpr size_t kDepthMax = 4;    // "/registry/pods/default/"
  static constexpr size_t kNameBytesMax = 200;
  static constexpr size_t kSlowMax = 16;
  static constexpr base::Duration kIdleTimeout = std::chrono::seconds(15);  // counting stops this long after the last poll
  static constexpr uint64_t kUnsampledCallsMax = 2048;  // per window; beyond that, one in kSampleInterval is sampled
  static constexpr uint64_t kSampleInterval = 16;

  // The name of a call's client, or "". It is asked only for the calls that are recorded.
  using NameOf = std::function<std::string(const rpc::CallContext&)>;

  Traffic(const base::Clock& clock, NameOf name_of) : clock_(clock), name_of_(std::move(name_of)) {}

  // Records a finished call. Costs two comparisons while no client polls.
  void count(const rpc::FinishedUnary& call) {
    if (polling_.active) count_folder(call);
    if (slow_.size() < kSlowMax || call.took > slow_.back().took) record_slow_call(call);
  }
  // Records a message of a keep-alive stream.
  void count_renewal(const rpc::CallContext& context, const std::string& user);
  // Unlike the other figures, these are always collected.
  ClientTable& clients() { return clients_; }
  // To be called each kWindow.
  void end_window();
  // Records a poll. Calls `ready` as soon as report() has a complete window: at once if counting is already on.
  void poll(std::move_only_function<void()> ready) const;
  void report(browsepb::TrafficResponse& response) const;
  // Releases all waiting polls, now and from now on.
  void stop();

 private:
  // A bitmap that connections are hashed into.
  using Clients = std::array<uint64_t, 8>;
  struct Folder {
    int64_t reads = 0, writes = 0, failures = 0;
    uint64_t bytes_in = 0, bytes_out = 0;
    Clients clients{};

    void write_to(browsepb::FolderTraffic& out) const;
  };
  struct SlowCall {
    std::string method, key, client, user;
    base::Duration took;
    base::Instant ended;
  };
  using Folders = absl::flat_hash_map<std::string, Folder>;

  // Polling does not change the figures, only whether they are collected.
  struct Polling {
    bool active = false;
    base::Instant last{}, began{};  // the last poll; the start of the window
    std::vector<std::move_only_function<void()>> waiting;
  };

  void count_folder(const rpc::FinishedUnary& call);
  // For how many calls the next one counts; 0: it is not sampled.
  int64_t next_weight();
  // Adds `load` to `part` and to the user.
  void add_load(Folder& part, std::string user, std::string_view peer, const Folder& load);
  Folder& folder_of(std::string_view key);
  std::string user_of(const rpc::FinishedUnary& call) const;
  void record_slow_call(const rpc::FinishedUnary& call);

  const base::Clock& clock_;
  const NameOf name_of_;
  ClientTable clients_{clock_};
  mutable Polling polling_;
  bool stopped_ = false;
  base::Duration last_window_length_{0};  // length of the last window; 0: none
  uint64_t calls_ = 0;                    // in this window
  uint64_t sample_offset_ = 0;            // which of the current kSampleInterval calls is sampled
  base::Rng random_{1};
  Folders current_window_, last_window_;
  Folders current_users_, last_users_;  // by name
  Folders current_methods_, last_methods_;
  std::vector<SlowCall> slow_;  // the slowest first
};

}  // namespace member
