#include "base/status.h"

#include <doctest/doctest.h>

#include <array>
#include <optional>
#include <string>
#include <string_view>
#include <thread>

TEST_CASE("status: the text lives as long as any copy") {
  const std::string text(100, 'x');
  std::optional<base::Status> original(std::in_place, base::Code::kNotFound, text, base::Cause::kNoSuchFile);
  const std::string_view view = original->text();
  base::Status copy(base::Code::kInternal, "replaced");
  copy = *original;
  original.reset();
  CHECK(view == text);
  CHECK(copy.text().data() == view.data());
  CHECK(copy.code() == base::Code::kNotFound);
  CHECK(copy.cause() == base::Cause::kNoSuchFile);

  const base::Status& same = copy;
  copy = same;
  CHECK(copy.text() == text);
  const base::Status success;
  copy = success;
  CHECK(copy.ok());
}

TEST_CASE("status: threads may copy one error at the same time") {
  const base::Status error(base::Code::kUnavailable, std::string(100, 'x'));
  std::array<base::Status, 2> copies;
  const auto copy_often = [&error](base::Status* copy) {
    for (int round = 0; round < 100000; ++round) *copy = error;
  };
  std::thread other(copy_often, &copies.front());
  copy_often(&copies.back());
  other.join();
  CHECK(copies.front().text() == std::string(100, 'x'));
  CHECK(copies.back() == error);
}
