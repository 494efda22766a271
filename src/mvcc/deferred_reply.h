// The response to a Txn, DeleteRange or Put whose reads were put off, so that they do not hold up the entries that follow. Each
// read sees the store as it was at its place in the transaction, whatever is written or compacted meanwhile. The response is
// a sequence of encoded bytes and readers, and is produced in pieces like that of a RangeReader. Owner: core loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "mvcc/range_reader.h"
#include "wire/codec.h"

namespace mvcc {

class DeferredReply final : public ResponseReader {
 public:
  // By the position of their operation in the response, counted depth first. Each is retained (RangeReader::retain).
  using Readers = std::map<size_t, std::unique_ptr<RangeReader>>;

  // `response` lacks what the readers will add to their operations.
  DeferredReply(const wire::TxnResponse& response, Readers readers);
  // `fields`: those of a DeleteRangeResponse or PutResponse that precede the previous pairs.
  DeferredReply(std::string fields, std::unique_ptr<RangeReader> previous_pairs);

  // The response without what the readers add: it says what was written. REQUIRES: before measure_all().
  std::string outline() const;

  // Sizes and bytes exclude the response header.
  SortSize sort_size() const override;
  bool measured() const override;
  base::Status measure_all() override;
  uint64_t size() const override { return size_; }
  base::Result<bool> read(std::string* out, size_t bytes_max) override;
  std::shared_ptr<ColdRows> cold_rows() override { return parts_.at(next_).reader->cold_rows(); }
  bool prepare_rewind() override;
  void rewind() override;
  bool is_compacted() const override;
  size_t held_bytes() const override;
  void trim(Trim level) override;

 private:
  struct Part {
    std::string bytes;
    std::unique_ptr<RangeReader> reader;  // follows the bytes; may be null
    // If not 0, `bytes` is the tag of a message field, and the parts before this index are its content.
    size_t content_end = 0;
  };

  void add_operations(const wire::TxnResponse& response, Readers& readers, size_t* position);
  size_t open_field(uint32_t number);

  std::vector<Part> parts_;
  bool has_lengths_ = false;  // in the parts that open a field
  uint64_t size_ = 0;
  size_t next_ = 0;              // the part that read() continues with
  bool has_begun_part_ = false;  // its bytes have been read
  bool will_rewind_ = false;
};

// The encoded response without its header field. REQUIRES: the header is empty.
template <class Response>
std::string fields_of(const Response& response) {
  return wire::encode(response).erase(0, wire::range_response_size({}, 0, false, 0));
}

}  // namespace mvcc
