// The verdict of `etcdutl rehearse`: whether the switch is safe, what was not checked, and the commands for this cluster. Pure.
#pragma once

#include <optional>
#include <ostream>
#include <string>
#include <vector>

#include "backup/rehearsal/rehearsal.h"
#include "modes/utl/flag_review.h"

namespace cli::utl {

struct SwitchReport {
  backup::Rehearsal rehearsal;
  std::optional<FlagReview> flags;
  std::string failed_start;           // what the plan of a start does instead of running
  std::vector<std::string> releases;  // as the operator stated them

  std::vector<std::string> obstacles;
  std::vector<std::string> missing;      // checks that can stop a switch, and for which the inputs did not suffice
  std::vector<std::string> not_checked;  // those, and what a rehearsal never checks
  std::vector<std::string> there, back;  // lines of a shell script; a step by hand is a comment

  enum class Verdict : uint8_t { kSafe, kIncomplete, kUnsafe };
  Verdict verdict() const {
    return !obstacles.empty() ? Verdict::kUnsafe : missing.empty() ? Verdict::kSafe : Verdict::kIncomplete;
  }
};

// Whether the switch keeps the way back only with --hold-cluster-version.
bool needs_hold(const backup::Rehearsal& rehearsal);

// Fills in the second group of fields from the first.
void judge(SwitchReport& report);

void print_report(const SwitchReport& report, std::ostream& out);
void print_report_json(const SwitchReport& report, std::ostream& out);

}  // namespace cli::utl
