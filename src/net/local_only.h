// Whether a listener is closed to other machines. Pure; any thread.
#pragma once

#include "net/url.h"

namespace net {

// Whether only this machine can reach all of `listen_urls`.
bool is_local_only(const Urls& listen_urls);

}  // namespace net
