#include "ctl/commands/mirror.h"

#include <algorithm>
#include <ostream>

#include "base/bytes.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "cli/progress_line.h"
#include "client/key_requests.h"
#include "ctl/extra/readable.h"
#include "io/real_disk.h"
#include "net/spawn.h"

namespace ctl {

using base::Code;
using base::Status;
using cli::parse_int;
using cli::ProgressLine;
using client::keys_a_page;
using client::Retry;
using client::set_prefix;
using client::WatchUpdate;

namespace {

constexpr std::string_view kRangeMethod = "/etcdserverpb.KV/Range";
constexpr std::string_view kCompacted = "etcdserver: mvcc: required revision has been compacted";
constexpr std::string_view kNoLeader = "etcdserver: no leader";
constexpr auto kReportInterval = std::chrono::seconds(30);
constexpr auto kReportPatience = std::chrono::seconds(1);  // for changes that are on their way
constexpr auto kPause = std::chrono::milliseconds(500);    // before a cluster is asked again that did not answer
// Keys asked for at a time: few at first, whose values may be large.
constexpr int64_t kPageKeysMax = 1000, kPageKeysMin = 16;
constexpr size_t kResumeFileBytesMax = 100;
constexpr int64_t kProbeSeconds = 10;

uint64_t hash(std::string_view key) { return std::hash<std::string_view>()(key); }

// Nobody was there to answer; what was asked may be asked again.
bool is_absent(const Status& status) { return status.code() == Code::kUnavailable || status.code() == Code::kDeadlineExceeded; }

// A line of the resume file, "CLUSTER-ID REVISION": the first is about the source, the second, which older files lack, about
// the destination.
struct Place {
  uint64_t cluster = 0;
  int64_t revision = 0;
};
std::optional<Place> parse_place(std::string_view line) {
  const size_t space = std::min(line.find(' '), line.size());
  const std::optional<uint64_t> cluster = base::parse_hex(line.substr(0, space));
  const base::Result<int64_t> revision = parse_int(base::trimmed(line.substr(space)), 10);
  if (!cluster || !revision.ok() || *revision <= 0) return std::nullopt;
  return Place{*cluster, *revision};
}
std::string place_text(const Place& place) { return base::hex(place.cluster) + " " + std::to_string(place.revision) + "\n"; }

}  // namespace

std::string mirrored_key(const MirrorOptions& options, std::string_view key) {
  key.remove_prefix(std::min(options.prefix.size(), key.size()));
  if (options.no_dest_prefix) return std::string(key);
  return (options.dest_prefix.empty() ? options.prefix : options.dest_prefix) + std::string(key);
}

// --- MirrorBatch ------------------------------------------------------------------------------------------------------------

bool MirrorBatch::takes(std::string_view key, size_t value_bytes) const {
  if (keys_.empty()) return true;
  return keys_.size() < ops_max_ && bytes_ + key.size() + value_bytes <= kBytesMax && !keys_.contains(key);
}

void MirrorBatch::put(std::string key, std::string value) {
  bytes_ += key.size() + value.size();
  keys_.insert(key);
  etcdserverpb::PutRequest& put = *request_.add_success()->mutable_request_put();
  put.set_key(std::move(key));
  put.set_value(std::move(value));
}

void MirrorBatch::erase(std::string key) {
  bytes_ += key.size();
  keys_.insert(key);
  request_.add_success()->mutable_request_delete_range()->set_key(std::move(key));
}

void MirrorBatch::clear() {
  keys_.clear();
  request_.Clear();
  bytes_ = 0;
}

Status with_key(const Status& refusal, const std::string& key) {
  const auto says = [text = refusal.text()](std::string_view words) { return text.find(words) != text.npos; };
  const bool about_key = says("request is too large") || says("message larger than max") || says("permission denied");
  if (key.empty() || !about_key) return refusal;
  return Status(refusal.code(), "key " + shown_name(key) + ": " + std::string(refusal.text()));
}

// --- Mirror -----------------------------------------------------------------------------------------------------------------

Mirror::Mirror(asio::io_context& loop, client::Client& source, client::Client& destination, MirrorOptions options,
               Terminal& terminal)
    : loop_(loop),
      source_(source),
      destination_(destination),
      options_(std::move(options)),
      terminal_(terminal),
      interrupts_(loop),
      watcher_(source, loop),
      batch_(std::max<uint64_t>(1, options_.txn_ops_max)),
      report_timer_(loop),
      taken_(loop) {}

Status Mirror::run() {
  Status status = look_at_source();
  report_later();
  if (status.ok()) status = look_at_destination();
  if (status.ok()) status = read_resume_file();
  if (status.ok() && destination_id_ == cluster_id_) status = refuse_loop();
  if (status.ok() && copied_revision_ == 0 && options_.revision > 1) copied_revision_ = options_.revision - 1;
  while (status.ok() && !interrupts_.came()) {
    if (copied_revision_ == 0 || compacted_) status = copy_all();
    if (status.ok()) status = follow();
  }
  write_resume_file();
  if (copied_revision_ > 0) {
    terminal_.err << "mirrored up to revision " << copied_revision_ << "; --rev=" << copied_revision_ + 1
                  << " goes on from there\n"
                  << std::flush;
  }
  return interrupts_.came() ? Status() : status;
}

void Mirror::pause() {
  bool over = false;
  asio::steady_timer timer(loop_, kPause);
  timer.async_wait([&over](const std::error_code&) { over = true; });
  run_loop(loop_, [&] { return over; });
}

// Again and again while the cluster is away.
Status Mirror::ask_either(client::Client& cluster, std::string_view method, const google::protobuf::MessageLite& request,
                          google::protobuf::MessageLite& response) {
  for (;;) {
    Status status = ask(loop_, cluster, interrupts_, method, request, Retry::kRead, response);
    if (status.ok() || !is_absent(status) || interrupts_.came()) return status;
    pause();
  }
}

Status Mirror::ask_revision(etcdserverpb::RangeResponse& response) {
  etcdserverpb::RangeRequest request;
  request.set_key(options_.prefix.empty() ? "foo" : options_.prefix);
  request.set_count_only(true);
  return ask_either(source_, kRangeMethod, request, response);
}

Status Mirror::look_at_source() {
  etcdserverpb::RangeResponse response;
  const Status status = ask_revision(response);
  cluster_id_ = response.header().cluster_id();
  source_revision_ = response.header().revision();
  return status;
}

Status Mirror::look_at_destination() {
  etcdserverpb::RangeRequest request;
  const std::string prefix = mirrored_key(options_, options_.prefix);
  request.set_key(prefix.empty() ? "foo" : prefix);
  request.set_count_only(true);
  etcdserverpb::RangeResponse response;
  const Status status = ask_either(destination_, kRangeMethod, request, response);
  destination_id_ = response.header().cluster_id();
  destination_revision_ = response.header().revision();
  return status.code() == Code::kPermissionDenied ? Status() : status;
}

// Within one cluster each copy would be copied again, for ever. Ids do not tell whether it is one: clusters that were begun
// with the same flags share theirs. A lease does.
Status Mirror::refuse_loop() {
  if (!mirrored_key(options_, options_.prefix).starts_with(options_.prefix)) return Status();
  etcdserverpb::LeaseGrantRequest grant;
  grant.set_ttl(kProbeSeconds);
  etcdserverpb::LeaseGrantResponse granted;
  Status status = ask_either(destination_, "/etcdserverpb.Lease/LeaseGrant", grant, granted);
  etcdserverpb::LeaseTimeToLiveRequest look;
  look.set_id(granted.id());
  etcdserverpb::LeaseTimeToLiveResponse found;
  if (status.ok()) status = ask_either(source_, "/etcdserverpb.Lease/LeaseTimeToLive", look, found);
  if (!status.ok() || found.ttl() <= 0) return Status();
  return Status(Code::kInvalidArgument, "the destination is the source itself, and what is copied would be copied again");
}

// --- where it stopped -------------------------------------------------------------------------------------------------------

// A revision of another source says nothing about this one. A destination that is not what it was begins anew.
Status Mirror::read_resume_file() {
  if (options_.resume_file.empty()) return Status();
  io::RealDisk disk;
  const base::Result<std::string> text = io::read_file(disk, options_.resume_file, kResumeFileBytesMax);
  if (text.status().code() == Code::kNotFound) return Status();
  if (!text.ok()) return text.status();
  const std::vector<std::string> lines = base::split(*text, '\n');
  const std::optional<Place> source = parse_place(lines[0]);
  if (!source) {
    return Status(Code::kInvalidArgument, options_.resume_file + " is no file of make-mirror: remove it to begin anew");
  }
  if (source->cluster != cluster_id_) {
    return Status(Code::kInvalidArgument, options_.resume_file + " is of another source cluster: remove it to begin anew");
  }
  const std::optional<Place> then = lines.size() > 1 ? parse_place(lines[1]) : std::nullopt;
  if (then && destination_id_ != 0 && (then->cluster != destination_id_ || then->revision > destination_revision_)) {
    terminal_.err << "the destination is another one than " << options_.resume_file
                  << " tells of, or was made anew or restored: the mirror begins anew\n"
                  << std::flush;
    return Status();
  }
  copied_revision_ = saved_revision_ = source->revision;
  return Status();
}

void Mirror::write_resume_file() {
  if (options_.resume_file.empty() || saved_revision_ == copied_revision_) return;
  io::RealDisk disk;
  std::string text = place_text({cluster_id_, copied_revision_});
  if (destination_id_ != 0) text += place_text({destination_id_, destination_revision_});
  const Status written = io::write_file_durably(disk, options_.resume_file, text);
  if (written.ok()) saved_revision_ = copied_revision_;
  if (!written.ok()) terminal_.err << "cannot note where to go on: " << written.text() << "\n" << std::flush;
}

// --- all keys ---------------------------------------------------------------------------------------------------------------

// As of one revision, from which the changes are followed then. It may be compacted meanwhile: then of a later one.
Status Mirror::copy_all() {
  for (;;) {
    etcdserverpb::RangeResponse response;
    if (Status status = ask_revision(response); !status.ok()) return status;
    const int64_t at = response.header().revision();
    absl::flat_hash_set<uint64_t> seen;
    Status status = copy_pages(at, seen);
    if (status.text() == kCompacted) continue;
    if (status.ok() && !copied_.empty()) status = delete_gone(seen);
    if (!status.ok()) return status;
    if (compacted_ && !knows_copies_) {
      terminal_.err << "keys that the source deleted behind revision " << copied_revision_
                    << " are still at the destination if an earlier run has put them: which they are, nobody knows any more\n"
                    << std::flush;
    }
    knows_copies_ = true;
    copied_ = std::move(seen);
    copied_revision_ = at;
    compacted_ = false;
    return Status();
  }
}

Status Mirror::copy_pages(int64_t at, absl::flat_hash_set<uint64_t>& seen) {
  etcdserverpb::RangeRequest request;
  set_prefix(options_.prefix, request);
  request.set_revision(at);
  request.set_limit(kPageKeysMin);
  ProgressLine line(terminal_.err, "copying");
  for (;;) {
    line.count(seen.size(), "keys");
    etcdserverpb::RangeResponse page;
    if (Status status = ask_either(source_, kRangeMethod, request, page); !status.ok()) return status;
    if (page.kvs().empty()) return send();
    absl::flat_hash_map<std::string, std::string> there;
    if (Status status = read_destination(page, there); !status.ok()) return status;
    for (const mvccpb::KeyValue& pair : page.kvs()) {
      seen.insert(hash(pair.key()));
      const auto same = there.find(mirrored_key(options_, pair.key()));
      if (same != there.end() && same->second == pair.value()) {
        copied_.insert(hash(pair.key()));
        ++total_;
      } else if (Status status = add(pair, false); !status.ok()) {
        return status;
      }
    }
    if (!page.more()) return send();
    request.set_key(page.kvs().rbegin()->key() + '\0');
    request.set_limit(keys_a_page(page, kPageKeysMax));
  }
}

// What the destination has between the first and the last key of a page: what is there already need not be written. Keys that
// are not ours may crowd that range; then some of ours are written without need.
Status Mirror::read_destination(const etcdserverpb::RangeResponse& page, absl::flat_hash_map<std::string, std::string>& there) {
  etcdserverpb::RangeRequest request;
  request.set_key(mirrored_key(options_, page.kvs(0).key()));
  if (request.key().empty()) request.set_key(std::string(1, '\0'));
  request.set_range_end(mirrored_key(options_, page.kvs().rbegin()->key()) + '\0');
  request.set_limit(page.kvs_size());
  etcdserverpb::RangeResponse response;
  if (Status status = ask_either(destination_, kRangeMethod, request, response); !status.ok()) return status;
  for (mvccpb::KeyValue& pair : *response.mutable_kvs()) there.emplace(pair.key(), std::move(*pair.mutable_value()));
  return Status();
}

// Of what this mirror has put before, the keys that the source no longer has.
Status Mirror::delete_gone(const absl::flat_hash_set<uint64_t>& seen) {
  const std::string prefix = mirrored_key(options_, options_.prefix);
  etcdserverpb::RangeRequest request;
  set_prefix(prefix, request);
  request.set_keys_only(true);
  request.set_limit(kPageKeysMax);
  for (;;) {
    etcdserverpb::RangeResponse page;
    if (Status status = ask_either(destination_, kRangeMethod, request, page); !status.ok()) return status;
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
  watcher_.watch(request, [this, number = ++watch_number_](std::optional<WatchUpdate> update) {
    return offer(std::move(update), number);
  });
}

// The next is read when this one has been taken: the source waits, not our memory.
asio::awaitable<void> Mirror::offer(std::optional<WatchUpdate> update, uint64_t number) {
  if (number != watch_number_) co_return;
  update_ = std::move(update);
  while (update_ && number == watch_number_) co_await taken_.wait();
}

// Until the watch ends.
Status Mirror::follow() {
  watch();
  for (;;) {
    run_loop(loop_, [this] { return update_.has_value() || interrupts_.came(); });
    if (interrupts_.came()) return Status();
    const std::optional<WatchUpdate> update = std::move(*update_);
    Status status = update ? take(*update) : Status();
    update_.reset();
    taken_.notify();
    if (!status.ok()) return status;
    if (update) continue;
    if (!compacted_) pause();
    return Status();
  }
}

Status Mirror::take(const WatchUpdate& update) {
  const auto& events = update.response.events();
  if (update.response.compact_revision() != 0) {
    compacted_ = true;
    terminal_.err << "the source has compacted changes behind revision " << copied_revision_
                  << " that were not copied yet: all keys are compared\n"
                  << std::flush;
    return Status();
  }
  if (update.error == kNoLeader) return Status();  // the watch ends, and is begun again
  if (!update.error.empty()) return Status(Code::kUnknown, update.error);
  if (events.empty()) {  // how far the watch is
    copied_revision_ = std::max(copied_revision_, update.response.header().revision());
    return Status();
  }
  // Whole revisions at a time; one that is larger than a transaction is cut.
  for (int begin = 0, end = 0; begin < events.size(); begin = end) {
    bool fits = true;
    size_t bytes = 0, count = batch_.size();
    while (end < events.size() && events[end].kv().mod_revision() == events[begin].kv().mod_revision()) {
      const mvccpb::KeyValue& pair = events[end++].kv();
      bytes += pair.key().size() + pair.value().size();
      fits = fits && ++count <= options_.txn_ops_max && batch_.takes(mirrored_key(options_, pair.key()), bytes);
    }
    if (!fits) {
      if (Status status = send(); !status.ok()) return status;
    }
    for (int i = begin; i < end; ++i) {
      if (Status status = add(events[i].kv(), events[i].type() == mvccpb::Event::DELETE); !status.ok()) return status;
    }
  }
  if (Status status = send(); !status.ok()) return status;
  copied_revision_ = events.rbegin()->kv().mod_revision();
  return Status();
}

// --- writes -----------------------------------------------------------------------------------------------------------------

Status Mirror::add(const mvccpb::KeyValue& pair, bool is_delete) {
  std::string key = mirrored_key(options_, pair.key());
  if (key.empty()) {
    terminal_.err << "a key that is the prefix itself has no name at the destination and is left out\n" << std::flush;
    return Status();
  }
  if (!batch_.takes(key, pair.value().size())) {
    if (Status status = send(); !status.ok()) return status;
  }
  if (is_delete) {
    copied_.erase(hash(pair.key()));
    batch_.erase(std::move(key));
  } else {
    copied_.insert(hash(pair.key()));
    batch_.put(std::move(key), pair.value());
  }
  return Status();
}

Status Mirror::send() {
  if (batch_.empty()) return Status();
  etcdserverpb::TxnResponse response;
  Status status = ask_either(destination_, "/etcdserverpb.KV/Txn", batch_.request(), response);
  if (!status.ok()) return with_key(status, batch_.only_key());
  destination_revision_ = response.header().revision();
  total_ += batch_.size();
  batch_.clear();
  return Status();
}

// --- reports ----------------------------------------------------------------------------------------------------------------

void Mirror::report_later() {
  report_timer_.expires_after(kReportInterval - kReportPatience);
  report_timer_.async_wait([this](const std::error_code& error) {
    if (!error) net::spawn(loop_.get_executor(), "mirror report", report());
  });
}

// Standard output gets the number that etcdctl prints. How far the destination is behind: what the source had a moment ago and
// the destination has not now.
asio::awaitable<void> Mirror::report() {
  etcdserverpb::RangeRequest request;
  request.set_key(options_.prefix.empty() ? "foo" : options_.prefix);
  request.set_count_only(true);
  source_.unary(kRangeMethod, request.SerializeAsString(), Retry::kRead, std::nullopt,
                [this](const base::Result<std::string>& answer) {
                  etcdserverpb::RangeResponse response;
                  if (!answer.ok() || !response.ParseFromString(*answer)) return;
                  source_revision_ = std::max(source_revision_, response.header().revision());
                });
  co_await watcher_.request_progress();
  asio::steady_timer pause(loop_, kReportPatience);
  co_await pause.async_wait(asio::use_awaitable);
  terminal_.out << total_ << "\n" << std::flush;
  terminal_.err << "mirrored up to revision " << copied_revision_ << ", "
                << std::max<int64_t>(0, source_revision_ - copied_revision_) << " behind the source\n"
                << std::flush;
  write_resume_file();
  report_later();
}

}  // namespace ctl
