#include "cli/line_reader.h"

#include <doctest/doctest.h>

#include <fstream>
#include <sstream>
#include <streambuf>

namespace {

// As /dev/zero.
class Zeros final : public std::streambuf {
 public:
  Zeros() { setg(page_, page_, page_ + sizeof page_); }
  int_type underflow() override {
    setg(page_, page_, page_ + sizeof page_);
    return 0;
  }

 private:
  char page_[4096] = {};
};

}  // namespace

TEST_CASE("input: lines as std::getline reads them") {
  std::istringstream in("a\n\nlast");
  std::string line;
  for (const char* expected : {"a", "", "last"}) {
    CHECK(cli::get_line(in, line));
    CHECK(line == expected);
  }
  CHECK(in.eof());
  CHECK_FALSE(cli::get_line(in, line));
  std::istringstream all(std::string("a\0\nb", 4));
  CHECK(*cli::read_all(all) == std::string("a\0\nb", 4));
}

TEST_CASE("input: long lines, with and without a line end") {
  for (const size_t size : {4094, 4095, 4096, 8190, 8191}) {
    const std::string text(size, 'x');
    std::istringstream in(text + "\n" + text);
    std::string line;
    for (int i = 0; i < 2; ++i) CHECK((cli::get_line(in, line) && line == text));
    CHECK_FALSE(cli::get_line(in, line));
  }
}

TEST_CASE("input: a byte order mark is not part of the first line") {
  std::istringstream in(
      "\xef\xbb\xbf"
      "a\n\xef\xbb\xbf");
  std::string line;
  CHECK(cli::get_line(in, line));
  CHECK(line == "a");
  CHECK_FALSE(cli::get_line(in, line));
}

TEST_CASE("input: reading endless input stops at the limit") {
  Zeros zeros;
  std::istream in(&zeros);
  std::string line;
  CHECK_FALSE(cli::get_line(in, line));
  CHECK(in.bad());
  std::istream again(&zeros);
  CHECK(cli::read_all(again).status().code() == base::Code::kOutOfRange);
}

TEST_CASE("input: a read failure is an error, not end of input") {
  std::ifstream folder("/");
  std::string line;
  CHECK_FALSE(cli::get_line(folder, line));
  CHECK(folder.bad());
  std::ifstream again("/");
  CHECK(cli::read_all(again).status().code() == base::Code::kDataLoss);
}
