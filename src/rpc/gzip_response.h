// Compresses pages that monitoring scrapes, to about a tenth of their size, for clients that accept gzip.
#pragma once

#include "rpc/server.h"

namespace rpc {

// Returns `response`, with its body compressed if the request's Accept-Encoding includes gzip. O(body).
HttpResponse gzip_if_accepted(const HttpRequest& request, HttpResponse response);

}  // namespace rpc
