#include "mvcc/range_stream.h"

#include <algorithm>
#include <utility>

#include "base/failpoint/failpoint.h"
#include "base/varint.h"
#include "mvcc/range_reader.h"
#include "mvcc/request.h"
#include "wire/reader.h"

namespace mvcc {
namespace {

using base::Result;
using base::Status;

// The number of pairs in a chunk follows from the sizes of earlier pairs, so their bytes need a bound of their own.
constexpr size_t kChunkBytesMax = 4u << 20;
constexpr uint32_t kRangeResponseField = 1;  // of RangeStreamResponse

int64_t next_chunk_pairs(int64_t pairs, size_t bytes, size_t target) {
  if (bytes < target / 2) return pairs * 2;
  if (bytes > target * 2) return std::max<int64_t>(pairs / 2, 1);
  return pairs;
}

}  // namespace

RangeStream::RangeStream(Store& store, const wire::RangeRequest& request, size_t chunk_bytes)
    : store_(store), chunk_bytes_(chunk_bytes), chunk_key_(request.key), range_end_(request.range_end), request_(request) {
  request_.key = {};
  request_.range_end = {};
  limit_ = request.limit == 0 ? INT64_MAX : request.limit;
  chunk_pairs_ = std::min(kFirstChunkPairs, limit_);  // A negative limit stays one: everything in one chunk.
}

Result<int64_t> RangeStream::pin_revision() {
  const int64_t current = store_.current_revision();
  const int64_t asked = request_.revision;
  if (asked > current) return errors::future_revision();
  if (asked > 0 && asked < store_.compact_revision()) return errors::compacted();
  if (revision_ == 0) {
    revision_ = current;
    if (asked <= 0) request_.revision = current;  // as in Range, a negative revision means the current one
  }
  return asked > 0 ? asked : current;
}

wire::RangeRequest RangeStream::from_key(std::string_view key) const {
  wire::RangeRequest request = request_;
  request.key = key;
  request.range_end = range_end_;
  return request;
}

SortSize RangeStream::sort_size() const {
  return reader_ != nullptr ? reader_->sort_size() : mvcc::sort_size(store_, from_key(chunk_key_), request_.revision <= 0);
}

// A chunk is a Range with a limit. One stream over the keys a to e, with chunks of two pairs:
//
//   chunk 1  [a, f)    ->  a b       "b\0" is the first key behind b
//   chunk 2  [b\0, f)  ->  c d
//   chunk 3  [d\0, f)  ->  e         the last one: with header, `more`, and the count of all
Status RangeStream::open_reader() {
  ++store_.counters().ranges;
  const Result<int64_t> at = pin_revision();  // That of the first chunk may have been compacted since.
  if (!at.ok()) return at.status();
  read_revision_ = *at;
  if (reader_ != nullptr) chunk_key_ = reader_->last_key() + '\0';
  wire::RangeRequest request = from_key(chunk_key_);
  const bool is_whole = is_sorted() || request_.count_only;
  if (!is_whole) request.limit = chunk_pairs_;
  const RangeReader::Count count = is_whole ? RangeReader::Count::kRange : RangeReader::Count::kPairs;
  const auto previous = std::exchange(reader_, std::make_unique<RangeReader>(store_, request, *at, count));
  reader_->set_layout(RangeReader::Layout::kRangePairs);
  reader_->pin();
  if (previous != nullptr) reader_->follow(*previous, static_cast<uint64_t>(limit_ - sent_));
  return {};
}

Result<bool> RangeStream::begin_chunk(wire::ResponseHeader header) {
  FAILPOINT(beforeRangeStreamChunk);
  // 1. Look up where the pairs are.
  const int64_t current = store_.current_revision();
  if (reader_ == nullptr || !is_sorted()) {
    if (Status opened = open_reader(); !opened.ok()) return opened;
  }
  const Store::Hold hold(store_, std::max(read_revision_, store_.compact_revision()));  // for count_rest()
  if (Status status = reader_->measure_all(); !status.ok()) return status;
  const Result<RangeReader::Section> section =
      reader_->begin_section(is_sorted() ? chunk_bytes_ : std::max(kChunkBytesMax, 2 * chunk_bytes_));
  if (!section.ok()) return section.status();
  sent_ += static_cast<int64_t>(section->pairs);

  // 2. Decide whether this is the last chunk, and how many keys there are, also behind the limit.
  bool is_last = sent_ == static_cast<int64_t>(reader_->pairs()), has_more = reader_->more();
  int64_t count = reader_->count();
  if (!is_sorted() && !request_.count_only) {
    const bool is_cut = section->pairs < reader_->pairs();
    if (is_cut) chunk_pairs_ = static_cast<int64_t>(section->pairs);
    if (is_cut && limit_ < 0) limit_ = INT64_MAX;
    has_more = has_more || is_cut;
    is_last = !has_more || sent_ == limit_;
    count = sent_;
    if (is_last && has_more) {
      const Result<int64_t> rest = count_rest();
      if (!rest.ok()) return rest.status();
      count += *rest - static_cast<int64_t>(section->pairs);
    }
  }

  // 3. Encode what surrounds the pairs.
  std::string header_field;
  header.revision = revision_;
  if (is_last) wire::append_range_head(header, header_field);
  if (is_last) wire::append_range_tail(has_more, count, tail_);
  base::append_varint(head_, wire::bytes_tag(kRangeResponseField));
  base::append_varint(head_, header_field.size() + section->bytes + tail_.size());
  head_ += header_field;
  size_ = head_.size() + section->bytes + tail_.size();
  if (is_last || is_sorted()) return !is_last;

  // 4. The size of the next chunk. etcd measures the Range it made this one from: with a header, `more`, and a count that stops
  // one behind the limit.
  wire::ResponseHeader inner;
  inner.revision = current;
  const size_t range_bytes = wire::range_response_size(inner, section->bytes, true, chunk_pairs_ + 1);
  chunk_pairs_ = std::min(next_chunk_pairs(chunk_pairs_, range_bytes, chunk_bytes_), limit_ - sent_);
  return true;
}

// The keys from the first one of the current chunk on.
Result<int64_t> RangeStream::count_rest() {
  wire::RangeRequest request = from_key(chunk_key_);
  request.count_only = true;
  ++store_.counters().ranges;
  RangeReader reader(store_, request, read_revision_);
  if (Status status = reader.measure_all(); !status.ok()) return status;
  return reader.count();
}

Result<bool> RangeStream::read(std::string* out, size_t bytes_max) {
  out->append(std::exchange(head_, {}));
  const Result<bool> more = reader_->read(out, bytes_max);
  if (more.ok() && !*more) out->append(std::exchange(tail_, {}));
  return more;
}

}  // namespace mvcc
