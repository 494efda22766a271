#include "modes/ctl/key_completion.h"

#include <unistd.h>

#include <algorithm>
#include <future>
#include <set>
#include <sstream>

#include "client/key_requests.h"
#include "modes/ctl/browse/folder_walk.h"
#include "modes/ctl/print/readable.h"

namespace ctl {
namespace {

constexpr base::Duration kCompletionTimeout = std::chrono::milliseconds(1500);
constexpr int64_t kCompletionPageKeys = 32;
constexpr size_t kCompletionsMax = 256;

// Ends the process, because a name lookup cannot be cancelled.
[[noreturn]] void offer_nothing() {
  constexpr std::string_view kNoFiles = ":4\n";
  (void)!::write(STDOUT_FILENO, kNoFiles.data(), kNoFiles.size());
  ::_exit(0);
}

// A folder costs at most one request. After `enough_at` or kCompletionsMax names, it reads only what shortens the names' common
// prefix, because the shell inserts that prefix.
std::vector<std::string> list_level(const RangeReader& read_range, const std::string& typed, base::Instant enough_at) {
  etcdserverpb::RangeRequest request;
  client::set_prefix(typed, request);
  request.set_keys_only(true);
  request.set_serializable(true);
  request.set_limit(kCompletionPageKeys);
  std::vector<std::string> names;
  for (;;) {
    etcdserverpb::RangeResponse page;
    if (!read_range(request, page).ok()) return {};
    size_t slash = std::string::npos;
    for (const mvccpb::KeyValue& pair : page.kvs()) {
      slash = pair.key().find('/', std::max<size_t>(typed.size(), 1));  // A leading slash ends no folder.
      std::string name = slash == std::string::npos ? pair.key() : pair.key().substr(0, slash + 1);
      if (names.empty() || names.back() != name) names.push_back(std::move(name));
    }
    if (!page.more() || page.kvs().empty()) return names;
    if (names.size() < kCompletionsMax && base::RealClock().now() < enough_at) {
      request.set_key(slash == std::string::npos ? names.back() + '\0' : client::prefix_range_end(names.back()));
    } else {
      const std::string common(names.front().begin(), std::ranges::mismatch(names.front(), names.back()).in1);
      request.set_key(client::prefix_range_end(common));
      if (request.key() == request.range_end()) return names;
    }
  }
}

std::vector<std::string> look_up_keys(Command& command, const std::string& typed, base::Duration timeout) {
  const base::Instant enough_at = base::RealClock().now() + timeout / 2;
  std::stringstream unused;
  Terminal nobody{unused, unused, unused};
  global_flags(command).may_prompt = false;
  Setup setup;
  if (prepare({command, {}, nobody}, setup).code != cli::kExitOk) return {};
  setup.config.quiet = true;
  setup.config.on_dialed = [&setup, down = std::set<std::string>()](const std::string& endpoint,
                                                                    const base::Status& outcome) mutable {
    if (!outcome.ok()) down.insert(endpoint);
    if (down.size() == setup.config.endpoints.size()) offer_nothing();
  };
  Connection connection;
  if (connect(setup.config, connection).code != cli::kExitOk) return {};
  return list_level(range_reader(connection, setup), typed, enough_at);
}

}  // namespace

std::vector<std::string> complete_key(Command& command, const std::string& typed) {
  const bool has_timeout_flag = cli::find_flag(command.visible_flags(), "command-timeout")->changed;
  const base::Duration timeout = has_timeout_flag ? global_flags(command).command_timeout : kCompletionTimeout;
  auto lookup = std::async(std::launch::async, [&] { return look_up_keys(command, typed, timeout); });
  if (lookup.wait_for(timeout) != std::future_status::ready) offer_nothing();
  std::vector<std::string> names = lookup.get();
  // Control characters would reach the terminal, and a leading dash would make a flag.
  std::erase_if(names, [](const std::string& name) {
    return escape_line(name) != name || name.find('\t') != std::string::npos || name.starts_with('-');
  });
  return names;
}

}  // namespace ctl
