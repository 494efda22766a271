// Pages that monitors read again and again go as gzip to who takes it: a tenth of the bytes.
#pragma once

#include "rpc/server.h"

namespace rpc {

// `response` as it is, or with its body packed if the request's Accept-Encoding names gzip. Costs a pass over the body.
HttpResponse packed_for(const HttpRequest& request, HttpResponse response);

}  // namespace rpc
