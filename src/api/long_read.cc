#include "api/long_read.h"

#include <memory>
#include <string_view>
#include <utility>

#include "api/parts.h"
#include "base/fiber.h"
#include "member/errors.h"
#include "rpc/unnamed_certificate.h"

namespace api {
namespace {

using member::SlotPool;

// The first slot that a permit lacks, and its pool. Both are null if the permit is complete.
std::pair<SlotPool::Slot*, SlotPool*> missing_slot(member::ReadSlots& pools, mvcc::SortSize sort, ReadPermit& permit) {
  if (permit.read == nullptr) return {&permit.read, &pools.reads};
  if (sort == mvcc::SortSize::kLargeOutput && permit.sorted_response == nullptr) {
    return {&permit.sorted_response, &pools.sorted_responses};
  }
  if (sort != mvcc::SortSize::kSmall && permit.sort == nullptr) return {&permit.sort, &pools.sorts};
  return {nullptr, nullptr};
}

// Takes the slots one after the other.
struct ReadAdmission : std::enable_shared_from_this<ReadAdmission> {
  ReadAdmission(member::ReadSlots& p, member::ClientKey c, mvcc::SortSize s, std::function<bool()> w,
                std::function<void(ReadPermit)> a)
      : slots(p), client(c), sort(s), still_needed(std::move(w)), admitted(std::move(a)) {}

  void take_next() {
    const auto [slot, pool] = missing_slot(slots, sort, permit);
    if (slot == nullptr) return admitted(std::move(permit));
    pool->take(client, still_needed, [self = shared_from_this(), target = slot](SlotPool::Slot granted) {
      if (granted == nullptr || !self->still_needed()) return self->admitted({});
      *target = std::move(granted);
      self->take_next();
    });
  }

  member::ReadSlots& slots;
  const member::ClientKey client;
  const mvcc::SortSize sort;
  const std::function<bool()> still_needed;
  const std::function<void(ReadPermit)> admitted;
  ReadPermit permit;
};

}  // namespace

member::ClientKey client_of(const member::Caller& caller) {
  std::string_view name = caller.who.user;
  const rpc::CallContext& context = *caller.context;
  if (name.empty() && context.tls_common_name != rpc::kUnnamedCertificate) name = context.tls_common_name;
  return member::ClientKey::of(name, context.peer, context.connection);
}

ReadPermit try_admit_read(member::ReadSlots& slots, member::ClientKey client, mvcc::SortSize sort) {
  ReadPermit permit;
  for (;;) {
    const auto [slot, pool] = missing_slot(slots, sort, permit);
    if (slot == nullptr) return permit;
    *slot = pool->try_take(client);
    if (*slot == nullptr) return {};
  }
}

void admit_read(member::ReadSlots& slots, member::ClientKey client, mvcc::SortSize sort,
                const std::function<bool()>& still_needed, const std::function<void(ReadPermit)>& admitted) {
  std::make_shared<ReadAdmission>(slots, client, sort, still_needed, admitted)->take_next();
}

void run_long_read(const KvParts& parts, LongRead read, ReadPermit permit) {
  struct Job {
    LongRead read;
    ReadPermit permit;
    base::Status status;
  };
  const auto job = std::make_shared<Job>(Job{std::move(read), {}, base::Status(base::Code::kCancelled, "context canceled")});
  const auto work = [job] {
    base::Status status = job->read.work();
    if (!base::Fiber::cancelled()) job->status = std::move(status);  // Otherwise the result may be incomplete.
  };
  const auto finish = [&parts, job] {
    if (job->status.code() == base::Code::kCancelled) job->status = read_aborted_error(parts.consensus);
    std::exchange(job->read.done, nullptr)(job->status, std::exchange(job->permit, {}));
  };
  const auto start = [&parts, job, work, finish](ReadPermit granted) {
    job->permit = std::move(granted);
    job->permit ? parts.turns.add_long(work, job->read.still_needed, finish, job->read.client) : finish();
  };
  if (permit) return start(std::move(permit));
  admit_read(parts.read_slots, job->read.client, job->read.sort, job->read.still_needed, start);
}

base::Status read_aborted_error(const member::Consensus& consensus) {
  if (consensus.stopping()) return member::errors::stopped();
  return base::Status(base::Code::kUnavailable, "etcdserver: the read was aborted");
}

}  // namespace api
