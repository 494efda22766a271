// The format of backup files: contents survive a round trip, and all damage is detected.
#include "backup/sealed_file.h"

#include <doctest/doctest.h>

#include "base/bytes.h"
#include "base/rng.h"
#include "memory_store.h"

using base::Code;
using base::Index;
using base::Term;

namespace backup {
namespace {

Header some_header() {
  Header header;
  header.cluster_id = 0xfeed;
  header.timeline = {Term(3), Index(7)};
  header.writer_term = Term(4);
  header.first = Index(8);
  header.last = Index(9);
  header.before_term = Term(3);
  header.last_term = Term(4);
  header.revision = 17;
  header.unix_ms = 1'700'000'000'123;
  header.previous.assign(kDigestBytes, 'd');
  return header;
}

Keys some_keys(char digit) { return *Keys::parse(std::string(64, digit)); }

std::string written(const std::string& content, const Keys& keys) {
  MemoryStore store;
  Writer writer(*store.create("f", false), some_header(), keys.current());
  REQUIRE(writer.append(content).ok());
  REQUIRE(writer.finish().ok());
  return store.files["f"];
}

base::Result<std::string> read_back(const std::string& file, const Keys& keys) {
  MemoryStore store;
  store.files["f"] = file;
  base::Result<std::unique_ptr<Reader>> reader = Reader::open(*store.open("f"), "f", keys);
  if (!reader.ok()) return reader.status();
  CHECK((*reader)->header() == some_header());
  std::string all;
  for (;;) {
    const base::Result<std::string> bytes = (*reader)->next();
    if (!bytes.ok() || bytes->empty()) return bytes.ok() ? all : bytes;
    all += *bytes;
  }
}

std::string random_bytes(size_t size) {
  base::Rng rng(size);
  std::string bytes(size, '\0');
  for (char& byte : bytes) byte = static_cast<char>(rng.below(256));
  return bytes;
}

}  // namespace

TEST_CASE("sealed file: contents are read back, with and without a key") {
  for (const Keys& keys : {Keys(), some_keys('a')}) {
    for (const std::string& content : {std::string(), std::string("x"), std::string(kBlockBytes, 'y'), random_bytes(1000),
                                       random_bytes(kBlockBytes), random_bytes(2 * kBlockBytes + 5)}) {
      CAPTURE(content.size());
      const std::string file = written(content, keys);
      const base::Result<std::string> read = read_back(file, keys);
      REQUIRE(read.ok());
      CHECK(*read == content);
    }
  }
}

TEST_CASE("sealed file: contents are compressed") {
  std::string plain;
  for (int i = 0; i < 20; ++i) plain += "some words, ";
  CHECK(written(plain, Keys()).size() < 200 + plain.size() / 2);
}

TEST_CASE("sealed file: blocks are copied between files without recompression") {
  const std::string content = "begin" + std::string(2 * kBlockBytes, 'y') + random_bytes(kBlockBytes + 7);
  for (const Keys& from : {Keys(), some_keys('a')}) {
    for (const Keys& to : {Keys(), some_keys('b')}) {
      MemoryStore store;
      store.files["f"] = written(content, from);
      const std::unique_ptr<Reader> reader = *Reader::open(*store.open("f"), "f", from);
      Writer writer(*store.create("g", false), some_header(), to.current());
      REQUIRE(writer.append("before ").ok());
      for (;;) {
        const base::Result<Block> block = reader->next_block();
        REQUIRE(block.ok());
        if (block->size == 0) break;
        REQUIRE(writer.append(*block).ok());
      }
      REQUIRE(writer.append(" behind").ok());
      REQUIRE(writer.finish().ok());
      const base::Result<std::string> read = read_back(store.files["g"], to);
      REQUIRE(read.ok());
      CHECK(*read == "before " + content + " behind");
    }
  }
}

TEST_CASE("sealed file: every damaged byte and every truncation is detected") {
  for (const Keys& keys : {Keys(), some_keys('a')}) {
    const std::string file = written("some words, some words, some words", keys);
    for (size_t i = 0; i < file.size(); ++i) {
      CAPTURE(i);
      std::string damaged = file;
      damaged[i] = static_cast<char>(damaged[i] ^ 0x20);
      MemoryStore store;
      store.files["f"] = damaged;
      base::Result<std::unique_ptr<Reader>> reader = Reader::open(*store.open("f"), "f", keys);
      base::Status status = reader.status();
      while (status.ok()) {
        const base::Result<std::string> bytes = (*reader)->next();
        status = bytes.status();
        if (bytes.ok() && bytes->empty()) break;
      }
      CHECK_FALSE(status.ok());
      CHECK(status.text().find("backup file f") != std::string::npos);
      CHECK(read_back(file.substr(0, i), keys).status().code() == Code::kDataLoss);
    }
  }
}

TEST_CASE("sealed file: reading needs the key, at any position in the key file") {
  const std::string file = written("secret words", some_keys('a'));
  CHECK(file.find("secret") == std::string::npos);
  CHECK(read_back(file, Keys()).status().code() == Code::kFailedPrecondition);
  CHECK(read_back(file, some_keys('b')).status().code() == Code::kFailedPrecondition);
  const Keys both = *Keys::parse("# new\n" + std::string(64, 'b') + "\n" + std::string(64, 'a') + "\r\n");
  CHECK(*read_back(file, both) == "secret words");
  CHECK(both.current().id == some_keys('b').current().id);
}

TEST_CASE("sealed file: reading back detects any difference") {
  MemoryStore store;
  Writer writer(*store.create("f", false), some_header(), Key());
  REQUIRE(writer.append(random_bytes(kBlockBytes + 5)).ok());
  REQUIRE(writer.finish().ok());
  const std::string intact = store.files["f"];
  CHECK(writer.compare(**store.open("f"), "f").ok());
  for (const std::string& other : {intact + "x", intact.substr(1), "x" + intact.substr(1), std::string()}) {
    store.files["f"] = other;
    CHECK(writer.compare(**store.open("f"), "f").code() == Code::kDataLoss);
  }
}

TEST_CASE("keys: a byte order mark, blanks and upper case are accepted") {
  CHECK(Keys::parse("\xef\xbb\xbf\t" + std::string(64, 'A') + " \r\n")->current().id == some_keys('a').current().id);
}

TEST_CASE("keys: an invalid key is refused without being printed") {
  for (const std::string& text : {std::string(), std::string("# none\n"), std::string(63, 'a'), std::string(64, 'x')}) {
    const base::Result<Keys> keys = Keys::parse(text);
    CHECK(keys.status().code() == Code::kInvalidArgument);
    CHECK(keys.status().text().find("aaa") == std::string::npos);
  }
}

}  // namespace backup
