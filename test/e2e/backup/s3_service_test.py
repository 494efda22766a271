#!/usr/bin/env python3
"""The S3 client against the documented behaviour of real services: credentials, proxies, redirects, retries and policies. Every
endpoint, also those of STS, the container agent and instance metadata, is a mock on 127.0.0.1."""

import base64
import json
import os
import socket
import tempfile
import threading
import time
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl

import harness
from harness.certificates import Authority
from harness.etcdutl import utl
from harness.object_store_driver import Store
from harness.s3_mock import KEY_ID, PAGE, SECRET, Bucket
from harness.splice import splice

LARGE = os.urandom(17 << 20)  # three parts
NO_KEYS = {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}


def error(status, code):
    return status, f'<?xml version="1.0"?>\n  <Error><Code>{code}</Code><Message>no</Message></Error>'


class Server:
    """An HTTP server on 127.0.0.1. `respond(request, body)` gives (status, body), or None if it has dealt with the socket."""

    def __init__(self, respond):
        requests = self.requests = []

        class Handler(BaseHTTPRequestHandler):
            def log_message(self, *_):
                pass

            def handle_one(self):
                requests.append(f"{self.command} {self.path}")
                response = respond(self, self.rfile.read(int(self.headers.get("Content-Length", 0))).decode())
                if response:
                    self.send_response(response[0])
                    self.end_headers()
                    self.wfile.write(response[1].encode())

            do_GET = do_PUT = do_POST = do_CONNECT = handle_one

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self.server.server_port}"
        self.url = f"http://{self.address}"

    def __enter__(self):
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.server.shutdown()
        self.server.server_close()


class BucketCase(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enter(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        self.bucket = self.enter(Bucket())

    def enter(self, context):
        self.addCleanup(context.__exit__, None, None, None)
        return context.__enter__()

    def store(self, options="", **environment):
        return Store(self.bucket.url + options, {**self.bucket.environment, **environment})

    def file(self, name, text):
        (self.dir / name).write_text(text)
        return str(self.dir / name)

    def check_round_trip(self, store, name="a", data=b"data"):
        self.assertEqual(store.put(name, data), "OK")
        self.assertTrue(store.get(name) == data)


class Objects(BucketCase):
    def test_keys_with_xml_escapes_are_listed(self):
        self.bucket.url = "s3://backups/ann's <a> & \"b\" &amp; + ü"
        with self.store() as store:
            names = [f"it's/{i}" for i in range(7)]  # three pages
            for name in names:
                self.check_round_trip(store, name)
            self.assertEqual(store.names(), names)

    def test_every_answer_to_a_range_that_http_allows(self):
        objects = [LARGE[:size] for size in (0, 5, 256 << 10, (256 << 10) + 1, 5 << 20)] + [b"<Error><Code>A</Code></Error>"]
        for self.bucket.ranges in ("served", "inside only", "ignored", "shortened", "without size"):
            with self.subTest(self.bucket.ranges), self.store() as store:
                for data in objects:
                    self.bucket.objects["of/us/a"] = data
                    self.assertTrue(store.get("a") == data, len(data))
                    self.assertRegex(store.put("a", b"other"), "^AlreadyExists")
                self.assertEqual(self.bucket.ranges_past_end > 0, self.bucket.ranges == "without size")

    def test_a_download_without_ranges_is_continued_while_it_makes_progress(self):
        self.bucket.ranges, self.bucket.objects["of/us/a"] = "ignored", LARGE
        with self.store() as store:
            self.bucket.faults = {"get": [9 << 20] * 3}
            self.assertTrue(store.get("a") == LARGE)
            self.bucket.faults = {"get": [5 << 20] * 20}
            self.assertRegex(store.get("a"), "^Unavailable")

    def test_neither_a_web_page_nor_another_range_is_taken_for_the_object(self):
        with self.store() as store:
            for response in ((200, PAGE), (200, PAGE, {"ETag": '"1"', "Content-Type": "text/html"}),
                             (206, "ta", {"Content-Range": "bytes 2-3/4"}), (206, "", {"Content-Range": "bytes 0-3/4"})):
                self.bucket.faults = {"get": [response]}
                self.assertIn("no S3 service", store.get("a"))

    def test_a_small_file_takes_one_request_where_conditions_are_enforced(self):
        with self.store() as store:
            self.check_round_trip(store)
            self.bucket.operations.clear()
            self.assertEqual((store.put("b", b"data"), self.bucket.operations), ("OK", ["put"]))
            self.assertRegex(store.put("b", LARGE[:8 << 20]), "^AlreadyExists")
            self.assertEqual(self.bucket.parts, 0)

    def test_a_failed_request_is_retried_without_restarting_the_upload(self):
        self.bucket.faults = {"start": [error(200, "InternalError")], "part 1": [error(400, "RequestTimeout")],
                              "part 2": [error(200, "InternalError"), "lose response"],
                              "complete": [error(200, "InternalError"), (200, "  \n")]}
        with self.store() as store:
            self.check_round_trip(store, data=LARGE)
        self.assertEqual([each for each in self.bucket.operations if each != "get"],
                         ["start"] * 2 + ["part 1"] * 2 + ["part 2"] * 3 + ["part 3"] + ["complete"] * 3)

    def test_the_parts_of_a_huge_file_are_large_enough_for_all_of_it(self):
        data = bytes(20 << 20)
        with self.store() as store:
            for name, expected_bytes, parts in (("usual", 70 << 30, 3), ("huge", 100 << 30, 2)):  # 8 MiB; 11 MiB
                self.bucket.parts = 0
                self.assertEqual(store.put(name, data, expected_bytes), "OK")
                self.assertEqual(self.bucket.parts, parts)
                self.assertTrue(store.get(name) == data)

    def test_a_stalled_part_is_retried(self):
        self.bucket.faults = {"part 2": ["stall"]}
        with self.store(f"?timeout={3 * harness.PATIENCE}s") as store:
            self.check_round_trip(store, data=LARGE)
        self.assertGreater(self.bucket.operations.count("part 2"), 1)

    def test_a_conflict_or_a_lost_upload_does_not_count_as_written(self):
        with self.store() as store:
            for fault in (error(409, "ConditionalRequestConflict"), error(200, "ConditionalRequestConflict"),
                          self.bucket.uploads.clear):
                self.bucket.faults = {"complete": [fault]}
                self.assertRegex(store.put("a", LARGE[:9 << 20]), "^Aborted")
                self.assertEqual((self.bucket.objects, self.bucket.uploads), ({}, {}))
            self.bucket.faults = {"put": [error(409, "ConditionalRequestConflict")] * 6}
            self.assertRegex(store.put("a", b"data"), "^Aborted")
            self.check_round_trip(store)

    def test_after_a_lost_response_only_our_own_bytes_count_as_written(self):
        with self.store() as store:
            for operation, data in (("put", b"data"), ("complete", LARGE[:8 << 20])):
                self.bucket.faults = {operation: ["lose response"]}
                self.check_round_trip(store, operation, data)
                self.bucket.faults = {operation: [error(500, "InternalError"),
                                                  lambda: self.bucket.objects.update({"of/us/theirs": b"other"})]}
                self.assertRegex(store.put("theirs", data), "^AlreadyExists")
                self.assertEqual(self.bucket.objects.pop("of/us/theirs"), b"other")

    def test_permissions_on_the_prefix_only(self):
        for name, may_list in (("a", lambda prefix: prefix.startswith("of/us/")), ("b", lambda prefix: prefix == "of/us/")):
            self.bucket.may_list = may_list
            with self.store() as store:
                self.assertRegex(store.get(name), "^NotFound")
                self.check_round_trip(store, name)
                self.check_round_trip(store, name + "2")
                self.bucket.faults = {"get": [error(403, "AccessDenied")]}
                self.assertRegex(store.get(name), "^PermissionDenied")

    def test_a_service_without_conditional_writes_is_reported(self):
        for conditions, warnings in (("enforced", 0), ("ignored", 1), ("rejected", 1)):
            self.bucket.conditions = conditions
            with self.store() as store:
                self.check_round_trip(store, conditions)
                self.assertRegex(store.put(conditions, b"other"), "^AlreadyExists")
                self.bucket.faults = {"part 1": [lambda: self.bucket.objects.update({"of/us/raced": b"theirs"})]}
                self.assertRegex(store.put("raced", LARGE[:8 << 20]), "^AlreadyExists")
                self.assertEqual(self.bucket.objects.pop("of/us/raced"), b"theirs")
                self.check_round_trip(store, conditions + "2")
            self.assertEqual(store.log.text().count("does not enforce If-None-Match"), warnings)

    def test_server_side_encryption(self):
        self.bucket.encryption = {"x-amz-server-side-encryption": "aws:kms",
                                  "x-amz-server-side-encryption-aws-kms-key-id": "alias/etcd"}
        with self.store() as store:
            self.assertRegex(store.put("a", b"data"), "^PermissionDenied")
        with self.store("?sse=aws:kms&sse-kms-key-id=alias%2Fetcd") as store:
            self.check_round_trip(store)
            self.check_round_trip(store, "large", LARGE[:9 << 20])
            self.assertEqual(store.replace("a", b"new"), "OK")

    def test_replace_overwrites_and_changes_the_version(self):
        for url in (self.bucket.url, f"file://{self.dir}/kept"):
            with Store(url, self.bucket.environment) as store:
                self.assertEqual(store.replace("x/a", b"old"), "OK")
                for path in self.dir.glob("kept/x/a"):
                    os.utime(path, (1, 1))  # the file system's clock is coarse
                before = store.versions()
                self.assertEqual([store.replace("x/a", b"new"), store.get("x/a"), store.names()], ["OK", b"new", ["x/a"]])
                self.assertNotEqual(store.versions(), before)
        self.assertEqual(self.bucket.operations[:3], ["put", "list", "put"])

    def test_only_old_uploads_are_aborted(self):
        now = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime())
        self.bucket.uploads.update({"old&1": ("of/us/a", {}, "2020-01-01T00:00:00.000Z"), "new": ("of/us/b", {}, now),
                                    "undated": ("of/us/c", {}, ""), "foreign": ("other", {}, "2020-01-01T00:00:00.000Z")})
        with self.store() as store:
            self.assertEqual(store.run("clean"), "OK")
        self.assertEqual(sorted(self.bucket.uploads), ["foreign", "new", "undated"])


class Routes(BucketCase):
    def use_tls(self):
        authority = Authority(self.dir)
        self.bucket = self.enter(Bucket(certificate=authority.sign("s3", names="IP:127.0.0.1")))
        return str(authority.file)

    def test_clock_skew_is_corrected(self):
        with self.store() as store:
            for self.bucket.clock_offset in (3600, -86400, 0):
                self.check_round_trip(store, f"at{self.bucket.clock_offset}")

    def test_a_temporary_redirect_is_signed_again(self):
        redirector = self.enter(Bucket())
        redirect = (307, "", {"Location": f"{self.bucket.endpoint}/backups/of/us/a"})
        redirector.faults = {"get": [redirect] * 2, "put": [redirect] * 2}
        with self.store(AWS_ENDPOINT_URL=redirector.endpoint) as store:
            self.check_round_trip(store)
            self.assertEqual((redirector.objects, self.bucket.objects), ({}, {"of/us/a": b"data"}))
            redirector.faults = {"get": [(307, "", {"Location": "/backups/of/us/a"})] * 20}
            self.assertIn("too many redirects", store.get("a"))

    def test_ca_bundle_and_no_redirect_to_plain_http(self):
        plain, ca_file = self.bucket, self.use_tls()
        with self.store() as store:
            self.assertIn("certificate", store.run("list"))
        with self.store(AWS_CONFIG_FILE=self.file("config", f"[default]\nca_bundle = {ca_file}\n")) as store:
            self.check_round_trip(store)
            self.bucket.faults = {"get": [(307, "", {"Location": f"{plain.endpoint}/backups/of/us/a"})]}
            self.assertIn("refusing a redirect", store.get("a"))
        self.assertEqual(plain.requests, 0)

    def test_the_endpoint_of_a_services_section(self):
        other = self.enter(Bucket())  # where the requests go if the section is ignored
        config = (f"[default]\nendpoint_url = {other.endpoint}\nservices = ours\n"
                  f"[services ours]\ns3 =\n  endpoint_url = {self.bucket.endpoint}\n")
        with self.store(AWS_ENDPOINT_URL="", AWS_CONFIG_FILE=self.file("config", config)) as store:
            self.check_round_trip(store)
        self.assertEqual(other.requests, 0)

    def tunnel(self, request, _):
        if request.headers["Proxy-Authorization"] != "Basic " + base64.b64encode(b"me:hush@hush").decode():
            return 407, ""
        with socket.create_connection(self.bucket.server.server_address) as service:
            request.wfile.write(b"HTTP/1.1 200 Connection established\r\n\r\n")
            splice(request.connection, service)
        return None

    def test_https_proxy(self):
        ca_file, proxy = self.use_tls(), self.enter(Server(self.tunnel))
        with self.store(AWS_CA_BUNDLE=ca_file, HTTPS_PROXY=proxy.url, NO_PROXY="127.0.0.0/8") as store:
            self.check_round_trip(store, "direct")
        self.assertEqual(proxy.requests, [])
        with self.store(AWS_CA_BUNDLE=ca_file, HTTPS_PROXY=f"http://me:hush%40hush@{proxy.address}") as store:
            self.check_round_trip(store)
        self.assertEqual(proxy.requests, [f"CONNECT {self.bucket.hosts[0]}"])
        with self.store(AWS_CA_BUNDLE=ca_file, https_proxy=f"me:hush@{proxy.address}") as store:
            result = store.run("list")
        self.assertRegex(result, "through proxy .* 407")
        self.assertNotIn("hush", result)

    def test_http_proxy(self):
        unused = f"127.0.0.1:{harness.free_port()}"
        self.bucket.hosts.append(unused)  # the mock also accepts the absolute URLs that a proxy receives
        with self.store(AWS_ENDPOINT_URL=f"http://{unused}", HTTP_PROXY=self.bucket.endpoint) as store:
            self.check_round_trip(store)


class TemporaryCredentials(BucketCase):
    def setUp(self):
        super().setUp()
        self.bucket.tokens, self.issued, self.lifetime, self.down = set(), 0, 3600, False

    def issue(self, token_field="Token"):
        self.issued += 1
        self.bucket.tokens.add(f"token{self.issued}")
        return {"AccessKeyId": KEY_ID, "SecretAccessKey": SECRET, token_field: f"token{self.issued}",
                "Expiration": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + self.lifetime))}

    def sts(self, _, body):
        form = dict(parse_qsl(body))
        if (form["Action"], form["RoleArn"], form["WebIdentityToken"]) != ("AssumeRoleWithWebIdentity", "arn:a/b", self.jwt):
            return 400, "<ErrorResponse><Error><Code>InvalidIdentityToken</Code></Error></ErrorResponse>"
        fields = "".join(f"<{name}>{value}</{name}>" for name, value in self.issue("SessionToken").items())
        return 200, (f"<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>{fields}</Credentials>"
                     "</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>")

    def agent(self, request, _):
        if self.down or request.headers["Authorization"] != "pod secret":
            return 403, ""
        return 200, json.dumps(self.issue())

    def metadata(self, request, _):
        if request.command == "PUT" and request.headers["X-aws-ec2-metadata-token-ttl-seconds"]:
            return 200, "session"
        if request.headers["X-aws-ec2-metadata-token"] != "session":
            return 401, ""
        return 200, json.dumps(self.issue()) if request.path.endswith("/security-credentials/role") else "role\n"

    def container_store(self):
        self.agent_server = self.enter(Server(self.agent))
        return self.store(**NO_KEYS, AWS_CONTAINER_CREDENTIALS_FULL_URI=f"{self.agent_server.url}/v1/credentials?id=1",
                          AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=self.file("token", "pod secret\n"))

    def test_web_identity_with_a_rotated_token(self):
        self.jwt = "first.jwt"
        with self.store(**NO_KEYS, AWS_ENDPOINT_URL_STS=self.enter(Server(self.sts)).url, AWS_ROLE_ARN="arn:a/b",
                        AWS_WEB_IDENTITY_TOKEN_FILE=self.file("jwt", self.jwt + "\n")) as store:
            self.check_round_trip(store)
            self.assertEqual(self.issued, 1)
            self.bucket.tokens.clear()
            self.jwt = "second.jwt"
            self.assertRegex(store.get("a"), "^Unauthenticated.*web identity.*InvalidIdentityToken")
            (self.dir / "jwt").unlink()
            self.assertRegex(store.get("a"), "^Unauthenticated.*/jwt")
            self.file("jwt", self.jwt)
            self.assertEqual(store.get("a"), b"data")

    def test_passing_errors_of_sts_are_retried(self):
        self.jwt, codes = "jwt", ["Throttling", "IDPCommunicationError"]

        def sts(*request):
            if not codes:
                return self.sts(*request)
            return 400, f"<ErrorResponse><Error><Code>{codes.pop()}</Code></Error></ErrorResponse>"
        with self.store(**NO_KEYS, AWS_ENDPOINT_URL_STS=self.enter(Server(sts)).url, AWS_ROLE_ARN="arn:a/b",
                        AWS_WEB_IDENTITY_TOKEN_FILE=self.file("jwt", self.jwt)) as store:
            self.check_round_trip(store)
            self.assertEqual(codes, [])

    def test_credentials_are_refreshed_although_the_service_still_accepts_them(self):
        self.lifetime = 3
        with self.container_store() as store:
            self.check_round_trip(store)
            seen = self.issued
            harness.wait_until("a refresh", lambda: store.names() and self.issued > seen)
        self.assertEqual(self.bucket.expired, 0)

    def test_a_failed_refresh_keeps_credentials_that_are_still_valid(self):
        with self.container_store() as store:
            self.check_round_trip(store)
            self.down, self.bucket.clock_offset = True, 3000  # ten minutes before they expire
            self.assertEqual(store.get("a"), b"data")
            self.assertEqual(len(self.agent_server.requests), 2)
            self.bucket.clock_offset = 5000
            self.assertRegex(store.get("a"), "^Unauthenticated.*container credentials")
            self.down, self.lifetime = False, 9000
            self.assertEqual(store.get("a"), b"data")
        self.assertIn("cannot refresh the S3 credentials", store.log.text())

    def test_the_instance_role_is_used_only_when_enabled(self):
        metadata = self.enter(Server(self.metadata))
        with self.store(**NO_KEYS, AWS_EC2_METADATA_SERVICE_ENDPOINT=metadata.url) as store:
            self.assertIn("instance-role=true", store.run("list"))
        self.assertEqual(metadata.requests, [])
        with self.store("?instance-role=true", **NO_KEYS, AWS_EC2_METADATA_SERVICE_ENDPOINT=metadata.url) as store:
            self.check_round_trip(store)
        self.assertEqual(len(metadata.requests), 3)

    def test_credential_process(self):
        script = self.file("my helper", "")
        config = self.file("config", f'[default]\ncredential_process = sh "{script}"\n')
        with self.store(**NO_KEYS, AWS_CONFIG_FILE=config) as store:
            for text, message in (("echo hush; echo vault is sealed >&2; exit 3", "exit status 3: vault is sealed"),
                                  ("echo hush", "not a JSON object"), ("echo '{\"Version\": 2}'", "Version must be 1"),
                                  ("yes hush", "printed too much")):
                self.file("my helper", text)
                result = store.run("list")
                self.assertIn(message, result)
                self.assertNotIn("hush", result)
            for name in "ab":
                self.bucket.tokens.clear()
                self.file("my helper", f"echo '{json.dumps({'Version': 1, **self.issue('SessionToken')})}'")
                self.check_round_trip(store, name)


class Member(BucketCase):
    def test_a_backup_with_an_apostrophe_and_a_conflict_is_restored(self):
        url = "s3://backups/ann's"
        self.bucket.faults = {"complete": [error(409, "ConditionalRequestConflict")] * 2}
        with harness.Member(environment=self.bucket.environment) as member:
            for i in range(10):  # too much for a single PUT
                member.ctl("put", f"large{i}", stdin=base64.b85encode(os.urandom(1_000_000)).decode())
            member.stop()
            member.flags.append(f"--backup-url={url}")
            member.start()
            harness.wait_until("a full backup", lambda: any(len(data) > 8 << 20 for data in list(self.bucket.objects.values())),
                               120)
            self.assertEqual(self.bucket.operations.count("start"), 3)
            expected = member.hash()[0]
            member.stop()
        restored = self.dir / "restored.db"
        done = utl("snapshot", "restore", "--from", url, "--output", restored, environment=self.bucket.environment)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(json.loads(utl("hashkv", restored, "-w", "json").stdout)["hash"], expected)


if __name__ == "__main__":
    harness.main(at_a_time=4, only_ours="Continuous backup")
