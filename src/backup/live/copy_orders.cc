#include "backup/live/copy_orders.h"

#include <deque>
#include <nlohmann/json.hpp>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/member_client.h"
#include "member/backup_duty.h"
#include "member/node.h"
#include "member/replication/raft_driver.h"
#include "peer/transport.h"

namespace backup {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;
using base::Term;
using Json = nlohmann::json;

constexpr size_t kReplyBytesMax = 16u << 10;

// Zero where there is no such number.
template <class Number>
Number number(const Json& json, const char* name) {
  const auto found = json.find(name);
  return found != json.end() && found->is_number_integer() ? found->get<Number>() : 0;
}

bool is_true(const Json& json, const char* name) {
  const auto found = json.find(name);
  return found != json.end() && *found == true;
}

std::string text(const Json& json, const char* name) {
  const auto found = json.find(name);
  return found != json.end() && found->is_string() ? found->get<std::string>() : "";
}

peer::Question question_with(const Json& body) {
  peer::Question question;
  question.method = "POST";
  question.target = member::kBackupPage;
  question.body = body.dump();
  question.answer_bytes_max = kReplyBytesMax;
  return question;
}

}  // namespace

peer::Question reach_question(const Reach& reach) {
  return question_with(
      {{"cluster", base::hex(reach.cluster_id)}, {"term", reach.term.value()}, {"reach", reach.index.value()}});
}

std::optional<Reach> read_reach(std::string_view question) {
  const Json json = Json::parse(question, nullptr, false);
  if (!json.is_object() || !json.contains("reach")) return std::nullopt;
  const std::optional<uint64_t> cluster = base::parse_hex(text(json, "cluster"));
  if (!cluster) return std::nullopt;
  return Reach{*cluster, Term(number<uint64_t>(json, "term")), Index(number<uint64_t>(json, "reach"))};
}

struct BaseOrders::Order {
  TimelineId timeline;
  bool new_timeline = false;
  Index after;
  BaseWriter::Done done;
  std::deque<cluster::Member> others;  // the first is asked
  bool begun = false;                  // by the first
  int failures = 0;
  int64_t bytes = -1;  // written when it last moved
  base::Instant moved{};
};

void BaseOrders::begin(const TimelineId& timeline, bool new_timeline, Index after, BaseWriter::Done done) {
  VERIFY(order_ == nullptr);
  order_ = std::make_shared<Order>();
  order_->timeline = timeline;
  order_->new_timeline = new_timeline;
  order_->after = after;
  order_->done = std::move(done);
  const member::Environment& runtime = node_.environment();
  if (runtime.members != nullptr && runtime.peers != nullptr) {
    for (const auto& [id, member] : node_.membership().members()) {
      if (id != node_.id() && runtime.peers->reaches(id)) order_->others.push_back(member);
    }
  }
  ask(order_);
}

void BaseOrders::ask_next(const std::shared_ptr<Order>& order) {
  order->others.pop_front();
  order->begun = false;
  order->failures = 0;
  order->bytes = -1;
  ask(order);
}

void BaseOrders::ask(const std::shared_ptr<Order>& order) {
  if (order != order_) return;
  if (order->others.empty()) {
    if (writer_.running()) writer_.drop();  // what a former leader had asked for
    return writer_.begin(order->timeline, order->new_timeline, order->after == Index(0),
                         [this, order](const Result<WrittenBase>& written) { finish(order, written); });
  }
  const Json body{{"cluster", base::hex(node_.membership().cluster_id())},
                  {"line_term", order->timeline.term.value()},
                  {"line_behind", order->timeline.start.value()},
                  {"new_line", order->new_timeline},
                  {"after", order->after.value()}};
  node_.environment().members->ask(
      order->others.front(), question_with(body), kAskBaseTimeout, [this, order](const Result<peer::Answer>& answer) {
        if (order != order_) return;
        if (answer.ok() && answer->status == 200) return take_answer(order, answer->body);
        const bool hopeless = answer.ok() || !order->begun || ++order->failures >= kAskBaseFailuresMax;
        hopeless ? ask_next(order) : ask_again(order);
      });
}

void BaseOrders::ask_again(const std::shared_ptr<Order>& order) {
  node_.environment().loop.after(kAskBaseAgain, [this, order] { ask(order); });
}

void BaseOrders::take_answer(const std::shared_ptr<Order>& order, std::string_view answer) {
  const Json json = Json::parse(answer, nullptr, false);
  if (!json.is_object()) return ask_next(order);
  order->failures = 0;
  if (is_true(json, "refused")) {
    base::log::info("a member does not write the base of the backup",
                    {{"member", order->others.front().name}, {"error", text(json, "error")}});
    return ask_next(order);
  }
  const auto bytes = number<int64_t>(json, "bytes");
  if (!is_true(json, "written")) {
    const base::Instant now = node_.environment().loop.clock().now();
    if (bytes != order->bytes) order->moved = now;
    order->bytes = bytes;
    order->begun = true;
    return now < order->moved + kBaseStandsStill ? ask_again(order) : ask_next(order);
  }
  WrittenBase written;
  written.bytes = static_cast<uint64_t>(bytes);
  Header& header = written.header;
  header.kind = Kind::kCopy;
  header.cluster_id = node_.membership().cluster_id();
  header.timeline = order->timeline;
  header.first = header.last = Index(number<uint64_t>(json, "index"));
  header.revision = number<int64_t>(json, "revision");
  header.unix_ms = number<int64_t>(json, "unix_ms");
  finish(order, written);
}

void BaseOrders::finish(const std::shared_ptr<Order>& order, const Result<WrittenBase>& written) {
  if (order != order_) return;
  order_.reset();
  order->done(written);
}

Result<std::string> BaseOrders::answer(std::string_view question) {
  const Json asked = Json::parse(question, nullptr, false);
  const Status no_question(Code::kInvalidArgument, "no question about a backup");
  if (!asked.is_object() || !asked.contains("line_term") || !asked.contains("line_behind")) return no_question;
  const auto refused = [](std::string_view why) { return Json{{"refused", true}, {"error", why}}.dump(); };
  if (text(asked, "cluster") != base::hex(node_.membership().cluster_id())) return refused("of another cluster");
  const TimelineId timeline{Term(number<uint64_t>(asked, "line_term")), Index(number<uint64_t>(asked, "line_behind"))};
  if (order_ != nullptr || node_.stopping()) return refused("it has another base to write");
  const bool same = asked_line_ == timeline;
  if (writer_.running()) {
    return same ? Json{{"bytes", writer_.bytes()}}.dump() : refused("it has another base to write");
  }
  if (same && given_.ok() && given_->header.last.value() > number<uint64_t>(asked, "after")) {
    return Json{{"written", true},
                {"index", given_->header.last.value()},
                {"revision", given_->header.revision},
                {"unix_ms", given_->header.unix_ms},
                {"bytes", given_->bytes}}
        .dump();
  }
  if (same && !given_.ok() && given_.status().code() != Code::kNotFound) {
    const std::string why(given_.status().text());
    given_ = Status(Code::kNotFound, "told already");
    return refused(why);
  }
  if (node_.applied_index() < timeline.start) return Json{{"bytes", 0}}.dump();  // soon
  asked_line_ = timeline;
  given_ = Status(Code::kNotFound, "under way");
  writer_.begin(
      timeline, is_true(asked, "new_line"), number<uint64_t>(asked, "after") == 0, [this](const Result<WrittenBase>& written) {
        given_ = written;
        if (written.ok()) {
          base::log::info(
              "wrote a base of the backup for the leader",
              {{"file", file_name(written->header)}, {"revision", written->header.revision}, {"bytes", written->bytes}});
        }
      });
  return Json{{"bytes", 0}}.dump();
}

void BaseOrders::cancel() {
  if (order_ != nullptr && order_->others.empty()) writer_.drop();
  order_.reset();
}

void BaseOrders::drop() {
  order_.reset();
  writer_.drop();
}

}  // namespace backup
