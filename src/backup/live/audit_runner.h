// Runs the Auditor periodically on a thread of its own, and keeps its verdict. Every member with --backup-url does this,
// because each has its own URL and key file. Owner: core loop.
#pragma once

#include <functional>
#include <memory>

#include "backup/live/auditor.h"
#include "backup/live/io_worker.h"
#include "backup/live/local_member.h"

namespace backup {

// Between audits on the writer, which repairs what it finds, and on the other members: while the backup grows, and otherwise.
inline constexpr auto kBusyAuditInterval = std::chrono::seconds(5), kOtherBusyAuditInterval = std::chrono::seconds(15);
inline constexpr auto kWriterAuditInterval = std::chrono::seconds(30), kOtherAuditInterval = std::chrono::seconds(45);
inline constexpr auto kAuditRetry = std::chrono::seconds(2);  // doubles up to kAuditRetryMax while the verdict is bad
inline constexpr auto kAuditRetryMax = std::chrono::seconds(10);
// An audit that takes longer makes the verdict bad.
inline constexpr auto kAuditOverdueAfter = std::chrono::seconds(30);
// The listing of an append-only store keeps growing. Its size limits how often it is read, and extends the deadline.
inline constexpr auto kAuditTimePerFile = std::chrono::milliseconds(2);

class AuditRunner {
 public:
  using OnResult = std::function<void(const AuditRequest&, const AuditResult&)>;
  AuditRunner(LocalMember& member, IoWorker& io, OnResult on_result)
      : member_(member), io_(io), on_result_(std::move(on_result)) {}

  // Starts an audit if one is due; fills in the time. Call regularly.
  void step(AuditRequest request);
  // The backup has changed: discards the result of a running audit and makes the next one due.
  void invalidate();

  // Ok if the last audit found the backup restorable.
  base::Status verdict() const;
  // When the last audit with a good verdict started; 0: never.
  int64_t passed_at_ms() const { return passed_at_ms_; }

 private:
  base::Duration interval(bool is_busy, bool is_writer) const;
  void finish(const AuditRequest& request, const AuditResult& result);

  LocalMember& member_;
  IoWorker& io_;
  const OnResult on_result_;
  const std::shared_ptr<Auditor> auditor_ = std::make_shared<Auditor>();  // used on the worker's thread
  base::Status verdict_{base::Code::kUnavailable, "the backup has not been read back yet"};
  int64_t passed_at_ms_ = 0;
  bool running_ = false, is_due_ = true, has_unread_copy_ = false, is_rewound_ = false;
  base::Instant began_{}, finished_{};
  base::Duration retry_{kAuditRetry}, listing_time_{};
  base::Index audited_reach_;
};

}  // namespace backup
