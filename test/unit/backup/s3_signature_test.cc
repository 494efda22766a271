// The signature of the example in AWS's documentation ("Authenticating Requests: Using the Authorization Header").
#include "backup/s3/s3_signature.h"

#include <doctest/doctest.h>

namespace backup {

TEST_CASE("s3: a request is signed as the documentation's example is") {
  S3Request request;
  request.method = "GET";
  request.host = "examplebucket.s3.amazonaws.com";
  request.path = "/test.txt";
  request.headers = {{"range", "bytes=0-9"}};
  sign(request, {"AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", ""}, "us-east-1", 1369353600);
  CHECK(request.headers.back().second ==
        "AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request,"
        "SignedHeaders=host;range;x-amz-content-sha256;x-amz-date,"
        "Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
  CHECK(query_text({{"list-type", "2"}, {"prefix", "a/b"}}) == "list-type=2&prefix=a%2Fb");
}

}  // namespace backup
