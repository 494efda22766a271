#include "base/bytes.h"

#include <doctest/doctest.h>

#include "base/crc32c.h"
#include "base/log.h"
#include "base/varint.h"

TEST_CASE("bytes: hexadecimal ids are written without leading zeros and read strictly") {
  CHECK(base::hex(0) == "0");
  CHECK(base::hex(0xa151723cf6d7778) == "a151723cf6d7778");
  CHECK(base::parse_hex("A151723cf6d7778") == 0xa151723cf6d7778);
  for (const char* bad : {"", "g", " 1", "11112222333344445", "0x1"}) {
    CAPTURE(bad);
    CHECK_FALSE(base::parse_hex(bad).has_value());
  }
}

TEST_CASE("bytes: padded and signed hexadecimal is Go's") {
  CHECK(base::padded_hex(0x1f) == "000000000000001f");
  CHECK(base::padded_hex(0, 2) == "00");
  CHECK(base::padded_hex(0xabc, 2) == "abc");
  CHECK(base::signed_hex(0) == "0");
  CHECK(base::signed_hex(-0x1f) == "-1f");
  CHECK(base::signed_hex(0x1f, 16) == "000000000000001f");
  CHECK(base::signed_hex(-0x1f, 16) == "-00000000000001f");
  CHECK(base::signed_hex(INT64_MIN, 16) == "-8000000000000000");
}

TEST_CASE("bytes: a varint has seven bits a byte, the lowest first") {
  struct Row {
    uint64_t value;
    std::string bytes;
  };
  for (const Row& row : {Row{0, std::string(1, '\0')}, Row{127, "\x7f"}, Row{128, "\x80\x01"}, Row{300, "\xac\x02"},
                         Row{UINT64_MAX, std::string(9, '\xff') + "\x01"}}) {
    CAPTURE(row.value);
    std::string out = "a";
    base::append_varint(out, row.value);
    CHECK(out == "a" + row.bytes);
    CHECK(base::varint_size(row.value) == row.bytes.size());
  }
}

TEST_CASE("bytes: base64 of every length comes back, and damage is refused") {
  std::string bytes;
  for (int i = 0; i < 20; ++i) {
    CHECK(base::base64_decode(base::base64_encode(bytes)) == bytes);
    bytes += static_cast<char>(i * 37);
  }
  CHECK(base::base64_encode("foo1") == "Zm9vMQ==");
  std::string appended = "x";
  base::append_base64(appended, "\xfb\xff");
  CHECK(appended == "x+/8=");
  CHECK(base::base64_decode("Zm9vMQ") == "foo1");
  CHECK(base::base64_decode("__-_") == base::base64_decode("//+/"));
  CHECK_FALSE(base::base64_decode("Zm9v*").has_value());
  CHECK_FALSE(base::base64_decode("Z").has_value());
  for (const char* text : {"Zm9v ", "Zm 9v", "Zm9vMQ\n", "Zm9vMQ..", "Zm9vMQ===", "Zm9vMQ====", "Zg==Zg==", "  "}) {
    CHECK_MESSAGE(!base::base64_decode(text).has_value(), text);
  }
}

TEST_CASE("crc32c: known answers, both implementations, split anywhere") {
  CHECK(base::crc32c("123456789") == 0xe3069283);
  CHECK(base::crc32c("key") == 1084519789);
  std::string text;
  for (size_t i = 0; i < 5000; ++i) text += static_cast<char>(i * i >> 3);
  for (size_t cut : {0, 1, 7, 8, 9, 500, 2111, 2112, 3000, 5000}) {
    CAPTURE(cut);
    const std::string_view all(text);
    CHECK(base::crc32c_extend(base::crc32c(all.substr(0, cut)), all.substr(cut)) == base::crc32c(all));
    const uint32_t front = base::crc32c(all.substr(0, cut)), behind = base::crc32c(all.substr(cut));
    CHECK(base::crc32c_join(front, behind, all.size() - cut) == base::crc32c(all));
    CHECK(base::crc32c_extend_by_table(base::crc32c(all.substr(0, cut)), all.substr(cut)) == base::crc32c(all));
  }
}

TEST_CASE("log: durations print as Go prints them") {
  struct Row {
    int64_t ns;
    const char* text;
  };
  for (const Row& row : {Row{0, "0s"}, Row{1, "1ns"}, Row{1500, "1.5µs"}, Row{100000000, "100ms"}, Row{1500000000, "1.5s"},
                         Row{90000000000, "1m30s"}, Row{3600000000000, "1h0m0s"}, Row{-2000000, "-2ms"}}) {
    CHECK(base::log::duration_text(row.ns) == row.text);
  }
}
