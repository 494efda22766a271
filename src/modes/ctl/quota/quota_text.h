// Prefix quotas as people type and read them. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"
#include "modes/ctl/print/printer.h"
#include "quota.pb.h"

namespace ctl {

// These accept a decimal number and a unit, in any case and with blanks. k, M, G, T and P are powers of 1000; Ki, Mi and so on
// are powers of 1024. The result is at least 1; an error says what is expected.
base::Result<uint64_t> parse_quota_bytes(std::string_view text);  // "2GB", "1.5 GiB", "500Mi", "1000"
base::Result<uint64_t> parse_quota_keys(std::string_view text);   // "1000000", "1,000,000", "1M"
base::Result<uint64_t> parse_quota_rate(std::string_view text);   // "5MB/s", "60 MB/min", "5MB"; in bytes per second

using QuotaStates = google::protobuf::RepeatedPtrField<quotapb::State>;

// Whether the usage is above the byte or key limit.
bool is_over_quota(const quotapb::State& quota);
std::string quota_json(const quotapb::State& quota);
std::string quotas_json(const QuotaStates& quotas);
// One line for each quota, or a table.
std::string quotas_text(const QuotaStates& quotas, Format format);

}  // namespace ctl
