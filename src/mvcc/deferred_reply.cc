#include "mvcc/deferred_reply.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "base/varint.h"
#include "base/verify.h"
#include "wire/reader.h"

namespace mvcc {
namespace {

constexpr uint32_t kResponsesField = 3;  // of TxnResponse

// The fields that precede the responses to the operations.
wire::TxnResponse head_of(const wire::TxnResponse& response) { return {response.header, response.succeeded, {}}; }

}  // namespace

DeferredReply::DeferredReply(const wire::TxnResponse& response, Readers readers) {
  parts_.push_back({fields_of(head_of(response)), nullptr});
  size_t position = 0;
  add_operations(response, readers, &position);
  VERIFY(readers.empty());
}

DeferredReply::DeferredReply(std::string fields, std::unique_ptr<RangeReader> previous_pairs) {
  parts_.push_back({std::move(fields), std::move(previous_pairs)});
}

size_t DeferredReply::open_field(uint32_t number) {
  base::append_varint(parts_.emplace_back().bytes, wire::bytes_tag(number));
  return parts_.size() - 1;
}

void DeferredReply::add_operations(const wire::TxnResponse& response, Readers& readers, size_t* position) {
  for (const wire::ResponseOp& op : response.responses) {
    auto found = readers.extract((*position)++);
    std::unique_ptr<RangeReader> reader = found.empty() ? nullptr : std::move(found.mapped());
    const size_t outer = open_field(kResponsesField);
    if (!std::holds_alternative<std::monostate>(op)) {
      const size_t inner = open_field(static_cast<uint32_t>(op.index()));  // The alternatives are in field order.
      if (const auto* range = std::get_if<wire::RangeResponse>(&op)) {
        parts_.push_back({wire::encode(*range), std::move(reader)});
      } else if (const auto* put = std::get_if<wire::PutResponse>(&op)) {
        parts_.push_back({wire::encode(*put), std::move(reader)});
      } else if (const auto* remove = std::get_if<wire::DeleteRangeResponse>(&op)) {
        parts_.push_back({wire::encode(*remove), std::move(reader)});
      } else {
        const wire::TxnResponse& nested = *std::get<std::unique_ptr<wire::TxnResponse>>(op);
        parts_.push_back({wire::encode(head_of(nested)), nullptr});
        add_operations(nested, readers, position);
      }
      parts_[inner].content_end = parts_.size();
    }
    parts_[outer].content_end = parts_.size();
  }
}

SortSize DeferredReply::sort_size() const {
  SortSize largest = SortSize::kSmall;
  for (const Part& part : parts_) {
    if (part.reader != nullptr) largest = std::max(largest, part.reader->sort_size());
  }
  return largest;
}

std::string DeferredReply::outline() const {
  VERIFY(!has_lengths_);
  std::vector<std::string> lengths(parts_.size());
  std::vector<uint64_t> bytes_from(parts_.size() + 1, 0);
  for (size_t i = parts_.size(); i-- > 0;) {
    const Part& part = parts_[i];
    if (part.content_end != 0) base::append_varint(lengths[i], bytes_from[i + 1] - bytes_from[part.content_end]);
    bytes_from[i] = part.bytes.size() + lengths[i].size() + bytes_from[i + 1];
  }
  std::string out;
  for (size_t i = 0; i < parts_.size(); ++i) out.append(parts_[i].bytes).append(lengths[i]);
  return out;
}

bool DeferredReply::measured() const {
  const auto is_measured = [](const Part& part) { return part.reader == nullptr || part.reader->measured(); };
  return has_lengths_ && std::ranges::all_of(parts_, is_measured);
}

base::Status DeferredReply::measure_all() {
  for (const Part& part : parts_) {
    if (part.reader == nullptr) continue;
    if (base::Status status = part.reader->measure_all(); !status.ok()) return status;
  }
  if (std::exchange(has_lengths_, true)) return {};
  // From the end, because the length of a field includes the lengths of the fields inside it.
  std::vector<uint64_t> bytes_from(parts_.size() + 1, 0);
  for (size_t i = parts_.size(); i-- > 0;) {
    Part& part = parts_[i];
    if (part.content_end != 0) base::append_varint(part.bytes, bytes_from[i + 1] - bytes_from[part.content_end]);
    bytes_from[i] = part.bytes.size() + (part.reader != nullptr ? part.reader->size() : 0) + bytes_from[i + 1];
  }
  size_ = bytes_from[0];
  return {};
}

// One step of one reader, and the bytes before it.
base::Result<bool> DeferredReply::read(std::string* out, size_t bytes_max) {
  for (; next_ < parts_.size(); ++next_) {
    Part& part = parts_[next_];
    if (!has_begun_part_) out->append(part.bytes);
    if (!will_rewind_) part.bytes = std::string();
    if (part.reader == nullptr) continue;
    const base::Result<bool> more = part.reader->read(out, bytes_max);
    has_begun_part_ = !more.ok() || *more;
    if (has_begun_part_) return more;
    if (!will_rewind_) part.reader.reset();
    return ++next_ < parts_.size();
  }
  return false;
}

bool DeferredReply::prepare_rewind() {
  will_rewind_ =
      std::ranges::all_of(parts_, [](const Part& part) { return part.reader == nullptr || part.reader->prepare_rewind(); });
  return will_rewind_;
}

void DeferredReply::rewind() {
  for (const Part& part : parts_) {
    if (part.reader != nullptr) part.reader->rewind();
  }
  next_ = 0;
  will_rewind_ = false;
}

bool DeferredReply::is_compacted() const {
  return std::ranges::any_of(parts_, [](const Part& part) { return part.reader != nullptr && part.reader->is_compacted(); });
}

size_t DeferredReply::held_bytes() const {
  size_t bytes = 0;
  for (const Part& part : parts_) bytes += part.bytes.size() + (part.reader != nullptr ? part.reader->held_bytes() : 0);
  return bytes;
}

void DeferredReply::trim(Trim level) {
  for (const Part& part : parts_) {
    if (part.reader != nullptr) part.reader->trim(level);
  }
}

}  // namespace mvcc
