#include "rpc/gzip_response.h"

#include <doctest/doctest.h>

#include <utility>

namespace rpc {

TEST_CASE("gzip response: Accept-Encoding is read as RFC 9110 12.5.3 defines it") {
  using Row = std::pair<const char*, bool>;
  for (const Row& row : {Row{"gzip", true}, Row{"br, gzip ; q=0.001", true}, Row{"GZip", true}, Row{"gzip;q=1.0", true},
                         Row{"", false}, Row{"identity", false}, Row{"gzip2", false}, Row{"gzip;q=0", false},
                         Row{"gzip; q=0.000, br;q=1", false}, Row{"gzip;Q=0", false}}) {
    CAPTURE(row.first);
    HttpRequest request;
    request.headers.add("accept-encoding", row.first);
    HttpResponse plain;
    plain.body = "page";
    const HttpResponse response = gzip_if_accepted(request, plain);
    CHECK(response.headers.find("Content-Encoding") == (row.second ? "gzip" : ""));
    CHECK(response.body.starts_with(row.second ? "\x1f\x8b" : "page"));
  }
}

}  // namespace rpc
