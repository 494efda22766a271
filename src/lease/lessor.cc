#include "lease/lessor.h"

#include <absl/container/btree_map.h>

#include <algorithm>
#include <functional>

#include "base/bytes.h"
#include "base/fiber.h"
#include "base/verify.h"
#include "storage/backend.h"
#include "storage/keyspace.h"
#include "wire/lease_row.h"

namespace lease {
namespace {

using base::Code;
using base::Result;
using base::Status;
using storage::Bucket;

std::string row_key(LeaseId id) {
  std::string key;
  base::append_be64(key, static_cast<uint64_t>(id.value()));
  return key;
}

Status not_found() { return Status(Code::kNotFound, "etcdserver: requested lease not found"); }

Duration seconds(int64_t count) { return std::chrono::seconds(count); }

// In the place of the next checkpoint's time: one is on its way into the log.
constexpr Instant kTold = Instant::min();

constexpr uint64_t kGoldenRatio = 0x9e3779b97f4a7c15;

// The id checksum is the sum of these terms. They are not linear, so that {1, 4} and {2, 3} differ.
uint64_t checksum_term(LeaseId id) {
  const uint64_t product = static_cast<uint64_t>(id.value()) * kGoldenRatio;
  return (product ^ product >> 32) * kGoldenRatio;
}

}  // namespace

Lessor::Lessor(storage::Backend& backend, Options options) : backend_(backend), options_(options) {}
Lessor::~Lessor() = default;

Result<std::unique_ptr<LessorImage>> LessorImage::read(const storage::View& view, int64_t ttl_seconds_min) {
  std::vector<std::pair<LeaseId, std::unique_ptr<Lessor::Lease>>> leases;
  const std::unique_ptr<storage::EngineIterator> rows = view.iterate();
  const std::string end = storage::bucket_end(Bucket::kLease);
  for (rows->seek(storage::row_key(Bucket::kLease, "")); rows->valid() && rows->key() < end; rows->next()) {
    wire::LeaseRow row;
    const std::string_view key = rows->key().substr(1);
    if (key.size() != 8 || !wire::parse(rows->value(), row)) {
      return Status(Code::kDataLoss, "lease: backend row " + base::hex_bytes(key) + " does not parse as a lease");
    }
    auto lease = std::make_unique<Lessor::Lease>();
    lease->ttl_s = std::max(row.ttl_s, ttl_seconds_min);
    lease->remaining_ttl_s = row.remaining_ttl_s;
    leases.emplace_back(LeaseId(row.id), std::move(lease));
  }
  if (!rows->status().ok()) return rows->status();
  auto image = std::make_unique<LessorImage>();
  image->leases_.reserve(leases.size());
  for (auto& [id, lease] : leases) image->leases_[id] = std::move(lease);
  for (const auto& [id, lease] : image->leases_) image->id_checksum_ += checksum_term(id);
  return image;
}

void LessorImage::attach(LeaseId id, std::string_view key) { Lessor::attach_in(leases_, id, key); }

std::unique_ptr<LessorImage> Lessor::restart(std::unique_ptr<LessorImage> image) {
  leases_.swap(image->leases_);
  std::swap(id_checksum_, image->id_checksum_);
  deadlines_.clear();
  checkpoints_.clear();
  primary_ = false;
  return image;
}

base::Result<int64_t> Lessor::grant(LeaseId id, int64_t ttl_s, Instant now) {
  if (id == base::kNoLease) return not_found();
  if (ttl_s > kTtlSecondsMax) return Status(Code::kOutOfRange, "etcdserver: too large lease TTL");
  if (leases_.contains(id)) return Status(Code::kFailedPrecondition, "etcdserver: lease already exists");
  auto lease = std::make_unique<Lease>();
  lease->ttl_s = std::max(ttl_s, options_.ttl_seconds_min);
  Lease& granted = *lease;
  leases_.emplace(id, std::move(lease));
  id_checksum_ += checksum_term(id);
  if (primary_) start(id, granted, to_lease_time(now));
  write(id, granted);
  return granted.ttl_s;
}

base::Result<std::vector<std::string>> Lessor::keys(LeaseId id) const {
  const auto found = leases_.find(id);
  if (found == leases_.end()) return not_found();
  return std::vector<std::string>(found->second->keys.begin(), found->second->keys.end());
}

void Lessor::for_each_key(LeaseId id, const std::function<bool(std::string_view key)>& visit) const {
  const auto found = leases_.find(id);
  if (found == leases_.end()) return;
  for (const std::string& key : found->second->keys) {
    if (!visit(key)) return;
  }
}

std::vector<std::string> Lessor::keys_behind(LeaseId id, std::string_view after, size_t count_max) const {
  std::vector<std::string> out;
  const auto found = leases_.find(id);
  if (found == leases_.end()) return out;
  const absl::btree_set<std::string>& keys = found->second->keys;
  for (auto at = keys.upper_bound(std::string(after)); at != keys.end() && out.size() < count_max; ++at) out.push_back(*at);
  return out;
}

void Lessor::erase(LeaseId id) {
  if (leases_.erase(id) != 0) id_checksum_ -= checksum_term(id);  // Its marks in the heaps are stale from now on.
  storage::erase_row(backend_, Bucket::kLease, row_key(id));
}

void Lessor::checkpoint(LeaseId id, int64_t remaining_ttl_s, Instant now) {
  const auto found = leases_.find(id);
  if (found == leases_.end()) return;
  found->second->remaining_ttl_s = remaining_ttl_s;
  found->second->checkpoint_at = Instant::max();
  // What is taken back was perhaps written while that was still told to be kept.
  if (options_.persist_checkpoints || remaining_ttl_s == 0) write(id, *found->second);
  if (primary_) schedule_checkpoint(id, *found->second, to_lease_time(now));
}

void Lessor::attach_in(LeaseMap& leases, LeaseId id, std::string_view key) {
  const auto found = leases.find(id);
  if (found != leases.end()) found->second->keys.emplace(key);
}

void Lessor::attach(LeaseId id, std::string_view key) { attach_in(leases_, id, key); }

void Lessor::detach(LeaseId id, std::string_view key) {
  const auto found = leases_.find(id);
  if (found != leases_.end()) found->second->keys.erase(std::string(key));
}

// Lets a fiber's turn end in time. A lease looked at is a tenth of a microsecond or two, a comparison less.
class Lessor::Pace {
 public:
  void step() {
    if (++steps_ % 8 == 0) base::Fiber::worked(1);
  }

 private:
  size_t steps_ = 0;
};

void Lessor::promote(Instant now, Duration extend) {
  demote();
  now = to_lease_time(now);
  const uint64_t demotions = demotions_;
  Pace pace;
  std::vector<Mark> deadlines;
  std::vector<Lease*> leases;  // in the same order
  deadlines.reserve(leases_.size());
  leases.reserve(leases_.size());
  for (const auto& [id, lease] : leases_) {
    lease->expiry = end_of(*lease, now, extend);
    deadlines.push_back({lease->expiry, id});
    leases.push_back(lease.get());
    schedule_checkpoint(id, *lease, now);
    pace.step();
  }
  if (leases.size() >= kRevokesPerSecond) spread_pile_ups(leases, deadlines, pace);
  std::make_heap(deadlines.begin(), deadlines.end(), [&pace](const Mark& a, const Mark& b) {
    pace.step();
    return a > b;
  });
  if (demotions != demotions_) return demote();
  deadlines_ = std::move(deadlines);
  primary_ = true;
}

// Leases that would end together, beyond three quarters of what a second of revokes takes, end one after the other, so that a
// restart does not bring all ends down on the same instant. Of 3000 that end after 10 s, 750 do, and the others until 14 s;
// then it is the turn of those that were to end meanwhile. Ends are whole seconds apart, so there are few. Each lease finds its
// place among those of the same end by its id: to sort them would take longer than all else.
void Lessor::spread_pile_ups(const std::vector<Lease*>& leases, std::vector<Mark>& deadlines, Pace& pace) {
  constexpr size_t kPerSecond = kRevokesPerSecond * 3 / 4;
  struct Pile {
    size_t leases = 0;
    Instant begin;
  };
  const auto end_of_place = [](const Pile& pile, size_t place) {
    const Duration room = Instant::max() - pile.begin;
    return pile.begin + std::min(room, Duration(static_cast<int64_t>(place * (1'000'000'000 / kPerSecond))));
  };
  absl::btree_map<Instant, Pile> piles;
  for (const Mark& mark : deadlines) {
    ++piles[mark.at].leases;
    pace.step();
  }
  Instant free = Instant::min();
  for (auto& [end, pile] : piles) {
    pile.begin = std::max(end, free);
    if (pile.begin > end || pile.leases > kPerSecond) free = end_of_place(pile, pile.leases);
    pace.step();
  }
  for (size_t i = 0; i < leases.size(); ++i) {
    pace.step();
    Mark& mark = deadlines[i];
    const Pile& pile = piles.at(mark.at);
    const size_t place = (static_cast<uint64_t>(mark.id.value()) * kGoldenRatio >> 32) * pile.leases >> 32;
    if (pile.begin == mark.at && place < kPerSecond) continue;
    mark.at = leases[i]->expiry = end_of_place(pile, place);
  }
}

void Lessor::demote() {
  ++demotions_;
  primary_ = false;
  deadlines_.clear();
  checkpoints_.clear();
}

base::Result<int64_t> Lessor::renew(LeaseId id, Instant now) {
  if (!primary_) return Status(Code::kFailedPrecondition, "not a primary lessor");
  const auto found = leases_.find(id);
  if (found == leases_.end()) return not_found();
  Lease& lease = *found->second;
  now = to_lease_time(now);
  if (lease.expiry <= now) return Status(Code::kAborted, "lease has expired and is being revoked");
  lease.remaining_ttl_s = 0;
  start(id, lease, now);
  return lease.ttl_s;
}

void Lessor::keep(LeaseId id, Instant now) {
  const auto found = leases_.find(id);
  if (!primary_ || found == leases_.end()) return;
  Lease& lease = *found->second;
  now = to_lease_time(now);
  const Instant end = end_of(lease, now, Duration(0));
  if (lease.expiry <= now || lease.expiry - now >= (end - now) / 2) return;
  lease.expiry = end;
  push(deadlines_, {end, id});
}

// Also without the feature: whoever led before may have had it.
bool Lessor::renewal_needs_checkpoint(LeaseId id) const {
  const auto found = leases_.find(id);
  return found != leases_.end() && (found->second->remaining_ttl_s > 0 || found->second->checkpoint_at == kTold);
}

// In the log a checkpoint would stand behind what clears it, and be in force after the renewal.
bool Lessor::begin_clearing(LeaseId id) {
  if (!renewal_needs_checkpoint(id)) return false;
  leases_.find(id)->second->checkpoint_at = kTold;
  return true;
}

std::vector<LeaseId> Lessor::expired(Instant now, size_t count_max) {
  std::vector<LeaseId> over;
  if (!primary_) return over;
  now = to_lease_time(now);
  while (over.size() < count_max && !deadlines_.empty() && deadlines_.front().at <= now) {
    const Mark mark = pop(deadlines_);
    const auto found = leases_.find(mark.id);
    if (found == leases_.end() || found->second->expiry > now || found->second->expiry > mark.at) continue;
    over.push_back(mark.id);
    push(deadlines_, {now + kExpiredRetry, mark.id});
  }
  return over;
}

std::vector<Checkpoint> Lessor::due_checkpoints(Instant now, size_t count_max) {
  std::vector<Checkpoint> due;
  now = to_lease_time(now);
  while (primary_ && due.size() < count_max && !checkpoints_.empty() && checkpoints_.front().at <= now) {
    const Mark mark = pop(checkpoints_);
    const auto found = leases_.find(mark.id);
    if (found == leases_.end() || found->second->checkpoint_at != mark.at || found->second->expiry <= now) continue;
    Lease& lease = *found->second;
    const int64_t left_s = std::chrono::ceil<std::chrono::seconds>(lease.expiry - now).count();
    const bool shortens = left_s < lease.ttl_s;
    lease.checkpoint_at = shortens ? kTold : Instant::max();
    if (shortens) due.push_back({mark.id, left_s});
  }
  return due;
}

void Lessor::put_off(const std::vector<Checkpoint>& refused, Instant when) {
  when = to_lease_time(when);
  for (const Checkpoint& checkpoint : refused) {
    leases_.at(checkpoint.id)->checkpoint_at = when;
    push(checkpoints_, {when, checkpoint.id});
  }
}

Instant Lessor::next_deadline() const { return deadlines_.empty() ? Instant::max() : from_lease_time(deadlines_.front().at); }
Instant Lessor::next_checkpoint() const {
  return checkpoints_.empty() ? Instant::max() : from_lease_time(checkpoints_.front().at);
}

base::Result<Info> Lessor::find(LeaseId id, Instant now) const {
  const auto found = leases_.find(id);
  if (found == leases_.end()) return not_found();
  const Lease& lease = *found->second;
  return Info{id, lease.ttl_s, remaining(lease, to_lease_time(now))};
}

std::vector<Info> Lessor::unsorted(Instant now) const {
  std::vector<Info> all;
  all.reserve(leases_.size());
  for (const auto& [id, lease] : leases_) {
    all.push_back({id, lease->ttl_s, remaining(*lease, to_lease_time(now))});
  }
  return all;
}

std::vector<Details> Lessor::details(Instant now, size_t key_bytes_max) const {
  std::vector<Details> all;
  all.reserve(leases_.size());
  for (const auto& [id, lease] : leases_) {
    all.push_back({{id, lease->ttl_s, remaining(*lease, to_lease_time(now))},
                   lease->keys.size(),
                   lease->keys.empty() ? std::string() : lease->keys.begin()->substr(0, key_bytes_max),
                   lease->last_use.holder == nullptr ? Holder() : *lease->last_use.holder, lease->last_use.at,
                   lease->last_use.is_renewal});
  }
  return all;
}

void Lessor::note_use(LeaseId id, LastUse use) {
  if (const auto found = leases_.find(id); found != leases_.end()) found->second->last_use = std::move(use);
}

Duration Lessor::remaining(const Lease& lease, Instant now) const { return primary_ ? lease.expiry - now : Duration::max(); }

std::vector<Info> Lessor::list(Instant now) const {
  std::vector<Info> all = unsorted(now);
  sort_by_end(all);
  return all;
}

void sort_by_end(std::vector<Info>& leases) {
  std::sort(leases.begin(), leases.end(), [](const Info& a, const Info& b) {
    return a.remaining < b.remaining || (a.remaining == b.remaining && a.id < b.id);
  });
}

Instant Lessor::end_of(const Lease& lease, Instant now, Duration extend) {
  const int64_t ttl_s = lease.remaining_ttl_s > 0 ? lease.remaining_ttl_s : lease.ttl_s;
  const Duration room = Instant::max() - now - std::chrono::hours(1);  // 9e9 s fit an Instant; their sum may not
  return now + std::min(seconds(std::min<int64_t>(ttl_s, room.count() / 1'000'000'000)) + extend, room);
}

// Never shortens a lease: the previous leader may still acknowledge renewals, which promote() allows for.
void Lessor::start(LeaseId id, Lease& lease, Instant now) {
  lease.expiry = std::max(end_of(lease, now, Duration(0)), lease.expiry);
  push(deadlines_, {lease.expiry, id});
  schedule_checkpoint(id, lease, now);
}

void Lessor::schedule_checkpoint(LeaseId id, Lease& lease, Instant now) {
  const int64_t ttl_s = lease.remaining_ttl_s > 0 ? lease.remaining_ttl_s : lease.ttl_s;
  if (!options_.checkpoints || seconds(std::min<int64_t>(ttl_s, 1'000'000'000)) <= options_.checkpoint_interval) return;
  lease.checkpoint_at = now + options_.checkpoint_interval;
  push(checkpoints_, {lease.checkpoint_at, id});
}

void Lessor::write(LeaseId id, const Lease& lease) {
  storage::put_row(backend_, Bucket::kLease, row_key(id),
                   wire::encode(wire::LeaseRow{id.value(), lease.ttl_s, lease.remaining_ttl_s}));
}

// Renewals leave old marks behind; once they outnumber the leases four to one the heap is built anew, so memory stays bounded.
void Lessor::push(std::vector<Mark>& heap, Mark mark) {
  if (heap.size() > 4 * leases_.size() + 64) {
    const bool of_checkpoints = &heap == &checkpoints_;
    std::erase_if(heap, [&](const Mark& old) {
      const auto found = leases_.find(old.id);
      if (found == leases_.end()) return true;
      return of_checkpoints ? found->second->checkpoint_at != old.at : found->second->expiry > old.at;
    });
    std::make_heap(heap.begin(), heap.end(), std::greater<>());
  }
  heap.push_back(mark);
  std::push_heap(heap.begin(), heap.end(), std::greater<>());
}

Lessor::Mark Lessor::pop(std::vector<Mark>& heap) {
  std::pop_heap(heap.begin(), heap.end(), std::greater<>());
  const Mark mark = heap.back();
  heap.pop_back();
  return mark;
}

}  // namespace lease
