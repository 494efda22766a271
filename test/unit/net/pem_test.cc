#include "net/tls/pem.h"

#include <doctest/doctest.h>

#include "net/tls/tls_files.h"

namespace {

std::string armored(const std::string& label, const std::string& body) {
  return "-----BEGIN " + label + "-----\n" + body + "-----END " + label + "-----\n";
}

}  // namespace

TEST_CASE("pem: which blocks are read and which are skipped") {
  const std::string good = armored("B", "cmFmdA==\n");
  const std::pair<std::string, std::string> rows[] = {
      {"", ""},
      {"subject=x\n" + good + "a note\n" + good, "B=raft;B=raft;"},
      {"-----BEGIN A----- \r\n cm\tFm\r\ndA==\r\n-----END A-----\t", "A=raft;"},
      {armored("A", ""), "A=;"},
      {armored("A", "cmFm\n\ndA==\n"), "A=raft;"},
      {armored("A", "cmFmdA==\n\n"), "A=raft;"},
      {armored("A", "Owner: me\ncmFmdA==\n"), "A=raft;"},
      {armored("A", "Owner: me\n\n" + std::string(80, '/') + "\n"), "A=" + std::string(60, '\xff') + ";"},
      {armored("A", "Proc-Type: 4,ENCRYPTED\n\ncmFmdA==\n"), "A=raft, encrypted;"},
      {armored("ENCRYPTED PRIVATE KEY", ""), "ENCRYPTED PRIVATE KEY=, encrypted;"},
      {armored("A", "cmFm-mFm\n") + good, "B=raft;"},
      {armored("A", "cmFmdA\n"), ""},
      {armored("A", "cmFm\nOwner: me\n"), ""},
      {"-----BEGIN B-----\ncmFm\n" + good, "B=raft;"},
      {"-----BEGIN A-----\ncmFm\n-----END B-----\n-----END A-----\n", ""},
      {" " + good, ""},
  };
  for (const auto& row : rows) {
    CAPTURE(row.first);
    std::string found;
    for (const net::PemBlock& block : net::pem_blocks(row.first)) {
      found += block.label + "=" + block.bytes + (block.encrypted ? ", encrypted;" : ";");
    }
    CHECK(found == row.second);
  }
}

TEST_CASE("pem: a text that is cut off anywhere but between blocks ends inside one") {
  const std::string block = armored("A", "cmFmdA==\n"), text = block + block;
  for (size_t size = 0; size <= text.size(); ++size) {
    CAPTURE(size);
    const bool is_between = size % block.size() == 0 || size % block.size() == block.size() - 1;
    CHECK(net::ends_inside_pem_block(text.substr(0, size)) != is_between);
  }
  for (const char* rest : {"a note", "---\n", "# -----BEGIN A-----\n# cmFm\n"})
    CHECK(!net::ends_inside_pem_block(block + rest));
}

TEST_CASE("pem: the error for a wrong file says what it holds") {
  CHECK(net::parse_pem_key("secret").status().text() == "tls: failed to find any PEM data in key input");
  CHECK(net::parse_pem_key(armored("PUBLIC KEY", "")).status().text() == R"(tls: no key among the PEM blocks ["PUBLIC KEY"])");
  CHECK(net::parse_pem_key(armored("CERTIFICATE", "")).status().text().ends_with("swapped?"));
  CHECK(net::parse_pem_certificate(armored("EC PRIVATE KEY", "")).status().text().ends_with("swapped?"));
}
