#include "rpc/message_reader.h"

#include <zlib.h>

#include <algorithm>
#include <memory>

#include "base/bytes.h"
#include "base/verify.h"

namespace rpc {

using base::Code;
using base::Result;
using base::Status;

void store_message_prefix(char* to, bool compressed, uint32_t size) {
  to[0] = compressed ? 1 : 0;
  base::store_be32(to + 1, size);
}

MessageReader::Got MessageReader::next(std::string_view* input) {
  if (complete_) {
    complete_ = false;
    prefix_bytes_ = 0;
    message_.clear();
  }
  if (prefix_bytes_ < kMessagePrefixBytes) {
    const size_t take = std::min(kMessagePrefixBytes - prefix_bytes_, input->size());
    input->copy(prefix_ + prefix_bytes_, take);
    prefix_bytes_ += take;
    input->remove_prefix(take);
    if (prefix_bytes_ < kMessagePrefixBytes) return Got::kMore;
    size_ = base::load_be32(prefix_ + 1);
    return size_ > bytes_max_ ? Got::kTooLarge : Got::kPrefix;
  }
  const std::string_view part = input->substr(0, size_ - buffered_bytes());
  input->remove_prefix(part.size());
  const size_t missing = size_ - buffered_bytes() - part.size();
  // The segments are joined before the end. Clients send a frame of each request in turn, so the short last frames of many
  // arrive in one read, and copying all of those messages then would block the loop.
  constexpr size_t kMissingAtJoinDivisor = 8;
  if (missing > size_ / kMissingAtJoinDivisor) {
    arrived_.append(part);
    return Got::kMore;
  }
  if (missing > 0) message_.reserve(size_);
  arrived_.move_to(message_, part);
  complete_ = missing == 0;
  return complete_ ? Got::kMessage : Got::kMore;
}

std::string MessageReader::error_text() const {
  return "grpc: received message larger than max (" + std::to_string(size_) + " vs. " + std::to_string(bytes_max_) + ")";
}

std::string gzip(std::string_view first, std::string_view second) {
  constexpr int kGzip = 16 + MAX_WBITS, kMemoryLevel = 8;
  z_stream z{};
  VERIFY(deflateInit2(&z, Z_BEST_SPEED, Z_DEFLATED, kGzip, kMemoryLevel, Z_DEFAULT_STRATEGY) == Z_OK);
  std::string out(deflateBound(&z, first.size() + second.size()), '\0');
  z.next_out = reinterpret_cast<Bytef*>(out.data());
  z.avail_out = static_cast<uInt>(out.size());
  const auto add = [&](std::string_view part, int flush) {
    z.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(part.data()));
    z.avail_in = static_cast<uInt>(part.size());
    return deflate(&z, flush);
  };
  (void)add(first, Z_NO_FLUSH);  // an error if it is empty, which changes nothing
  VERIFY(add(second, Z_FINISH) == Z_STREAM_END);
  out.resize(z.total_out);
  deflateEnd(&z);
  return out;
}

Result<std::string> gunzip(std::string_view in, size_t bytes_max) {
  constexpr size_t kStepBytes = 64 * 1024;
  constexpr size_t kGzipHeaderBytes = 10;
  constexpr int kGzipOnly = 16 + MAX_WBITS;
  z_stream z{};
  if (inflateInit2(&z, kGzipOnly) != Z_OK) return Status(Code::kInternal, "grpc: failed to decompress the message: no memory");
  z.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(in.data()));
  z.avail_in = static_cast<uInt>(in.size());
  std::string out;
  const auto step = std::make_unique_for_overwrite<char[]>(kStepBytes);  // for all members: one may have twenty bytes
  int rc = Z_OK;
  while (rc == Z_OK && out.size() <= bytes_max) {
    const size_t room = std::min(kStepBytes, bytes_max + 1 - out.size());
    z.next_out = reinterpret_cast<Bytef*>(step.get());
    z.avail_out = static_cast<uInt>(room);
    rc = inflate(&z, Z_NO_FLUSH);
    out.append(step.get(), room - z.avail_out);
    if (rc == Z_STREAM_END && z.avail_in > 0 && out.size() <= bytes_max) {
      rc = inflateReset(&z);  // gzip members may follow each other.
    }
  }
  const bool at_header = out.empty() && z.total_out == 0 && rc == Z_DATA_ERROR;
  inflateEnd(&z);
  if (out.size() > bytes_max) {
    return Status(Code::kResourceExhausted,
                  "grpc: received message after decompression larger than max " + std::to_string(bytes_max));
  }
  if (rc == Z_STREAM_END) return out;
  if (in.size() < kGzipHeaderBytes && !in.empty()) {
    return Status(Code::kInternal, "grpc: failed to decompress the message: unexpected EOF");
  }
  if (in.empty()) return Status(Code::kInternal, "grpc: failed to decompress the message: EOF");
  if (at_header) return Status(Code::kInternal, "grpc: failed to decompress the message: gzip: invalid header");
  if (rc == Z_BUF_ERROR || rc == Z_OK) return Status(Code::kInternal, "grpc: failed to read decompressed data: unexpected EOF");
  return Status(Code::kInternal, "grpc: failed to read decompressed data: gzip: invalid checksum");
}

}  // namespace rpc
