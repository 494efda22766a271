#include "member/errors.h"

#include <doctest/doctest.h>

TEST_CASE("errors: the status code of an overloaded member tells clients that they may retry") {
  CHECK(member::errors::too_many_requests().code() == base::Code::kResourceExhausted);
}
