// What clients ask a member for, by folder, and their slowest calls: for `etcdctl top`. Folders are counted only while somebody
// looks: windows of a few seconds, one after the other, of which the last whole one is told. Of many calls one in sixteen is
// looked at and stands for the others. Memory is fixed: once there are many folders, further ones are added to the folder above
// them, so that the sums stay true. Owner: core loop.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <array>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/rng.h"
#include "browse.pb.h"
#include "rpc/server.h"

namespace member {

class Traffic {
 public:
  static constexpr base::Duration kWindow = std::chrono::seconds(2);
  static constexpr base::Duration kSlowKept = std::chrono::minutes(1);
  static constexpr size_t kFoldersMax = 512;
  static constexpr size_t kDepthMax = 4;  // "/registry/pods/default/"
  static constexpr size_t kNameBytesMax = 200;
  static constexpr size_t kSlowMax = 16;
  static constexpr base::Duration kAskedMax = std::chrono::seconds(15);  // whoever did not ask for so long has gone
  static constexpr uint64_t kCallsEach = 2048;                           // in a window; of further ones each kOneOf-th counts
  static constexpr uint64_t kOneOf = 16;

  explicit Traffic(const base::Clock& clock) : clock_(clock) {}

  // A call has its answer. Costs two comparisons while nobody looks.
  void count(const rpc::FinishedUnary& call) {
    if (interest_.is_there) count_folder(call);
    if (slow_.size() < kSlowMax || call.took > slow_.back().took) keep(call);
  }
  // To be called each kWindow.
  void end_window();
  // Somebody looks. Calls `told` once there is something to tell(): at once, unless nobody has looked lately.
  void look(std::function<void()> told) const;
  void tell(browsepb::TrafficResponse& response) const;
  // Nobody is kept waiting any more.
  void stop();

 private:
  // Connections: bits that they are hashed to.
  using Clients = std::array<uint64_t, 8>;
  struct Folder {
    int64_t reads = 0, writes = 0;
    uint64_t bytes_in = 0, bytes_out = 0;
    Clients clients{};
  };
  struct Slow {
    std::string method, key, client;
    base::Duration took;
    base::Instant ended;
  };
  using Folders = absl::flat_hash_map<std::string, Folder>;

  // Those who look change nothing that is told, only whether it is counted.
  struct Interest {
    bool is_there = false;
    base::Instant last{}, began{};  // `began`: the window
    std::vector<std::function<void()>> waiting;
  };

  void count_folder(const rpc::FinishedUnary& call);
  Folder& folder_of(std::string_view key);
  void keep(const rpc::FinishedUnary& call);

  const base::Clock& clock_;
  mutable Interest interest_;
  bool stopped_ = false;
  base::Duration counted_{0};  // how long the last window was; 0: there is none
  uint64_t calls_ = 0;         // in this window
  uint64_t chosen_ = 0;        // of the present kOneOf calls, the one that counts
  base::Rng random_{1};
  Folders counting_, last_;
  std::vector<Slow> slow_;  // the slowest first
};

}  // namespace member
