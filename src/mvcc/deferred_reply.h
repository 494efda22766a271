// The response to a Txn or DeleteRange whose long reads were put off, so that they do not hold up the entries that follow. Each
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

class DeferredReply {
 public:
  // By the position of their operation in the response, counted depth first. Each is retained (RangeReader::retain).
  using Readers = std::map<size_t, std::unique_ptr<RangeReader>>;

  // `response` lacks what the readers will add to their operations.
  DeferredReply(const wire::TxnResponse& response, Readers readers);
  DeferredReply(const wire::DeleteRangeResponse& response, std::unique_ptr<RangeReader> previous_pairs);

  // The largest of its reads.
  SortSize sort_size() const;
  // As in RangeReader. Sizes and bytes exclude the response header. kUnavailable: a snapshot has replaced the store.
  base::Status measure_all();
  uint64_t size() const { return size_; }
  base::Result<bool> read(std::string* out, size_t bytes_max);
  void rest();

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
  uint64_t size_ = 0;
  size_t next_ = 0;  // the part that read() continues with
};

// The encoded response without its header field. REQUIRES: the header is empty.
template <class Response>
std::string fields_of(const Response& response) {
  return wire::encode(response).erase(0, wire::range_response_size({}, 0, false, 0));
}

}  // namespace mvcc
