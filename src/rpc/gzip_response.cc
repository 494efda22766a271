#include "rpc/gzip_response.h"

#include <absl/strings/ascii.h>

#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "rpc/message_reader.h"

namespace rpc {
namespace {

// "gzip;q=0" refuses gzip. Other weights do not matter, since we offer no other encoding.
bool accepts_gzip(std::string_view accepted) {
  for (const std::string_view choice : base::split(accepted, ',')) {
    const size_t end = choice.find(';');
    if (base::trimmed(choice.substr(0, end)) != "gzip") continue;
    const std::string_view weight = end == choice.npos ? std::string_view() : base::trimmed(choice.substr(end + 1));
    return !weight.starts_with("q=0") || weight.find_first_of("123456789") != weight.npos;
  }
  return false;
}

}  // namespace

HttpResponse gzip_if_accepted(const HttpRequest& request, HttpResponse response) {
  if (!accepts_gzip(absl::AsciiStrToLower(std::string(request.headers.find("accept-encoding"))))) return response;
  response.body = gzip(response.body);
  response.headers.add("Content-Encoding", "gzip");
  return response;
}

}  // namespace rpc
