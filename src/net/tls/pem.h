// Finds the blocks in PEM text (RFC 7468). OpenSSL parses their contents. Pure; any thread.
//
// PEM_read_bio misreads files that work with etcd. It drops the data before a blank line, refuses headers that no blank line
// follows, and loses the block after a truncated one. Repairing the text for it takes more code than reading the blocks.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace net {

struct PemBlock {
  std::string label;  // "CERTIFICATE"
  std::string bytes;
  bool encrypted = false, has_headers = false;
};

// Skips malformed blocks and all other text.
std::vector<PemBlock> pem_blocks(std::string_view text);
// Whether the last block that the text begins is incomplete.
bool ends_inside_pem_block(std::string_view text);

}  // namespace net
