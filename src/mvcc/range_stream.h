// KV.RangeStream: a Range in chunks that start small and grow to the size of a request (feature map 3.3). Between chunks
// anything may happen: each is a Range of its own at the revision of the first, so a compaction in between ends the stream with
// Compacted. With a target to sort by, which makes sense for the whole only, the chunks come from one sorted reader instead.
// Owner: core loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "mvcc/range_reader.h"
#include "mvcc/store.h"
#include "wire/codec.h"

namespace mvcc {

// As a ResponseReader, it is the current chunk: one RangeStreamResponse.
class RangeStream final : public ResponseReader {
 public:
  static constexpr int64_t kFirstChunkPairs = 10;

  // `request` passed check_range_stream. `chunk_bytes`: --max-request-bytes, what chunks aim at.
  RangeStream(Store& store, const wire::RangeRequest& request, size_t chunk_bytes);

  // Measures the next chunk; this may pause on a fiber. `header` goes into the last one, its revision replaced. False: it is
  // the last. REQUIRES: the previous chunk was read, and was not the last or an error.
  base::Result<bool> begin_chunk(wire::ResponseHeader header);

  SortSize sort_size() const override;
  bool measured() const override { return reader_ != nullptr && reader_->measured(); }
  base::Status measure_all() override { return reader_->measure_all(); }
  uint64_t size() const override { return size_; }
  base::Result<bool> read(std::string* out, size_t bytes_max) override;
  std::shared_ptr<ColdRows> cold_rows() override { return reader_->cold_rows(); }
  bool is_compacted() const override { return reader_ != nullptr && reader_->is_compacted(); }
  size_t held_bytes() const override { return reader_ != nullptr ? reader_->held_bytes() : 0; }
  void trim(Trim level) override {
    if (reader_ != nullptr) reader_->trim(level);
  }

 private:
  // The revision to read, which later chunks keep. Errors: in the future, compacted.
  base::Result<int64_t> pin_revision();
  bool is_sorted() const { return request_.sort_target != wire::SortTarget::kKey && !request_.count_only; }
  wire::RangeRequest from_key(std::string_view key) const;
  base::Status open_reader();
  base::Result<int64_t> count_rest();

  Store& store_;
  const size_t chunk_bytes_;
  std::string chunk_key_;  // where the current chunk begins
  const std::string range_end_;
  wire::RangeRequest request_;
  int64_t limit_ = 0;
  int64_t chunk_pairs_ = 0;
  int64_t sent_ = 0;
  int64_t revision_ = 0;  // of the first chunk
  int64_t read_revision_ = 0;
  std::unique_ptr<RangeReader> reader_;  // of the current chunk, or of all chunks if they are sorted
  std::string head_, tail_;              // what precedes and follows the chunk's pairs, until it is read
  uint64_t size_ = 0;
};

}  // namespace mvcc
