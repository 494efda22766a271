#include "member/integrity/checksum_votes.h"

#include <algorithm>

#include "base/bytes.h"

namespace member {
namespace {

using base::Index;
using base::NodeId;

constexpr size_t kChecksumsHeaderBytes = 36, kChecksumBytes = 4;

}  // namespace

std::string encode_checksums(uint64_t cluster_id, NodeId member, const ChecksumReport& report) {
  std::string body;
  body.reserve(kChecksumsHeaderBytes + kChecksumBytes * report.run.checksums.size());
  for (const uint64_t number : {cluster_id, member.value(), report.run.first.value()}) base::append_be64(body, number);
  base::append_be64(body, static_cast<uint64_t>(report.revision));
  base::append_be32(body, static_cast<uint32_t>(report.standing));
  for (const uint32_t checksum : report.run.checksums) base::append_be32(body, checksum);
  return body;
}

std::optional<ChecksumReport> decode_checksums(uint64_t cluster_id, NodeId member, std::string_view body) {
  if (body.size() < kChecksumsHeaderBytes || body.size() % kChecksumBytes != 0) return std::nullopt;
  if (base::load_be64(&body[0]) != cluster_id || base::load_be64(&body[8]) != member.value()) return std::nullopt;
  ChecksumReport report;
  report.run.first = Index(base::load_be64(&body[16]));
  report.revision = static_cast<int64_t>(base::load_be64(&body[24]));
  const uint32_t standing = base::load_be32(&body[32]);
  if (standing > static_cast<uint32_t>(Standing::kDiverged)) return std::nullopt;
  report.standing = static_cast<Standing>(standing);
  for (size_t at = kChecksumsHeaderBytes; at < body.size(); at += kChecksumBytes) {
    report.run.checksums.push_back(base::load_be32(&body[at]));
  }
  return report;
}

void Votes::add(Standing standing, uint32_t value, uint32_t own_value) {
  if (standing != Standing::kWitness) return;
  if (value == own_value) {
    ++for_;
  } else {
    against_.push_back(value);
  }
}

// A single voter cannot outvote a learner: either of the two may be the damaged one.
size_t Votes::votes_to_outvote() const { return std::max<size_t>(voters_ / 2 + 1, 2); }

bool Votes::is_outvoted() const {
  return std::ranges::any_of(against_, [this](uint32_t value) {
    return static_cast<size_t>(std::ranges::count(against_, value)) >= votes_to_outvote();
  });
}

ChecksumVerdict judge_checksums(const ChecksumRun& own, bool is_voter, bool is_copy,
                                const std::vector<VoterChecksums>& others) {
  ChecksumVerdict verdict;
  verdict.undecided_from = own.end();
  for (Index index = own.first; index < own.end(); ++index) {
    Votes votes(others.size() + (is_voter ? 1 : 0), is_voter && !is_copy);
    size_t lagging = 0, unreachable = 0;
    bool differs = false;
    for (const VoterChecksums& other : others) {
      if (!other.reachable) ++unreachable;
      if (!other.report || other.report->standing == Standing::kDiverged || index < other.report->run.first) continue;
      if (index >= other.report->run.end()) {
        ++lagging;
        continue;
      }
      votes.add(other.report->standing, other.report->run.at(index), own.at(index));
      differs = differs || other.report->run.at(index) != own.at(index);
    }
    if (votes.is_outvoted()) {
      verdict.outvoted_at = index;
      break;
    }
    if (votes.has_majority()) continue;
    if (lagging > 0 || votes.may_be_outvoted(unreachable)) verdict.undecided_from = std::min(verdict.undecided_from, index);
    // A voter that lags will settle the difference soon; one that is down may never.
    if (differs && lagging == 0 && !verdict.disputed_at) verdict.disputed_at = index;
  }
  return verdict;
}

Agreement compare_checksums(const ChecksumRun& a, const ChecksumRun& b) {
  const Index first = std::max(a.first, b.first), end = std::min(a.end(), b.end());
  for (Index index = first; index < end; ++index) {
    if (a.at(index) != b.at(index)) return Agreement::kDiffers;
  }
  return first < end ? Agreement::kAgrees : Agreement::kUnknown;
}

}  // namespace member
