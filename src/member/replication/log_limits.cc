#include "member/replication/log_limits.h"

namespace member {
namespace {

LogLimits g_log_limits;

}  // namespace

const LogLimits& log_limits() { return g_log_limits; }
void set_log_limits_for_test(const LogLimits& limits) { g_log_limits = limits; }

}  // namespace member
