#include "modes/ctl/commands/mirror.h"

#include <algorithm>
#include <ostream>
#include <span>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "cli/progress_line.h"
#include "client/key_requests.h"
#include "io/real_disk.h"
#include "modes/ctl/print/readable.h"
#include "net/run_until.h"
#include "net/spawn.h"
#include "net/timer_wait.h"
#include "wire/etcd_errors.h"

namespace ctl {

using base::Code;
using base::Status;
using cli::parse_int;
using cli::ProgressLine;
using client::keys_per_page;
using client::Retry;
using client::set_prefix;
using client::WatchUpdate;

namespace {

constexpr std::string_view kRangeMethod = "/etcdserverpb.KV/Range";
constexpr std::string_view kTxnMethod = "/etcdserverpb.KV/Txn";
constexpr auto kReportInterval = std::chrono::seconds(30);
constexpr auto kReportDelay = std::chrono::seconds(1);                  // for changes in flight
constexpr auto kDestinationCheckIntervalMin = std::chrono::seconds(1);  // while other clients write there
constexpr auto kLatePutUndoInterval = std::chrono::seconds(1);
constexpr auto kLatePutAgeMax = std::chrono::hours(1);  // far longer than TCP retransmits
// Keys per page. The first page is small because the size of the values is not known yet.
constexpr int64_t kCopiedPageKeysMax = 1000, kPageKeysMin = 16;
constexpr size_t kWitnessKeyBytesMax = 4096, kResumeFileBytesMax = 4 * kWitnessKeyBytesMax;
constexpr int64_t kProbeLeaseTtlSeconds = 10;

uint64_t hash(std::string_view key) { return std::hash<std::string_view>()(key); }

bool is_too_large(const Status& status) {
  return wire::etcd_errors::kRequestTooLarge.matches(status) || wire::etcd_errors::kMessageTooLarge.matches(status);
}

// A line of the resume file: "CLUSTER-ID REVISION".
struct Position {
  uint64_t cluster = 0;
  int64_t revision = 0;
};
std::optional<Position> parse_position(std::string_view line) {
  const size_t space = std::min(line.find(' '), line.size());
  const std::optional<uint64_t> cluster = base::parse_hex(line.substr(0, space));
  const base::Result<int64_t> revision = parse_int(base::trimmed(line.substr(space)), 10);
  if (!cluster || !revision.ok() || *revision <= 0) return std::nullopt;
  return Position{*cluster, *revision};
}
std::string position_text(const Position& at) { return base::hex(at.cluster) + " " + std::to_string(at.revision) + "\n"; }

}  // namespace

std::string mirrored_key(const MirrorOptions& options, std::string_view key) {
  key.remove_prefix(std::min(options.prefix.size(), key.size()));
  if (options.no_dest_prefix) return std::string(key);
  return (options.dest_prefix.empty() ? options.prefix : options.dest_prefix) + std::string(key);
}

// --- MirrorBatch ------------------------------------------------------------------------------------------------------------

bool MirrorBatch::can_add(std::string_view key, size_t value_bytes) const {
  if (keys_.empty()) return true;
  return keys_.size() < ops_max_ && bytes_ + key.size() + value_bytes <= kBytesMax && !keys_.contains(key);
}

void MirrorBatch::put(std::string key, std::string value, int64_t revision) {
  push({std::move(key), std::move(value), revision});
}

void MirrorBatch::erase(std::string key, int64_t revision) { push({std::move(key), std::nullopt, revision}); }

void MirrorBatch::push(Write write) {
  bytes_ += write.bytes();
  keys_.insert(write.key);
  writes_.push_back(std::move(write));
}

// As many whole revisions as the learned limits allow, and at least one.
size_t MirrorBatch::next_count() const {
  size_t count = 0, bytes = 0;
  for (size_t i = 0; i < writes_.size(); ++i) {
    bytes += writes_[i].bytes();
    if (count > 0 && (i >= part_ops_max_ || bytes > part_bytes_max_)) break;
    const int64_t revision = writes_[i].revision;
    const bool continues = i + 1 < writes_.size() && writes_[i + 1].revision == revision;
    if (!continues || revision == 0 || revision == split_revision_) count = i + 1;
  }
  VERIFY(count > 0);
  return count;
}

etcdserverpb::TxnRequest MirrorBatch::request(std::optional<int64_t> unchanged_since) const {
  etcdserverpb::TxnRequest request;
  for (const Write& write : std::span(writes_).first(next_count())) {
    if (unchanged_since) require_mod_revision(write.key, etcdserverpb::Compare::LESS, *unchanged_since + 1, request);
    if (write.value) {
      etcdserverpb::PutRequest& put = *request.add_success()->mutable_request_put();
      put.set_key(write.key);
      put.set_value(*write.value);
    } else {
      request.add_success()->mutable_request_delete_range()->set_key(write.key);
    }
  }
  return request;
}

size_t MirrorBatch::pop() {
  const size_t count = next_count();
  for (const Write& write : std::span(writes_).first(count)) {
    bytes_ -= write.bytes();
    keys_.erase(write.key);
  }
  writes_.erase(writes_.begin(), writes_.begin() + static_cast<ptrdiff_t>(count));
  return count;
}

bool MirrorBatch::shrink(bool too_many_operations) {
  const std::span<const Write> refused = std::span(writes_).first(next_count());
  if (refused.size() == 1) return false;
  size_t bytes = 0;
  for (const Write& write : refused) bytes += write.bytes();
  if (too_many_operations) {
    part_ops_max_ = std::min(part_ops_max_, refused.size() / 2);
  } else {
    part_bytes_max_ = std::min(part_bytes_max_, bytes / 2);
  }
  if (refused.front().revision == refused.back().revision) split_revision_ = refused.front().revision;
  return true;
}

void MirrorBatch::clear() {
  keys_.clear();
  writes_.clear();
  bytes_ = 0;
}

Status with_key_in_error(const Status& error, const std::string& key) {
  if (key.empty() || !(is_too_large(error) || wire::etcd_errors::kAnyPermissionDenied.matches(error))) return error;
  return Status(error.code(), "key " + escape_name(key) + ": " + std::string(error.text()));
}

// --- Mirror -----------------------------------------------------------------------------------------------------------------

Mirror::Mirror(asio::io_context& loop, client::Client& source, client::Client& destination, MirrorOptions options,
               const Interrupts& interrupts, Terminal& terminal)
    : loop_(loop),
      source_(source),
      destination_(destination),
      options_(std::move(options)),
      terminal_(terminal),
      interrupts_(interrupts),
      watcher_(source, loop, client::WatchClient::OnNoLeader::kResume),
      batch_(std::max<uint64_t>(1, options_.txn_ops_max)),
      report_timer_(loop),
      update_handled_(loop) {}

Status Mirror::run() {
  Status status = inspect_source();
  schedule_report();
  if (status.ok()) status = inspect_destination();
  if (status.ok()) status = read_resume_file();
  if (status.ok() && destination_id_ == cluster_id_) status = check_not_circular();
  if (status.ok() && copied_revision_ == 0 && options_.revision > 1 && !destination_replaced_) {
    copied_revision_ = options_.revision - 1;
    awaits_first_event_ = copied_revision_ > source_revision_;
    if (awaits_first_event_) {
      terminal_.err << "the source is at revision " << source_revision_ << "; nothing is copied until it reaches --rev\n"
                    << std::flush;
    }
  }
  while (status.ok() && !interrupts_.interrupted()) {
    if (copied_revision_ == 0 || compacted_) status = copy_all();
    if (status.ok()) write_resume_file();
    if (status.ok()) status = follow();
  }
  write_resume_file();
  if (copied_revision_ > 0 && !history_changed_) {
    terminal_.err << "mirrored up to revision " << copied_revision_ << "; --rev=" << copied_revision_ + 1
                  << " resumes from there\n"
                  << std::flush;
  }
  return interrupts_.interrupted() ? Status() : status;
}

void Mirror::pause() {
  net::run_until(loop_, [this] { return interrupts_.interrupted(); }, kOutageRetryPause);
}

// With Retry::kRead, retries for as long as the cluster is unavailable.
Status Mirror::call(client::Client& cluster, std::string_view method, const google::protobuf::MessageLite& request,
                    google::protobuf::MessageLite& response, Retry retry) {
  Status status = call_interruptible(loop_, cluster, interrupts_, method, request, retry, response);
  failed_cluster_ = status.ok() ? nullptr : &cluster;
  return status;
}

Status Mirror::read_source_revision(etcdserverpb::RangeResponse& response) {
  etcdserverpb::RangeRequest request;
  request.set_key(options_.prefix.empty() ? "foo" : options_.prefix);
  request.set_count_only(true);
  return call(source_, kRangeMethod, request, response);
}

Status Mirror::inspect_source() {
  etcdserverpb::RangeResponse response;
  const Status status = read_source_revision(response);
  cluster_id_ = response.header().cluster_id();
  source_revision_ = response.header().revision();
  return status;
}

Status Mirror::inspect_destination() {
  etcdserverpb::RangeRequest request;
  set_prefix(mirrored_key(options_, options_.prefix), request);
  request.set_count_only(true);
  etcdserverpb::RangeResponse response;
  Status status = call(destination_, kRangeMethod, request, response);
  etcdserverpb::ResponseHeader header = response.header();
  if (status.code() == Code::kPermissionDenied) {  // the user may only write; an empty transaction needs no permission
    destination_readable_ = false;
    etcdserverpb::TxnResponse empty;
    status = call(destination_, kTxnMethod, etcdserverpb::TxnRequest(), empty);
    header = empty.header();
  }
  destination_id_ = header.cluster_id();
  destination_revision_ = header.revision();
  return status;
}

// Within one cluster, each copy would be copied again without end. Clusters that were started with the same flags share their
// ID, so a lease is used to tell whether source and destination are the same.
Status Mirror::check_not_circular() {
  if (!mirrored_key(options_, options_.prefix).starts_with(options_.prefix)) return Status();
  etcdserverpb::LeaseGrantRequest grant;
  grant.set_ttl(kProbeLeaseTtlSeconds);
  etcdserverpb::LeaseGrantResponse granted;
  Status status = call(destination_, "/etcdserverpb.Lease/LeaseGrant", grant, granted);
  etcdserverpb::LeaseTimeToLiveRequest query;
  query.set_id(granted.id());
  etcdserverpb::LeaseTimeToLiveResponse found;
  if (status.ok()) status = call(source_, "/etcdserverpb.Lease/LeaseTimeToLive", query, found);
  if (!status.ok() || found.ttl() <= 0) return Status();
  return Status(Code::kInvalidArgument, "the destination is the source itself, so the copies would be copied again");
}

void Mirror::Witness::observe(const mvccpb::KeyValue& pair, bool is_delete) {
  if (is_delete) {
    if (pair.key() == key) *this = {key, 0, 0};
  } else if (pair.mod_revision() >= mod_revision && pair.key().size() <= kWitnessKeyBytesMax) {
    *this = {pair.key(), pair.mod_revision(), base::crc32c(pair.value())};
  }
}

// The read is linearizable, so a member that lags is not mistaken for a restored cluster.
Status Mirror::check_source_history() {
  if (awaits_first_event_) return Status();
  etcdserverpb::RangeRequest request;
  request.set_key(!witness_.key.empty() ? witness_.key : options_.prefix.empty() ? "foo" : options_.prefix);
  request.set_revision(copied_revision_);
  etcdserverpb::RangeResponse response;
  Status status = call(source_, kRangeMethod, request, response);
  if (wire::etcd_errors::kCompacted.matches(status)) {
    // The key's current state still counts if it is no newer than what was copied. Otherwise the watch reports any gap.
    request.clear_revision();
    status = call(source_, kRangeMethod, request, response);
    if (status.ok() && (response.kvs().empty() || response.kvs(0).mod_revision() > copied_revision_)) return Status();
  }
  if (!status.ok() && !wire::etcd_errors::kFutureRevision.matches(status)) return status;
  Witness found;
  if (!response.kvs().empty()) found.observe(response.kvs(0), false);
  const bool same = found.mod_revision == witness_.mod_revision && found.value_crc == witness_.value_crc;
  if (status.ok() && (same || witness_.key.empty())) return Status();
  history_changed_ = true;
  return Status(Code::kFailedPrecondition,
                "the source no longer has the history that was mirrored up to revision " + std::to_string(copied_revision_) +
                    "; it was probably restored from an older snapshot. The destination is unchanged and may hold newer data. "
                    "Save a snapshot of it first. To start over, delete its mirrored keys, " +
                    (options_.resume_file.empty() ? "" : "remove " + options_.resume_file + ", ") +
                    "and run make-mirror again without --rev");
}

Status Mirror::stop_for_compaction() {
  history_changed_ = true;
  return Status(Code::kOutOfRange,
                std::string(wire::etcd_errors::kCompacted.text) +
                    ": the source has compacted changes that were not copied yet, or was restored from a snapshot. The "
                    "destination may hold newer data. Save a snapshot of it first. To overwrite it, run make-mirror again "
                    "with --resync, which may leave deleted keys behind");
}

// Another client may have changed or deleted the key since. A deletion that is already compacted counts as a restore.
base::Result<bool> Mirror::destination_has_last_put() {
  if (last_put_.key.empty() || !destination_readable_) return true;
  etcdserverpb::RangeRequest request;
  request.set_key(last_put_.key);
  request.set_keys_only(true);
  etcdserverpb::RangeResponse response;
  Status status = call(destination_, kRangeMethod, request, response);
  if (!status.ok()) return status;
  if (!response.kvs().empty()) return response.kvs(0).mod_revision() >= last_put_.revision;
  request.set_revision(last_put_.revision);
  status = call(destination_, kRangeMethod, request, response);
  if (wire::etcd_errors::kCompacted.matches(status) || wire::etcd_errors::kFutureRevision.matches(status)) return false;
  if (!status.ok()) return status;
  if (response.kvs().empty()) return false;
  last_put_ = {};
  return true;
}

Status Mirror::check_destination_history() {
  next_destination_check_ = base::RealClock().now() + kDestinationCheckIntervalMin;
  const base::Result<bool> has_put = destination_has_last_put();
  return !has_put.ok() || *has_put ? has_put.status() : stop_for_destination();
}

// The resume file keeps what the destination should have, so the next run sees the same and copies all keys.
Status Mirror::stop_for_destination() {
  history_changed_ = true;
  return Status(Code::kFailedPrecondition,
                "the destination's revision has gone backwards, or it has lost a mirrored write; it was probably restored or "
                "replaced. To copy all keys again, run make-mirror again without --rev");
}

// --- the resume file ---

// A revision of another source is meaningless here. A destination that has lost what we wrote gets all keys again.
Status Mirror::read_resume_file() {
  if (options_.resume_file.empty()) return Status();
  io::RealDisk disk;
  const base::Result<std::string> text = io::read_file(disk, options_.resume_file, kResumeFileBytesMax);
  if (text.status().code() == Code::kNotFound) return Status();
  if (!text.ok()) return text.status();
  const std::vector<std::string> lines = base::split(*text, '\n');
  const std::optional<Position> source = parse_position(lines[0]);
  if (!source) {
    return Status(Code::kInvalidArgument, options_.resume_file + " is not a make-mirror resume file; remove it to start over");
  }
  if (source->cluster != cluster_id_) {
    return Status(Code::kInvalidArgument, options_.resume_file +
                                              " belongs to another source cluster. If the source was restored, the destination "
                                              "may hold newer data. Save a snapshot of it first. To start over, delete its "
                                              "mirrored keys and remove that file");
  }
  const std::optional<Position> destination = lines.size() > 1 ? parse_position(lines[1]) : std::nullopt;
  if (const std::vector<std::string> fields = base::split(lines.size() > 3 ? lines[3] : "", ' '); fields.size() == 2) {
    const std::optional<uint64_t> revision = base::parse_hex(fields[0]);
    const std::optional<std::string> key = base::base64_decode(fields[1]);
    if (revision && key) last_put_ = {*key, static_cast<int64_t>(*revision)};
  }
  const base::Result<bool> has_put = destination_has_last_put();
  if (!has_put.ok()) return has_put.status();
  if (!*has_put ||
      (destination && (destination->cluster != destination_id_ || destination->revision > destination_revision_))) {
    last_put_ = {};
    terminal_.err << "the destination was replaced or restored since " << options_.resume_file
                  << " was written; copying all keys again\n"
                  << std::flush;
    destination_replaced_ = true;
    return Status();
  }
  copied_revision_ = saved_revision_ = source->revision;
  if (const std::vector<std::string> fields = base::split(lines.size() > 2 ? lines[2] : "", ' '); fields.size() == 3) {
    const std::optional<uint64_t> revision = base::parse_hex(fields[0]), crc = base::parse_hex(fields[1]);
    const std::optional<std::string> key = base::base64_decode(fields[2]);
    if (revision && crc && key) witness_ = {*key, static_cast<int64_t>(*revision), static_cast<uint32_t>(*crc)};
  }
  return Status();
}

// Four lines: the Position of the source, that of the destination, the witness and the last put. The last two may be empty, and
// older files end earlier.
void Mirror::write_resume_file() {
  if (options_.resume_file.empty() || saved_revision_ == copied_revision_ || awaits_first_event_) return;
  io::RealDisk disk;
  std::string text = position_text({cluster_id_, copied_revision_}) + position_text({destination_id_, destination_revision_});
  if (!witness_.key.empty()) {
    text += base::hex(static_cast<uint64_t>(witness_.mod_revision)) + " " + base::hex(witness_.value_crc) + " " +
            base::base64_encode(witness_.key);
  }
  text += "\n";
  if (!last_put_.key.empty()) {
    text += base::hex(static_cast<uint64_t>(last_put_.revision)) + " " + base::base64_encode(last_put_.key) + "\n";
  }
  const Status written = io::write_file_durably(disk, options_.resume_file, text);
  if (written.ok()) saved_revision_ = copied_revision_;
  if (!written.ok()) terminal_.err << "cannot write the resume file: " << written.text() << "\n" << std::flush;
}

// --- all keys ---------------------------------------------------------------------------------------------------------------

// Copies the keys as of one revision, from which follow() continues. A compaction of that revision meanwhile is
// treated like one of changes, unless nothing was copied yet.
Status Mirror::copy_all() {
  for (;;) {
    etcdserverpb::RangeResponse response;
    if (Status status = read_source_revision(response); !status.ok()) return status;
    const int64_t at = response.header().revision();
    absl::flat_hash_set<uint64_t> seen;
    Witness newest;
    Status status = copy_pages(at, seen, newest);
    if (wire::etcd_errors::kCompacted.matches(status)) {
      if (!options_.resync && !seen.empty()) return stop_for_compaction();
      batch_.clear();
      continue;
    }
    if (status.ok() && !copied_.empty()) status = delete_removed_keys(seen);
    if (!status.ok()) return status;
    if (compacted_ && !knows_copies_) {
      terminal_.err << "keys that an earlier run copied and the source deleted after revision " << copied_revision_
                    << " remain at the destination, because the deletions were compacted\n"
                    << std::flush;
    }
    knows_copies_ = true;
    copied_ = std::move(seen);
    copied_revision_ = at;
    witness_ = std::move(newest);
    awaits_first_event_ = false;
    compacted_ = false;
    return Status();
  }
}

Status Mirror::copy_pages(int64_t at, absl::flat_hash_set<uint64_t>& seen, Witness& newest) {
  etcdserverpb::RangeRequest request;
  set_prefix(options_.prefix, request);
  request.set_revision(at);
  request.set_limit(kPageKeysMin);
  ProgressLine line(terminal_.err, "copying");
  for (;;) {
    line.count(seen.size(), "keys");
    etcdserverpb::RangeResponse page;
    if (Status status = call(source_, kRangeMethod, request, page); !status.ok()) return status;
    if (page.kvs().empty()) return send();
    absl::flat_hash_map<std::string, std::string> existing;
    if (Status status = read_destination(page, existing); !status.ok()) return status;
    for (const mvccpb::KeyValue& pair : page.kvs()) {
      seen.insert(hash(pair.key()));
      newest.observe(pair, false);
      const auto copy = existing.find(mirrored_key(options_, pair.key()));
      if (copy != existing.end() && copy->second == pair.value()) {
        copied_.insert(hash(pair.key()));
        ++total_;
      } else if (Status status = add(pair, false); !status.ok()) {
        return status;
      }
    }
    if (!page.more()) return send();
    request.set_key(page.kvs().rbegin()->key() + '\0');
    request.set_limit(keys_per_page(page, kCopiedPageKeysMax));
  }
}

// Reads the destination's keys in the range of `page`, so that equal ones are not written again. If other keys fill the limit,
// some writes are merely redundant.
Status Mirror::read_destination(const etcdserverpb::RangeResponse& page,
                                absl::flat_hash_map<std::string, std::string>& existing) {
  if (!destination_readable_) return Status();
  etcdserverpb::RangeRequest request;
  request.set_key(mirrored_key(options_, page.kvs(0).key()));
  if (request.key().empty()) request.set_key(std::string(1, '\0'));
  request.set_range_end(mirrored_key(options_, page.kvs().rbegin()->key()) + '\0');
  request.set_limit(page.kvs_size());
  etcdserverpb::RangeResponse response;
  if (Status status = call(destination_, kRangeMethod, request, response); !status.ok()) return status;
  for (mvccpb::KeyValue& pair : *response.mutable_kvs()) existing.emplace(pair.key(), std::move(*pair.mutable_value()));
  return Status();
}

// Deletes the keys that this run has copied and the source no longer has.
Status Mirror::delete_removed_keys(const absl::flat_hash_set<uint64_t>& seen) {
  if (!destination_readable_) {
    std::vector<mvccpb::KeyValue> removed;  // add() changes copied_keys_
    for (const std::string& key : copied_keys_) {
      if (!seen.contains(hash(key))) removed.emplace_back().set_key(key);
    }
    for (const mvccpb::KeyValue& pair : removed) {
      if (Status status = add(pair, true); !status.ok()) return status;
    }
    return send();
  }
  const std::string prefix = mirrored_key(options_, options_.prefix);
  etcdserverpb::RangeRequest request;
  set_prefix(prefix, request);
  request.set_keys_only(true);
  request.set_limit(kCopiedPageKeysMax);
  for (;;) {
    etcdserverpb::RangeResponse page;
    if (Status status = call(destination_, kRangeMethod, request, page); !status.ok()) return status;
    for (const mvccpb::KeyValue& pair : page.kvs()) {
      mvccpb::KeyValue source;
      source.set_key(options_.prefix + pair.key().substr(prefix.size()));
      if (!copied_.contains(hash(source.key())) || seen.contains(hash(source.key()))) continue;
      if (Status status = add(source, true); !status.ok()) return status;
    }
    if (!page.more() || page.kvs().empty()) return send();
    request.set_key(page.kvs().rbegin()->key() + '\0');
  }
}

// --- changes ----------------------------------------------------------------------------------------------------------------

void Mirror::watch() {
  etcdserverpb::WatchCreateRequest request;
  set_prefix(options_.prefix, request);
  request.set_start_revision(copied_revision_ + 1);
  request.set_progress_notify(true);
  auto handler = [this, number = ++watch_number_](std::optional<WatchUpdate> update) {
    return deliver_update(std::move(update), number);
  };
  watcher_.watch(request, std::move(handler), client::WatchClient::OnCreate::kNotify);
}

// Backpressure: the next update is not read until follow() has taken this one.
asio::awaitable<void> Mirror::deliver_update(std::optional<WatchUpdate> update, uint64_t number) {
  if (number != watch_number_) co_return;
  update_ = std::move(update);
  while (update_ && number == watch_number_) co_await update_handled_.wait();
}

// Copies changes until the watch ends.
Status Mirror::follow() {
  watch();
  const auto has_work = [this] { return update_.has_value() || history_check_due_ || interrupts_.interrupted(); };
  for (base::Instant undo_at{};;) {
    net::run_until(loop_, has_work, late_puts_.empty() ? base::Instant::max() : undo_at);
    if (interrupts_.interrupted()) return Status();
    if (!late_puts_.empty() && base::RealClock().now() >= undo_at) {
      if (Status status = undo_late_puts(); !status.ok()) return status;
      undo_at = base::RealClock().now() + kLatePutUndoInterval;
    }
    if (std::exchange(history_check_due_, false)) {
      if (Status status = check_source_history(); !status.ok()) return status;
      if (Status status = check_destination_history(); !status.ok()) return status;
      continue;
    }
    if (!update_) continue;
    const std::optional<WatchUpdate> update = std::move(*update_);
    Status status = update ? handle_update(*update) : Status();
    update_.reset();
    update_handled_.notify();
    if (!status.ok()) return status;
    if (update) continue;
    if (!compacted_) pause();
    return Status();
  }
}

Status Mirror::handle_update(const WatchUpdate& update) {
  const auto& events = update.response.events();
  // After every reconnect, before any event of the new stream is copied.
  if (update.response.created()) return check_source_history();
  if (update.response.compact_revision() != 0) {
    if (!options_.resync) return stop_for_compaction();
    compacted_ = true;
    terminal_.err << "the source has compacted changes after revision " << copied_revision_
                  << " that were not copied yet; comparing all keys\n"
                  << std::flush;
    return Status();
  }
  if (!update.error.empty()) {
    failed_cluster_ = &source_;
    return Status(Code::kUnknown, update.error);
  }
  if (events.empty()) {  // a progress notification
    copied_revision_ = std::max(copied_revision_, update.response.header().revision());
    return Status();
  }
  // Add whole revisions. Only one that exceeds a transaction by itself is split.
  for (int begin = 0, end = 0; begin < events.size(); begin = end) {
    bool fits = true;
    size_t bytes = 0, count = batch_.size();
    while (end < events.size() && events[end].kv().mod_revision() == events[begin].kv().mod_revision()) {
      const mvccpb::KeyValue& pair = events[end++].kv();
      bytes += pair.key().size() + pair.value().size();
      fits = fits && ++count <= options_.txn_ops_max && batch_.can_add(mirrored_key(options_, pair.key()), bytes);
    }
    if (!fits) {
      if (Status status = send(); !status.ok()) return status;
    }
    for (int i = begin; i < end; ++i) {
      const mvccpb::KeyValue& pair = events[i].kv();
      if (Status status = add(pair, events[i].type() == mvccpb::Event::DELETE, pair.mod_revision()); !status.ok())
        return status;
    }
  }
  if (Status status = send(); !status.ok()) return status;
  for (const mvccpb::Event& event : events) witness_.observe(event.kv(), event.type() == mvccpb::Event::DELETE);
  copied_revision_ = events.rbegin()->kv().mod_revision();
  awaits_first_event_ = false;
  return Status();
}

// --- writes -----------------------------------------------------------------------------------------------------------------

Status Mirror::add(const mvccpb::KeyValue& pair, bool is_delete, int64_t revision) {
  std::string key = mirrored_key(options_, pair.key());
  if (key.empty()) {
    terminal_.err << "skipping the key that equals the prefix: its name at the destination would be empty\n" << std::flush;
    return Status();
  }
  if (!batch_.can_add(key, pair.value().size())) {
    if (Status status = send(); !status.ok()) return status;
  }
  if (const auto late = late_puts_.find(key); late != late_puts_.end()) late->second.is_deleted = is_delete;
  if (is_delete) {
    copied_.erase(hash(pair.key()));
    copied_keys_.erase(pair.key());
    batch_.erase(std::move(key), revision);
  } else {
    copied_.insert(hash(pair.key()));
    if (!destination_readable_) copied_keys_.insert(pair.key());
    batch_.put(std::move(key), pair.value(), revision);
  }
  return Status();
}

Status Mirror::send() {
  for (int conflicts = 0; !batch_.empty();) {
    const bool is_guarded = destination_readable_ && conflicts < kWriteConflictsMax;
    etcdserverpb::TxnRequest request = is_guarded ? batch_.request(destination_revision_) : batch_.request();
    if (is_guarded) {
      if (Status status = find_fence(); !status.ok()) return status;
      fence_.guard(request);
    }
    etcdserverpb::TxnResponse response;
    const Status status = call(destination_, kTxnMethod, request, response, Retry::kWrite);
    if (is_outage(status) && !interrupts_.interrupted()) {
      pause();
      if (Status invalidated = invalidate(request); !invalidated.ok()) return invalidated;
      continue;
    }
    const bool too_many = wire::etcd_errors::kTooManyOperations.matches(status);
    if ((too_many || is_too_large(status)) && batch_.shrink(too_many)) continue;
    if (is_guarded && (too_many || is_too_large(status))) {  // The write may fit without its conditions.
      conflicts = kWriteConflictsMax;
      continue;
    }
    if (!status.ok()) return with_key_in_error(status, batch_.only_key());
    if (Status recorded = record_write(request, response); !recorded.ok()) return recorded;
    conflicts = response.succeeded() ? 0 : conflicts + 1;
    if (response.succeeded()) total_ += batch_.pop();
  }
  return Status();
}

// Looks for a copied key among the first ones at the destination, if the fence has no key.
Status Mirror::find_fence() {
  if (fence_.is_set() || copied_.empty()) return Status();
  const std::string prefix = mirrored_key(options_, options_.prefix);
  etcdserverpb::RangeRequest request;
  set_prefix(prefix, request);
  request.set_keys_only(true);
  request.set_limit(kPageKeysMin);
  etcdserverpb::RangeResponse page;
  if (Status status = call(destination_, kRangeMethod, request, page); !status.ok()) return status;
  const auto copy = std::ranges::find_if(page.kvs(), [&](const mvccpb::KeyValue& pair) {
    return copied_.contains(hash(options_.prefix + pair.key().substr(prefix.size())));
  });
  if (copy != page.kvs().end()) fence_ = WriteFence(*copy);
  return Status();
}

// Makes sure that a write whose outcome is unknown has no lasting effect if it arrives from now on.
Status Mirror::invalidate(const etcdserverpb::TxnRequest& unanswered) {
  if (unanswered.failure().empty()) {  // It had no fence.
    for (const etcdserverpb::RequestOp& operation : unanswered.success()) {
      if (operation.has_request_put()) late_puts_[operation.request_put().key()] = {base::RealClock().now()};
    }
    return Status();
  }
  const etcdserverpb::TxnRequest request = fence_.breaking_request();
  etcdserverpb::TxnResponse response;
  if (Status status = call(destination_, kTxnMethod, request, response); !status.ok()) return status;
  return record_write(request, response);
}

Status Mirror::record_write(const etcdserverpb::TxnRequest& request, const etcdserverpb::TxnResponse& response) {
  const int64_t revision = response.header().revision();
  if (revision < destination_revision_) return stop_for_destination();
  if (revision > destination_revision_ + 1 && base::RealClock().now() >= next_destination_check_) {
    const auto deletes_last_put = [this](const auto& operation) {
      return operation.request_delete_range().key() == last_put_.key;
    };
    if (!response.succeeded() || std::ranges::none_of(request.success(), deletes_last_put)) {
      if (Status status = check_destination_history(); !status.ok()) return status;
    }
  }
  destination_revision_ = revision;
  fence_.observe(request, response);
  if (!response.succeeded()) return Status();
  for (const etcdserverpb::RequestOp& operation : request.success()) {
    if (operation.request_delete_range().key() == last_put_.key) last_put_ = {};
    const std::string& key = operation.request_put().key();
    if (!key.empty() && key.size() <= kWitnessKeyBytesMax) last_put_ = {key, revision};
  }
  return Status();
}

// Deleting a key that does not exist creates neither a revision nor an event. REQUIRES: the batch is empty.
Status Mirror::undo_late_puts() {
  const base::Instant oldest = base::RealClock().now() - kLatePutAgeMax;
  std::erase_if(late_puts_, [oldest](const auto& one) { return one.second.sent_at < oldest; });
  const uint64_t total = total_;
  Status status;
  for (const auto& [key, late] : late_puts_) {
    if (!late.is_deleted) continue;
    if (!batch_.can_add(key, 0)) status = send();
    if (!status.ok()) break;
    batch_.erase(key);
  }
  if (status.ok()) status = send();
  total_ = total;
  return status;
}

// --- reports ----------------------------------------------------------------------------------------------------------------

void Mirror::schedule_report() {
  report_timer_.expires_after(kReportInterval - kReportDelay);
  net::on_expiry(report_timer_, lifetime_, [this] { net::spawn(loop_.get_executor(), "mirror report", report()); });
}

// Standard output gets the count that etcdctl prints. The lag compares the source a moment ago with the destination now.
asio::awaitable<void> Mirror::report() {
  history_check_due_ = true;  // a proxy in front of the source hides reconnects
  etcdserverpb::RangeRequest request;
  request.set_key(options_.prefix.empty() ? "foo" : options_.prefix);
  request.set_count_only(true);
  source_.unary(kRangeMethod, request.SerializeAsString(), Retry::kRead, std::nullopt,
                [this](const base::Result<std::string>& result) {
                  etcdserverpb::RangeResponse response;
                  if (!result.ok() || !response.ParseFromString(*result)) return;
                  source_revision_ = std::max(source_revision_, response.header().revision());
                });
  co_await watcher_.request_progress();
  asio::steady_timer pause(loop_, kReportDelay);
  co_await net::await_expiry(pause);
  terminal_.out << total_ << "\n" << std::flush;
  terminal_.err << "mirrored up to revision " << copied_revision_ << ", "
                << std::max<int64_t>(0, source_revision_ - copied_revision_) << " behind the source\n"
                << std::flush;
  write_resume_file();
  schedule_report();
}

}  // namespace ctl
