// The subcommands of `etcdctl member` that check the quorum, and that run several membership changes in a safe order. They use
// only etcd's API for the changes, so they also work with Go members.
#pragma once

#include <iosfwd>
#include <memory>
#include <string>

#include "base/clock.h"
#include "cli/command.h"
#include "rpc.pb.h"

namespace ctl {

inline constexpr base::Duration kNewMemberWaitDefault = std::chrono::minutes(10);

std::unique_ptr<cli::Command> make_can_stop_command();
std::unique_ptr<cli::Command> make_replace_command();
std::unique_ptr<cli::Command> make_retire_command();

// `member add --learner --promote`. `peer_urls` is comma-separated.
cli::Exit add_and_promote(const cli::Invocation& invocation, const std::string& name, const std::string& peer_urls,
                          base::Duration wait_timeout);

// Prints the settings that the new member must be started with.
void print_environment(const std::string& name, const std::string& urls, const etcdserverpb::MemberAddResponse& response,
                       std::ostream& out);

}  // namespace ctl
