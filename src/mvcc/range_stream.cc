#include "mvcc/range_stream.h"

#include <algorithm>

#include "base/failpoint/failpoint.h"
#include "base/fiber.h"
#include "base/verify.h"
#include "mvcc/damaged_row.h"
#include "mvcc/range_reader.h"
#include "mvcc/request.h"

namespace mvcc {
namespace {

using base::Result;
using base::Status;

// The number of pairs in a chunk follows from the sizes of earlier pairs, so their bytes need a bound of their own.
constexpr size_t kChunkBytesMax = 4u << 20;
constexpr size_t kChunkStepBytes = 256u << 10;

// Reads the reader's pairs, up to the step that passes `bytes_max`.
Status read_chunk(RangeReader& reader, size_t bytes_max, std::vector<PairBytes>* pairs) {
  for (size_t bytes = 0; bytes < bytes_max;) {
    const size_t first = pairs->size(), units = reader.units();
    const Result<bool> more = reader.read_pairs(pairs, kChunkStepBytes);
    if (!more.ok() || !*more) return more.status();
    for (size_t i = first; i < pairs->size(); ++i) bytes += (*pairs)[i]->size();
    base::Fiber::worked(RangeReader::kReadStep / 4 + reader.units() - units);
    if (base::Fiber::cancelled()) return Status(base::Code::kCancelled, "context canceled");
  }
  return {};
}

int64_t next_chunk_pairs(int64_t pairs, size_t bytes, size_t target) {
  if (bytes < target / 2) return pairs * 2;
  if (bytes > target * 2) return std::max<int64_t>(pairs / 2, 1);
  return pairs;
}

}  // namespace

RangeStream::RangeStream(Store& store, const wire::RangeRequest& request, size_t chunk_bytes)
    : store_(store), chunk_bytes_(chunk_bytes), key_(request.key), range_end_(request.range_end), request_(request) {
  request_.key = {};
  request_.range_end = {};
  limit_ = request.limit == 0 ? INT64_MAX : request.limit;
  chunk_pairs_ = std::min(kFirstChunkPairs, limit_);  // A negative limit stays one: everything in one chunk.
}

Result<bool> RangeStream::next_sorted(const wire::ResponseHeader& header, int64_t at, std::string* out) {
  if (sorted_ == nullptr) {
    wire::RangeRequest whole = request_;
    whole.key = key_;
    whole.range_end = range_end_;
    sorted_ = std::make_unique<RangeReader>(store_, whole, at);
    sorted_->pin();
    if (Status status = sorted_->measure_all(); !status.ok()) return status;
  }
  std::vector<PairBytes> pairs;
  const Result<bool> more = sorted_->read_pairs(&pairs, chunk_bytes_);
  if (!more.ok()) return more;
  wire::RangeResponse response;
  for (const PairBytes& pair : pairs) response.kvs.push_back(*pair);
  response.has_header = !*more;
  if (response.has_header) {
    response.header = header;
    response.header.revision = revision_;
    response.more = sorted_->more();
    response.count = sorted_->count();
  }
  wire::append_range_stream(response, *out);
  return more;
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

wire::RangeRequest RangeStream::rest() const {
  wire::RangeRequest rest = request_;
  rest.key = key_;
  rest.range_end = range_end_;
  rest.limit = chunk_pairs_;
  return rest;
}

// A chunk is a Range with a limit. One stream over the keys a to e, with chunks of two pairs:
//
//   chunk 1  [a, f)    ->  a b       key_ becomes "b\0", the first key behind b
//   chunk 2  [b\0, f)  ->  c d
//   chunk 3  [d\0, f)  ->  e         the last one: with header, `more`, and the count of all
Result<bool> RangeStream::next(wire::ResponseHeader header, std::string* out) {
  FAILPOINT(beforeRangeStreamChunk);
  if (sorted_ != nullptr) return next_sorted(header, 0, out);

  // 1. The revision: that of the first chunk, which may have been compacted since.
  ++store_.counters().ranges;
  const int64_t current = store_.current_revision();
  const Result<int64_t> at = pin_revision();
  if (!at.ok()) return at.status();
  if (request_.sort_target != wire::SortTarget::kKey && !request_.count_only) return next_sorted(header, *at, out);
  header.revision = revision_;

  // 2. Look up where the pairs are.
  RangeReader reader(store_, rest(), *at, request_.count_only ? RangeReader::Count::kRange : RangeReader::Count::kPairs);
  if (Status status = reader.measure_all(); !status.ok()) return status;
  wire::RangeResponse response;
  if (request_.count_only) {
    response.header = header;
    response.count = reader.count();
    wire::append_range_stream(response, *out);
    return false;
  }

  // 3. Read them. The next chunk begins behind the last one.
  std::vector<PairBytes> pairs;
  if (Status status = read_chunk(reader, std::max(kChunkBytesMax, 2 * chunk_bytes_), &pairs); !status.ok()) return status;
  const bool is_cut = pairs.size() < reader.pairs(), has_more = is_cut || reader.more();
  if (is_cut) chunk_pairs_ = static_cast<int64_t>(pairs.size());
  if (is_cut && limit_ < 0) limit_ = INT64_MAX;
  size_t bytes = 0;
  for (const PairBytes& pair : pairs) {
    response.kvs.push_back(*pair);
    bytes += wire::kv_field_size(pair->size());
  }
  sent_ += static_cast<int64_t>(pairs.size());
  if (has_more) {
    const base::Result<wire::KeyValue> last_pair = parse_stored_pair(store_, revision_, response.kvs.back());
    if (!last_pair.ok()) return last_pair.status();
    key_.assign(last_pair->key);
    key_ += '\0';
  }

  // 4. The last chunk tells how many keys there are, those behind the limit, too.
  if (!has_more || sent_ == limit_) {
    response.header = header;
    response.more = has_more;
    response.count = sent_;
    if (response.more) {
      const Result<int64_t> behind = count_rest(*at);
      if (!behind.ok()) return behind.status();
      response.count += *behind;
    }
    wire::append_range_stream(response, *out);
    return false;
  }
  response.has_header = false;
  wire::append_range_stream(response, *out);

  // 5. The size of the next chunk. etcd measures the Range it made this one from: with a header, `more`, and a count that stops
  // one behind the limit.
  wire::ResponseHeader inner;
  inner.revision = current;
  const size_t range_bytes = wire::range_response_size(inner, bytes, true, chunk_pairs_ + 1);
  chunk_pairs_ = std::min(next_chunk_pairs(chunk_pairs_, range_bytes, chunk_bytes_), limit_ - sent_);
  return true;
}

Result<int64_t> RangeStream::count_rest(int64_t at) {
  wire::RangeRequest request = rest();
  request.count_only = true;
  ++store_.counters().ranges;
  RangeReader reader(store_, request, at);
  if (Status status = reader.measure_all(); !status.ok()) return status;
  return reader.count();
}

}  // namespace mvcc
