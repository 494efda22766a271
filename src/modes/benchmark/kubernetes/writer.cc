#include "modes/benchmark/kubernetes/writer.h"

#include <algorithm>

#include "base/verify.h"
#include "net/timer_wait.h"
#include "rpc.pb.h"

namespace cli::benchmark::kubernetes {
namespace {

constexpr uint64_t kPopulateInFlightMax = 64;
constexpr uint64_t kInFlightMax = 10'000;
constexpr uint64_t kInFlightBytesMax = 64 << 20;
constexpr size_t kRandomBytes = 1 << 20;  // Values are slices of these, so that the store cannot compress them.

}  // namespace

Writer::Writer(Run& run, Resource resource, client::Client& client)
    : run_(run),
      resource_(std::move(resource)),
      client_(client),
      timer_(run.loop),
      random_(run.id + static_cast<uint64_t>(resource_.kind)),
      random_bytes_(kRandomBytes, '\0'),
      objects_(resource_.objects) {
  for (char& byte : random_bytes_) byte = static_cast<char>(random_.next());
}

void Writer::populate() {
  total_ = resource_.objects;
  send_due();
}

void Writer::start() {
  VERIFY(done());
  scheduled_ = true;
  next_ = 0;
  total_ = resource_.writes_within(run_.options.duration);
  send_due();
}

Writer::Object* Writer::object_of(uint64_t write) { return objects_.empty() ? nullptr : &objects_[write % objects_.size()]; }

void Writer::send_due() {
  const base::Instant now = run_.clock.now();
  const uint64_t limit = scheduled_ ? std::min(kInFlightMax, kInFlightBytesMax / resource_.value_bytes) : kPopulateInFlightMax;
  while (next_ < total_ && in_flight_ < limit) {
    Object* const object = object_of(next_);
    if (object != nullptr && object->busy) return;
    const base::Instant due = scheduled_ ? run_.began + resource_.due(next_) : now;
    if (due > now) {
      if (std::exchange(timer_armed_, true)) return;  // for this write or an earlier one
      timer_.expires_at(due);
      return net::on_expiry(timer_, lifetime_, [this] {
        timer_armed_ = false;
        send_due();
      });
    }
    if (object != nullptr) object->busy = true;
    ++in_flight_;
    send({next_++, due, object != nullptr ? object->mod_revision : 0});
  }
}

void Writer::send(Write write) {
  const base::Instant deadline = write.due + run_.options.timeout;
  if (run_.clock.now() >= deadline)
    return finish(write, base::Status(base::Code::kDeadlineExceeded, "context deadline exceeded"));
  write.deletes = resource_.kind == Kind::kPod && write.mod_revision != 0 && (write.number + 1) % kPodWritesPerDelete == 0;
  std::optional<std::string_view> value;
  if (!write.deletes) {
    value_.assign(random_bytes_, random_.below(kRandomBytes - resource_.value_bytes), resource_.value_bytes);
    write_stamp({run_.id, write.due}, value_);
    value = value_;
  }
  const bool is_event = resource_.kind == Kind::kEvent;
  if (is_event) ++run_.lease_users;
  const std::string key = resource_.key(is_event ? run_.id + write.number : write.number % objects_.size());
  client_.unary("/etcdserverpb.KV/Txn", guarded_write(key, write.mod_revision, value, is_event ? run_.event_lease : 0),
                client::Retry::kWrite, deadline, [this, write](const base::Result<std::string>& response) {
                  if (run_.closing) return;
                  on_response(write, response);
                  send_due();
                });
}

void Writer::on_response(Write write, const base::Result<std::string>& response) {
  if (!response.ok()) return finish(write, response.status());
  etcdserverpb::TxnResponse txn;
  if (!txn.ParseFromString(*response) || txn.responses_size() != 1) {
    return finish(write, base::Status(base::Code::kInternal, "malformed Txn response"));
  }
  run_.revision = std::max(run_.revision, txn.header().revision());
  if (txn.succeeded()) {
    write.mod_revision = write.deletes ? 0 : txn.header().revision();
    return finish(write, base::Status());
  }
  const auto& current = txn.responses(0).response_range().kvs();
  write.mod_revision = current.empty() ? 0 : current[0].mod_revision();
  scheduled_ ? send(write) : finish(write, base::Status());
}

void Writer::finish(const Write& write, const base::Status& status) {
  --in_flight_;
  if (Object* const object = object_of(write.number)) *object = {write.mod_revision, false};
  if (!scheduled_) {
    if (!status.ok() && failure_.ok()) failure_ = status;
    if (!status.ok()) total_ = next_;
    return;
  }
  if (status.ok() && !write.deletes) ++puts_;
  for (Report* report : {&report_, &run_.writes}) {
    status.ok() ? run_.record(*report, write.due) : report->add_error(std::string(status.text()));
  }
}

}  // namespace cli::benchmark::kubernetes
