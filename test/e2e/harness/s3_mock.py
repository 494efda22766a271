"""A small S3 service on 127.0.0.1 for tests. It keeps objects in memory, checks every signature independently of the product,
and can fail in the ways that real services document.

  with Bucket() as bucket: ... bucket.url, bucket.environment, bucket.objects, bucket.failure_mode = "full"
"""

import base64
import calendar
import hashlib
import hmac
import re
import ssl
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, quote, unquote, urlsplit
from xml.sax.saxutils import escape

KEY_ID, SECRET = "AKIDMOCK", "sEcReT/of+the=mock"
REGION = "test-1"
# Variables of the machine that runs the tests must not lead the product to a proxy or a credential service.
UNSET = dict.fromkeys((
    "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL_STS", "AWS_PROFILE", "AWS_SESSION_TOKEN", "AWS_CA_BUNDLE", "AWS_ROLE_ARN",
    "AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "AWS_EC2_METADATA_DISABLED", "HTTP_PROXY", "http_proxy", "HTTPS_PROXY",
    "https_proxy", "NO_PROXY", "no_proxy"), "")
PAGE = "<html><body>Please log in to the guest network</body></html>"
# failure_mode: (status, body) of every response
FAILURES = {
    "full": (507, "<Error><Code>XStorageFull</Code><Message>Storage is full</Message></Error>"),
    "busy": (503, "<Error><Code>SlowDown</Code><Message>Please reduce your request rate.</Message></Error>"),
    "page": (200, PAGE),
    "error page": (502, PAGE),
    "denied": (403, "<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>"),
}


def signature(secret, date, region, text):
    key = ("AWS4" + secret).encode()
    for part in (date, region, "s3", "aws4_request", text):
        key = hmac.new(key, part.encode(), hashlib.sha256).digest()
    return key.hex()


def xml_text(text):
    """Escaped as Go's encoding/xml does it, and so MinIO and SeaweedFS."""
    return escape(text, {"'": "&#39;", '"': "&#34;"})


def etag(data):
    return f'"{hashlib.md5(data).hexdigest()}"'


def encoded(text):
    return quote(text, safe="-_.~")


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    muted = False  # the request takes effect, but the connection closes without a response
    cut_at = None  # the connection closes after this many bytes of the body

    def log_message(self, *_):
        pass

    def date_time_string(self, timestamp=None):
        return super().date_time_string(time.time() + self.server.bucket.clock_offset)

    def respond(self, status, body="", headers=None):
        if self.muted:
            self.close_connection = True
            return
        data = body.encode() if isinstance(body, str) else body
        self.send_response(status)
        for name, value in (headers or {}).items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(data[:self.cut_at])
        self.close_connection |= self.cut_at is not None

    def error(self, status, code):
        self.respond(status, f"<Error><Code>{code}</Code><Message>no</Message></Error>")

    def is_signed(self, url, body):
        """Whether the request, as actually received, is signed as the AWS documentation specifies."""
        auth = re.fullmatch(r"AWS4-HMAC-SHA256 Credential=(\S+?)/(\d+)/(\S+?)/s3/aws4_request,"
                            r"SignedHeaders=(\S+?),Signature=(\w+)", self.headers.get("authorization", ""))
        if not auth or auth[1] != KEY_ID or auth[3] != REGION or self.headers["host"] not in self.server.bucket.hosts:
            return False
        if self.headers["x-amz-content-sha256"] != hashlib.sha256(body).hexdigest():
            return False
        names = auth[4].split(";")
        if "host" not in names or any(name.startswith("x-amz-") and name not in names for name in map(str.lower, self.headers)):
            return False
        query = sorted(f"{encoded(name)}={encoded(value)}" for name, value in parse_qsl(url.query, keep_blank_values=True))
        headers = "".join(f"{name}:{self.headers[name].strip()}\n" for name in names)
        request = "\n".join([self.command, url.path, "&".join(query), headers, auth[4], self.headers["x-amz-content-sha256"]])
        digest = hashlib.sha256(request.encode()).hexdigest()
        scope = f"{auth[2]}/{REGION}/s3/aws4_request"
        text = f"AWS4-HMAC-SHA256\n{self.headers['x-amz-date']}\n{scope}\n{digest}"
        return hmac.compare_digest(auth[5], signature(SECRET, auth[2], REGION, text))

    def handle_one(self):
        bucket = self.server.bucket
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        bucket.requests += 1
        if bucket.failure_mode == "hangs":
            bucket.closed.wait()
            return
        if bucket.failure_mode == "slow":
            time.sleep(bucket.slow_seconds)
        if bucket.failure_mode in FAILURES:
            self.respond(*FAILURES[bucket.failure_mode])
            return
        url = urlsplit(self.path)
        if not self.is_signed(url, body):
            bucket.unsigned += 1
            self.error(403, "SignatureDoesNotMatch")
            return
        signed_at = calendar.timegm(time.strptime(self.headers["x-amz-date"], "%Y%m%dT%H%M%SZ"))
        if abs(signed_at - time.time() - bucket.clock_offset) > 900:
            self.error(403, "RequestTimeTooSkewed")
            return
        if bucket.tokens is not None and self.headers["x-amz-security-token"] not in bucket.tokens:
            bucket.expired += 1
            self.error(400, "ExpiredToken")
            return
        digest = self.headers.get("content-md5")
        if digest and base64.b64decode(digest) != hashlib.md5(body).digest():
            self.error(400, "BadDigest")
            return
        _, name, *rest = [*unquote(url.path).split("/", 2), ""]
        query = dict(parse_qsl(url.query, keep_blank_values=True))
        if name != "backups":
            self.error(404, "NoSuchBucket")
            return
        operation = self.operation(rest[0], query)
        with bucket.lock:
            bucket.operations.append(operation)
            fault = bucket.faults[operation].pop(0) if bucket.faults.get(operation) else None
        if fault == "stall":
            bucket.closed.wait()
        elif isinstance(fault, tuple):
            self.respond(*fault)
        else:
            self.muted = fault == "lose response"
            self.cut_at = fault if isinstance(fault, int) else None
            with bucket.lock:
                if callable(fault):
                    fault()
                self.serve(bucket, rest[0], query, body, operation)

    def operation(self, key, query):
        if not key:
            return "list uploads" if "uploads" in query else "list"
        if "uploadId" in query:
            return {"PUT": f"part {query.get('partNumber')}", "POST": "complete", "DELETE": "abort"}[self.command]
        return "start" if "uploads" in query else self.command.lower()

    do_GET = do_PUT = do_POST = do_DELETE = do_HEAD = handle_one

    def serve(self, bucket, key, query, body, operation):
        conditional = self.headers.get("if-none-match") == "*"
        taken = conditional and key in bucket.objects and bucket.conditions == "enforced"
        encryption = {name: value for name, value in self.headers.items() if name.startswith("x-amz-server-side-encryption")}
        if encryption != (bucket.encryption if operation in ("put", "start") else {}):
            self.error(403, "AccessDenied")
        elif conditional and bucket.conditions == "rejected":
            self.error(501, "NotImplemented")
        elif operation == "list" and bucket.may_list and not bucket.may_list(query["prefix"]):
            self.error(403, "AccessDenied")
        elif "uploadId" in query and query["uploadId"] not in bucket.uploads:
            self.error(404, "NoSuchUpload")
        elif not key and "uploads" in query:
            self.respond(200, "<ListMultipartUploadsResult>" + "".join(
                f"<Upload><Key>{xml_text(name)}</Key><UploadId>{xml_text(upload)}</UploadId>"
                f"<Initiated>{since}</Initiated></Upload>"
                for upload, (name, _, since) in bucket.uploads.items()) + "</ListMultipartUploadsResult>")
        elif not key:
            self.list(bucket, query)
        elif self.command == "POST" and "uploads" in query:
            upload = f"up&{len(bucket.operations)}"
            bucket.uploads[upload] = (key, {}, time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime()))
            self.respond(200, f"<InitiateMultipartUploadResult><UploadId>{escape(upload)}</UploadId>"
                              "</InitiateMultipartUploadResult>")
        elif self.command == "PUT" and "uploadId" in query:
            bucket.parts += 1
            bucket.uploads[query["uploadId"]][1][int(query["partNumber"])] = body
            self.respond(200, headers={"ETag": etag(body)})
        elif self.command == "DELETE" and "uploadId" in query:
            del bucket.uploads[query["uploadId"]]
            self.respond(204)
        elif taken:
            self.error(412, "PreconditionFailed")
        elif self.command == "POST":
            parts = bucket.uploads.pop(query["uploadId"])[1]
            listed = re.findall(r"<PartNumber>(\d+)</PartNumber><ETag>\"(\w+)\"</ETag>", body.decode())
            sizes = [len(part) for _, part in sorted(parts.items())]
            equal = len(set(sizes[:-1])) <= 1 and sizes[-1] <= sizes[0]  # as Cloudflare R2 demands
            if not equal or listed != [(str(number), hashlib.md5(part).hexdigest()) for number, part in sorted(parts.items())]:
                self.respond(200, "<Error><Code>InvalidPart</Code></Error>")
                return
            bucket.objects[key] = b"".join(part for _, part in sorted(parts.items()))
            self.respond(200, "<CompleteMultipartUploadResult></CompleteMultipartUploadResult>")
        elif self.command == "PUT":
            bucket.objects[key] = body
            self.respond(200, headers={"ETag": etag(body)})
        elif self.command == "DELETE":
            bucket.objects.pop(key, None)
            self.respond(204)
        elif key not in bucket.objects:
            self.error(*((403, "AccessDenied") if bucket.may_list else (404, "NoSuchKey")))
        else:
            self.read(bucket.objects[key])

    def read(self, data):
        tag = {"ETag": f'"{id(data):x}"'}
        byte_range = re.fullmatch(r"bytes=(\d+)-(\d+)", self.headers.get("range", ""))
        bucket = self.server.bucket
        first, last = map(int, byte_range.groups()) if byte_range else (0, 0)
        bucket.ranges_past_end += first > 0 and last >= len(data)
        if not byte_range or bucket.ranges == "ignored" or (bucket.ranges == "inside only" and last >= len(data)):
            self.respond(200, data, tag)
        elif first >= len(data):
            self.error(416, "InvalidRange")
        else:
            part = data[first:last + 1][:200_000 if bucket.ranges == "shortened" else None]
            size = "*" if bucket.ranges == "without size" else len(data)
            self.respond(206, part, tag | {"Content-Range": f"bytes {first}-{first + len(part) - 1}/{size}"})

    def list(self, bucket, query):
        names = sorted(name for name in bucket.objects
                       if name.startswith(query["prefix"]) and name > query.get("continuation-token", "")[1:])
        page, more = names[:bucket.page_size], len(names) > bucket.page_size
        self.respond(200, '<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">' + "".join(
            f"<Contents><Key>{xml_text(name)}</Key><ETag>{xml_text(etag(bucket.objects[name]))}</ETag>"
            f"<Size>{len(bucket.objects[name])}</Size></Contents>" for name in page) +
             (f"<IsTruncated>true</IsTruncated><NextContinuationToken>&amp;{escape(page[-1])}</NextContinuationToken>" if more
              else "<IsTruncated>false</IsTruncated>") + "</ListBucketResult>")


class Bucket:
    """A service with one bucket, `backups`. With `certificate` (file, key file) it speaks TLS.

    failure_mode  None, one of FAILURES, "slow" or "hangs": applies to every request
    faults        operation -> what happens to its next requests: a response as (status, body[, headers]), "stall",
                  "lose response", the number of bytes after which the body breaks off, or a function that runs first.
                  `operations` records the requests under the same names
    ranges        Range is "served", "ignored", "shortened", served "without size", or "inside only" as by Alibaba's OSS
    conditions    If-None-Match is "enforced", "ignored" or "rejected"
    may_list      if set, the prefixes that may be listed; a missing object is then a 403
    tokens        if set, the session tokens that are valid
    encryption    the server-side encryption headers that the bucket's policy demands
    """

    def __init__(self, page_size=3, certificate=None):
        self.lock = threading.Lock()
        self.objects, self.uploads = {}, {}
        self.failure_mode, self.slow_seconds, self.page_size = None, 0.3, page_size
        self.requests = self.unsigned = self.parts = self.expired = self.clock_offset = 0
        self.faults, self.operations, self.encryption = {}, [], {}
        self.conditions, self.may_list, self.tokens = "enforced", None, None
        self.ranges, self.ranges_past_end = "served", 0
        self.closed = threading.Event()
        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.daemon_threads = True
        self.server.handle_error = lambda *_: None  # the client has disconnected
        self.server.bucket = self
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*certificate)
            self.server.socket = context.wrap_socket(self.server.socket, server_side=True, do_handshake_on_connect=False)
        self.hosts = [f"127.0.0.1:{self.server.server_port}"]
        self.endpoint = f"{'https' if certificate else 'http'}://{self.hosts[0]}"
        self.url = "s3://backups/of/us"
        self.environment = {**UNSET, "AWS_ENDPOINT_URL": self.endpoint, "AWS_REGION": REGION, "AWS_ACCESS_KEY_ID": KEY_ID,
                            "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_CONFIG_FILE": "/dev/null",
                            "AWS_SHARED_CREDENTIALS_FILE": "/dev/null", "AWS_EC2_METADATA_SERVICE_ENDPOINT": self.endpoint}

    def __enter__(self):
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.closed.set()
        self.server.shutdown()
        self.server.server_close()
