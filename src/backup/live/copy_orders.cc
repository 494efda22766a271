#include "backup/live/copy_orders.h"

#include <deque>

#include "base/bytes.h"
#include "base/log.h"

namespace backup {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;

Result<CopyInfo> verify_copy(Archive& archive, const std::string& name) {
  const Result<std::unique_ptr<Reader>> reader = archive.read(name);
  if (!reader.ok()) return reader.status();
  CopyInfo copy{(*reader)->header().last, (*reader)->header().unix_ms, 0};
  for (;;) {
    const Result<Block> block = (*reader)->next_block();
    if (!block.ok()) return block.status();
    if (block->size == 0) return copy;
    copy.bytes += block->size;
  }
}

}  // namespace

struct CopyOrders::Job {
  CopyOrder order;
  Done done;
  std::deque<base::NodeId> members;  // the first one is being asked; empty: this member writes
  // --- of the first member ---
  int failures = 0;
  std::optional<uint64_t> bytes;  // nullopt: it has not accepted the order yet
  base::Instant progressed_at{};
};

const CopyOrder* CopyOrders::order() const { return job_ == nullptr ? nullptr : &job_->order; }

bool CopyOrders::is_remote() const { return job_ != nullptr && !job_->members.empty(); }

void CopyOrders::begin(const CopyOrder& order, bool locally, Done done) {
  VERIFY(job_ == nullptr);
  job_ = std::make_shared<Job>();
  job_->order = order;
  job_->done = std::move(done);
  if (!locally) {
    const base::NodeId leader = member_.state().leader;
    for (const base::NodeId peer : member_.peers()) {
      if (peer != leader) job_->members.push_back(peer);
    }
  }
  dispatch(std::shared_ptr(job_));
}

void CopyOrders::dispatch(const std::shared_ptr<Job>& job) {
  if (job != job_) return;
  if (!job->members.empty()) {
    return member_.send_request(job->members.front(), to_json(job->order), kOrderTimeout,
                                [this, job](const Result<std::string>& reply) { on_reply(job, reply); });
  }
  writer_.cancel();  // a copy that the previous writer had ordered
  writer_.begin({job->order.timeline, job->order.after == Index(0), std::nullopt},
                [this, job](const Result<Index>& index) { index.ok() ? read_back(job, *index) : finish(job, index.status()); });
}

void CopyOrders::try_next_member(const std::shared_ptr<Job>& job) {
  job->members.pop_front();
  job->failures = 0;
  job->bytes.reset();
  dispatch(job);
}

void CopyOrders::poll_later(const std::shared_ptr<Job>& job) {
  member_.loop().after(kOrderPollInterval, [this, job] { dispatch(job); });
}

void CopyOrders::on_reply(const std::shared_ptr<Job>& job, const Result<std::string>& text) {
  if (job != job_) return;
  if (!text.ok()) {
    const bool may_recover = job->bytes && text.status().code() != Code::kUnimplemented && ++job->failures < kOrderFailuresMax;
    return may_recover ? poll_later(job) : try_next_member(job);
  }
  const std::optional<CopyReply> reply = parse_copy_reply(*text);
  if (!reply) return try_next_member(job);
  if (!reply->refusal.empty()) {
    base::log::warn("a member declined to write the full copy of the backup",
                    {{"member-id", base::hex(job->members.front().value())}, {"error", reply->refusal}});
    return try_next_member(job);
  }
  if (reply->written != Index(0)) return read_back(job, reply->written);
  if (job->bytes != reply->bytes) job->progressed_at = member_.now();
  job->bytes = reply->bytes;
  job->failures = 0;
  member_.now() < job->progressed_at + kCopyStalledAfter ? poll_later(job) : try_next_member(job);
}

void CopyOrders::read_back(const std::shared_ptr<Job>& job, Index index) {
  Header header;
  header.kind = Kind::kCopy;
  header.cluster_id = job->order.cluster_id;
  header.timeline = job->order.timeline;
  header.first = index;
  const auto copy = std::make_shared<Result<CopyInfo>>(CopyInfo());
  io_.submit([copy, name = file_name(header)](Archive& archive) { *copy = verify_copy(archive, name); },
             [this, job, copy] {
               if (job != job_) return;
               if (copy->ok() || job->members.empty()) return finish(job, *copy);
               base::log::warn("cannot read back the full copy that another member wrote; writing one here",
                               {{"member-id", base::hex(job->members.front().value())}, {"error", copy->status()}});
               job->members.clear();
               dispatch(job);
             });
}

void CopyOrders::finish(const std::shared_ptr<Job>& job, const Result<CopyInfo>& copy) {
  VERIFY(job == job_);
  job_.reset();
  job->done(copy);
}

CopyReply CopyOrders::handle_order(const CopyOrder& order) {
  const auto refuse = [](std::string_view reason) { return CopyReply{std::string(reason), 0, Index(0)}; };
  if (order.cluster_id != member_.cluster_id()) return refuse("it belongs to another cluster");
  const bool is_same = accepted_timeline_ == order.timeline;
  if (job_ != nullptr || (writer_.running() && !is_same)) return refuse("it is busy with another full copy");
  if (writer_.running()) return {"", writer_.bytes(), Index(0)};
  if (const std::optional<Result<Index>> outcome = std::exchange(outcome_, std::nullopt); outcome && is_same) {
    if (!outcome->ok()) return refuse(outcome->status().text());
    if (outcome->value() > order.after) return {"", 0, outcome->value()};
  }
  const Index applied = member_.state().applied;
  if (applied < order.not_before || applied <= order.after) return {};  // it begins when it has caught up
  accepted_timeline_ = order.timeline;
  writer_.begin({order.timeline, order.after == Index(0), order.key_id}, [this](const Result<Index>& index) {
    outcome_ = index;
    if (index.ok()) base::log::info("wrote a full copy of the backup for another member", {{"index", index->value()}});
  });
  return {};
}

void CopyOrders::cancel() {
  if (job_ != nullptr && job_->members.empty()) writer_.cancel();
  job_.reset();
}

void CopyOrders::cancel_all() {
  job_.reset();
  writer_.cancel();
}

}  // namespace backup
