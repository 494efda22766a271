#include "member/observe/traffic.h"

#include <absl/strings/string_view.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "wire/method_kind.h"
#include "wire/reader.h"

namespace member {
namespace {

struct KeyAccess {
  std::string_view key;  // the first key of the request
  bool writes = false;
};

// The first field with that number; empty if there is none.
std::string_view find_bytes(std::string_view message, uint32_t field) {
  wire::Reader reader(message, 1);
  for (uint32_t tag = 0; reader.next(&tag);) {
    if (tag == wire::bytes_tag(field)) return reader.take_bytes();
    reader.skip(tag);
  }
  return {};
}

// A transaction is attributed to its first operation or, if it has none, to its first comparison.
KeyAccess first_access_of_txn(std::string_view txn) {
  constexpr uint32_t kCompare = 1, kSuccess = 2, kFailure = 3, kComparedKey = 3, kRange = 1, kTxn = 4;
  for (uint32_t branch = kSuccess; branch <= kFailure;) {
    wire::Reader op(find_bytes(txn, branch), 1);
    uint32_t tag = 0;
    if (!op.next(&tag)) {
      ++branch;
      continue;
    }
    const std::string_view request = op.take_bytes();
    if (tag != wire::bytes_tag(kTxn)) return {find_bytes(request, 1), tag != wire::bytes_tag(kRange)};
    txn = request;  // nested transaction
    branch = kSuccess;
  }
  return {find_bytes(find_bytes(txn, kCompare), kComparedKey), false};
}

constexpr std::string_view kService = "/etcdserverpb.KV/";

// Returns false if the call has no key.
bool read_call(const rpc::FinishedUnary& call, KeyAccess* access) {
  if (!call.context.path.starts_with(kService)) return false;
  const std::string_view method = call.context.path.substr(kService.size());
  if (method == "Compact") return false;
  if (method == "Txn") {
    *access = first_access_of_txn(call.request);
  } else {
    *access = {find_bytes(call.request, 1), method != "Range"};
  }
  return true;
}

std::string_view method_name(std::string_view path) { return path.substr(path.rfind('/') + 1); }

// For a call without a key.
bool counts_as_write(std::string_view path) {
  static constexpr auto kReads =
      std::to_array<std::string_view>({"Alarm", "AuthStatus", "Authenticate", "Check", "Hash", "HashKV", "Leader", "Status"});
  return wire::method_kind(path) == wire::MethodKind::kRunOnce && !std::ranges::contains(kReads, method_name(path));
}

}  // namespace

// The fuller the table, the shallower a folder must be to get its own entry.
Traffic::Folder& Traffic::folder_of(std::string_view key) {
  std::array<size_t, kDepthMax + 1> ends{};
  size_t depth = 0;
  for (size_t at = 0; depth < kDepthMax; ends[++depth] = at) {
    at = key.find('/', at);
    if (at == std::string_view::npos || at >= kNameBytesMax) break;
    ++at;
  }
  for (; depth > 0; --depth) {
    const std::string_view name = key.substr(0, ends[depth]);
    const auto found = current_window_.find(absl::string_view(name.data(), name.size()));
    if (found != current_window_.end()) return found->second;
    if (current_window_.size() < kFoldersMax - (kFoldersMax >> (kDepthMax + 1 - depth))) {
      return current_window_[std::string(name)];
    }
  }
  return current_window_[std::string()];
}

int64_t Traffic::next_weight() {
  const uint64_t number = calls_++;
  if (number < kUnsampledCallsMax) return 1;
  // Sample at a random position, so that periodic call patterns keep their true shares.
  if (number % kSampleInterval == 0) sample_offset_ = random_.below(kSampleInterval);
  return number % kSampleInterval == sample_offset_ ? kSampleInterval : 0;
}

void Traffic::add_load(Folder& part, std::string user, std::string_view peer, const Folder& load) {
  if (current_users_.size() >= kUsersMax && !current_users_.contains(user)) user.clear();
  for (Folder* const folder : {&part, &current_users_[user]}) {
    folder->reads += load.reads;
    folder->writes += load.writes;
    folder->failures += load.failures;
    folder->bytes_in += load.bytes_in;
    folder->bytes_out += load.bytes_out;
    const size_t bit = std::hash<std::string_view>()(peer) % (64 * folder->clients.size());
    folder->clients[bit / 64] |= uint64_t{1} << (bit % 64);
  }
}

void Traffic::count_folder(const rpc::FinishedUnary& call) {
  const int64_t weight = next_weight();
  if (weight == 0 || call.context.path == "/browsepb.Browse/Traffic") return;
  KeyAccess access;
  const bool has_key = read_call(call, &access);
  Folder load;
  ((has_key ? access.writes : counts_as_write(call.context.path)) ? load.writes : load.reads) = weight;
  load.failures = call.status.ok() ? 0 : weight;
  load.bytes_in = weight * call.request.size();
  load.bytes_out = weight * (call.source != nullptr ? call.source->size() : call.response.size());
  if (has_key) return add_load(folder_of(access.key), user_of(call), call.context.peer, load);
  // Some of these calls need no login, so their token has not been verified.
  add_load(current_methods_[std::string(method_name(call.context.path))],
           clients_.user_of(call.context).substr(0, kNameBytesMax), call.context.peer, load);
}

void Traffic::count_renewal(const rpc::CallContext& context, const std::string& user) {
  clients_.count(context, user);
  const int64_t weight = polling_.active ? next_weight() : 0;
  if (weight == 0) return;
  add_load(current_methods_["LeaseKeepAlive"], clients_.user_of(context).substr(0, kNameBytesMax), context.peer,
           {.writes = weight});
}

// An invalid token names no user, and a second lookup would log it again.
std::string Traffic::user_of(const rpc::FinishedUnary& call) const {
  return call.status.code() == base::Code::kUnauthenticated ? "" : name_of_(call.context).substr(0, kNameBytesMax);
}

void Traffic::record_slow_call(const rpc::FinishedUnary& call) {
  // These calls wait on purpose: for a window to end, or for other members.
  if (call.context.path == "/browsepb.Browse/Traffic" || call.context.path == "/browsepb.Browse/Members") return;
  if (slow_.size() == kSlowMax) slow_.pop_back();
  KeyAccess access;
  const bool has_key = read_call(call, &access);
  slow_.insert(std::ranges::upper_bound(slow_, call.took, std::greater<>(), &SlowCall::took),
               {std::string(call.context.path), std::string(access.key.substr(0, kNameBytesMax)),
                std::string(call.context.peer), has_key ? user_of(call) : "", call.took, clock_.now()});
}

void Traffic::end_window() {
  clients_.end_window();
  const base::Instant now = clock_.now();
  std::erase_if(slow_, [now](const SlowCall& call) { return now - call.ended > kSlowCallRetention; });
  if (!polling_.active || now - polling_.began < kWindow / 2) return;
  last_window_length_ = now - std::exchange(polling_.began, now);
  last_window_.swap(current_window_);
  last_users_ = std::exchange(current_users_, {});
  last_methods_ = std::exchange(current_methods_, {});
  if (now - polling_.last > kIdleTimeout) {
    polling_.active = false;
    last_window_length_ = {};
    last_window_.clear();
    last_users_.clear();
    last_methods_.clear();
  }
  current_window_.clear();
  calls_ = 0;
  for (auto& ready : std::exchange(polling_.waiting, {})) ready();
}

void Traffic::poll(std::move_only_function<void()> ready) const {
  polling_.last = clock_.now();
  if (!polling_.active) polling_.began = polling_.last;
  polling_.active = true;
  if (last_window_length_.count() > 0 || stopped_) return ready();
  polling_.waiting.push_back(std::move(ready));
}

void Traffic::stop() {
  stopped_ = true;
  for (auto& ready : std::exchange(polling_.waiting, {})) ready();
}

void Traffic::Folder::write_to(browsepb::FolderTraffic& out) const {
  out.set_reads(reads);
  out.set_failures(failures);
  out.set_writes(writes);
  out.set_bytes_in(static_cast<int64_t>(bytes_in));
  out.set_bytes_out(static_cast<int64_t>(bytes_out));
  for (const uint64_t bits : clients) out.add_clients(bits);
}

void Traffic::report(browsepb::TrafficResponse& response) const {
  using std::chrono::duration_cast;
  response.set_window_ms(duration_cast<std::chrono::milliseconds>(last_window_length_).count());
  for (const auto& [name, folder] : last_window_) {
    browsepb::FolderTraffic& out = *response.add_folders();
    out.set_folder(name);
    folder.write_to(out);
  }
  for (const auto& [name, load] : last_methods_) {
    browsepb::FolderTraffic& out = *response.add_methods();
    out.set_folder(name);
    load.write_to(out);
  }
  for (const auto& [name, load] : last_users_) {
    browsepb::UserTraffic& out = *response.add_users();
    out.set_user(name);
    load.write_to(*out.mutable_load());
  }
  for (const SlowCall& call : slow_) {
    browsepb::SlowCall& out = *response.add_slowest();
    out.set_method(call.method);
    out.set_key(call.key);
    out.set_client(call.client);
    out.set_user(call.user);
    out.set_took_us(duration_cast<std::chrono::microseconds>(call.took).count());
    out.set_ago_ms(duration_cast<std::chrono::milliseconds>(clock_.now() - call.ended).count());
  }
}

}  // namespace member
