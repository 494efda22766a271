#include "storage/leveldb/key_order.h"

#include <doctest/doctest.h>

#include <string>

#include "base/rng.h"

TEST_CASE("key order: bytewise for keys of any length") {
  base::Rng rng(1);
  const auto sign = [](int order) { return (order > 0) - (order < 0); };
  int equal = 0;
  for (int i = 0; i < 20'000; ++i) {
    std::string a(rng.below(30), 'a'), b = a;
    b.resize(rng.below(30), 'a');
    for (std::string* key : {&a, &b}) {
      if (!key->empty() && rng.below(2) == 0) (*key)[rng.below(key->size())] = static_cast<char>(rng.below(256));
    }
    CAPTURE(a);
    CAPTURE(b);
    CHECK(sign(storage::compare_keys(a, b)) == sign(a.compare(b)));
    equal += a == b ? 1 : 0;
  }
  CHECK(equal > 0);
}
