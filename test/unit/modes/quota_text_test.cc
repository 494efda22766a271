#include "modes/ctl/quota/quota_text.h"

#include <doctest/doctest.h>

#include <vector>

namespace ctl {

// The units and separators are those of man/quotas.md.
TEST_CASE("quota text: limits as people type them") {
  struct Case {
    base::Result<uint64_t> (*parse)(std::string_view);
    const char* text;
    uint64_t limit;  // 0: refused
  };
  const auto bytes = parse_quota_bytes, keys = parse_quota_keys, rate = parse_quota_rate;
  for (const Case& row : std::vector<Case>{{bytes, "2GB", 2'000'000'000},
                                           {bytes, " 1.5 gib ", 1'610'612'736},
                                           {bytes, "500Mi", 524'288'000},
                                           {bytes, "1TB", 1'000'000'000'000},
                                           {bytes, "1_000 B", 1000},
                                           {bytes, "1.250kB", 1250},
                                           {bytes, "50.000", 0},
                                           {bytes, "1,5GB", 0},
                                           {bytes, "0,500GB", 0},
                                           {bytes, "", 0},
                                           {bytes, "GB", 0},
                                           {bytes, "0", 0},
                                           {bytes, "-1", 0},
                                           {bytes, "1e3", 0},
                                           {bytes, "1.2.3MB", 0},
                                           {bytes, "9000PB", 0},
                                           {keys, "1,000,000", 1'000'000},
                                           {keys, "1.1k", 1100},
                                           {keys, "1.5", 0},
                                           {keys, "1,00", 0},
                                           {keys, "5MB", 0},
                                           {rate, "5MB/s", 5'000'000},
                                           {rate, "5MB", 5'000'000},
                                           {rate, "60 KiB / min", 1024},
                                           {rate, "36kB/H", 10},
                                           {rate, "1/min", 0},
                                           {rate, "5MB/day", 0},
                                           {rate, "5MB/", 0}}) {
    const base::Result<uint64_t> parsed = row.parse(row.text);
    CHECK_MESSAGE(parsed.ok() == (row.limit != 0), row.text);
    if (parsed.ok()) CHECK_MESSAGE(*parsed == row.limit, row.text);
  }
}

TEST_CASE("quota text: a quota is exceeded only above a limit that is set") {
  QuotaStates quotas;
  quotapb::State& quota = *quotas.Add();
  quota.mutable_definition()->set_prefix("/a\x1b");
  quota.mutable_definition()->set_keys(10);
  quota.set_used_bytes(2'500'000);
  quota.set_used_keys(10);
  CHECK_FALSE(is_over_quota(quota));
  quota.set_used_keys(11);
  CHECK(is_over_quota(quota));
  CHECK(quotas_text(quotas, Format::kSimple).starts_with("/a\\x1b  bytes: 2.5 MB, history: 0 B, keys: 11 of 10,"));
  CHECK(quotas_json(quotas).starts_with(R"([{"prefix":"/a\u001b","bytes":0,"keys":10,)"));
}

}  // namespace ctl
