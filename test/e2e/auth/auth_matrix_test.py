#!/usr/bin/env python3
"""Authorization matrix: every RPC of proto/, every gateway route and every page, for each kind of caller, identified by a
token or a certificate's common name. Real etcd gives the same results for the calls that it has.

A new RPC or route without a row here fails the test. Each row is called through its route, or over raw gRPC if it has
none."""

import base64
import http.client
import json
import re
import tempfile
import unittest

import harness
from harness import certificates
from harness.raw_grpc import DATA, END_STREAM, Connection, field

OPEN, NO_FORGER, LOGIN, USER, ROOT, CLOSED = "open", "no forger", "login", "user", "root", "shut"
READ, WRITE, BOTH, SOME_READ = "read", "write", "both", "read of any key"
USERS = {"idle", "reader", "writer", "beside", "root"}
CERTIFICATE_CALLERS = {"named stranger", "named reader", "named root"}  # in a certificate, without a token
ALLOWED = {OPEN: {"nobody", "forger", *USERS, *CERTIFICATE_CALLERS}, NO_FORGER: {"nobody", *USERS, *CERTIFICATE_CALLERS},
           LOGIN: {*USERS, *CERTIFICATE_CALLERS}, USER: {*USERS, *CERTIFICATE_CALLERS} - {"named stranger"},
           READ: {"reader", "named reader", "root", "named root"},
           SOME_READ: {"reader", "named reader", "beside", "root", "named root"},
           WRITE: {"writer", "root", "named root"}, BOTH: {"root", "named root"}, ROOT: {"root", "named root"}, CLOSED: set()}
REFUSED = {"nobody": "etcdserver: user name is empty", "forger": "etcdserver: invalid auth token"}
DENIED = "etcdserver: permission denied"
NO_USER = "etcdserver: user name not found"  # what root-only methods return to a common name that is not a user
IN, OUTSIDE = "m", "x"  # reader and writer have permissions on the keys m...
LEASE = "77"  # has a key on it that reader and writer may see
NO_MEMBER = "5"


def text(key):
    return base64.b64encode(key.encode()).decode()


def encoded(**values):
    return {name: text(value) for name, value in values.items()}


GET, PUT, DELETE = encoded(key=IN), encoded(key=IN, value="v"), encoded(key=IN)
NAME = {"name": text(IN)}
LEADER_KEY = {"leader": {"name": text(IN), "key": text(IN + "/1"), "rev": "1", "lease": "1"}}

# RPC -> rows of (required permission, request, expected error for an authorized caller: none means success).
ROWS = {
    "KV.Range": [(READ, GET, ""), (READ, encoded(key=IN, range_end="n"), ""), (BOTH, encoded(key="l", range_end="n"), ""),
                 (READ, dict(GET, serializable=True), "")],
    "KV.RangeStream": [(READ, field(1, IN.encode()), "")],
    "KV.Put": [(WRITE, PUT, ""), (BOTH, dict(PUT, prev_kv=True), ""), (WRITE, dict(PUT, lease=LEASE), "")],
    "KV.DeleteRange": [(WRITE, DELETE, ""), (BOTH, dict(DELETE, prev_kv=True), ""),
                       (BOTH, encoded(key=IN + "z", range_end="\0"), "")],
    "KV.Txn": [(READ, {"compare": [GET]}, ""), (READ, {"success": [{"request_range": GET}]}, ""),
               (WRITE, {"failure": [{"request_put": PUT}]}, ""),
               (BOTH, {"compare": [GET], "success": [{"request_put": PUT}]}, ""),
               (BOTH, {"success": [{"request_txn": {"failure": [{"request_put": PUT}, {"request_range": GET}]}}]}, "")],
    "KV.Compact": [(ROOT, {"revision": "99999"}, "etcdserver: mvcc: required revision is a future revision")],
    # Lists show each caller only the keys it may read.
    "Browse.List": [(USER, {}, ""), (USER, {"prefix": text(IN)}, "")],
    "Browse.History": [(READ, encoded(key=IN), ""), (READ, dict(encoded(key=IN), serializable=True), "")],
    "Browse.Stamps": [(READ, {"revisions": ["2"], "keys": [text(IN)]}, "")],
    "Browse.FindTime": [(USER, field(1, 1), "")],
    "Browse.Members": [(USER, {}, ""), (LOGIN, {"caller_only": True}, "")],
    "Browse.Fitness": [(LOGIN, {}, "")],
    "Browse.Usage": [(READ, {"prefix": text(IN)}, "")],
    "Browse.Clients": [(ROOT, b"", "")],
    "Browse.Leases": [(ROOT, b"", "")],
    "Browse.Traffic": [(ROOT, {}, "")],
    "Quota.Set": [(ROOT, {"definition": {"prefix": text(OUTSIDE), "observe": True}}, "")],
    "Quota.List": [(ROOT, {}, "")],
    "Quota.Remove": [(ROOT, {"prefix": text(IN)}, f'etcdserver: there is no quota for prefix "{IN}"')],
    "Watch.Watch": [(READ, {"create_request": GET}, ""), (BOTH, {"create_request": encoded(key=IN, range_end="\0")}, "")],
    "Lease.LeaseGrant": [(LOGIN, {"TTL": "100"}, "")],
    "Lease.LeaseRevoke": [(LOGIN, {"ID": "5"}, "etcdserver: requested lease not found")],
    "Lease.LeaseKeepAlive": [(WRITE, {"ID": LEASE}, "")],
    "Lease.LeaseTimeToLive": [(LOGIN, {"ID": LEASE}, ""), (READ, {"ID": LEASE, "keys": True}, "")],
    "Lease.LeaseLeases": [(READ, {}, "")],
    "Cluster.MemberList": [(LOGIN, {}, ""), (LOGIN, {"linearizable": True}, "")],
    "Cluster.MemberAdd": [(ROOT, {"peerURLs": ["nonsense"]}, "etcdserver: given member URLs are invalid")],
    "Cluster.MemberRemove": [(ROOT, {"ID": NO_MEMBER}, "etcdserver: member not found")],
    "Cluster.MemberUpdate": [(ROOT, {"ID": NO_MEMBER, "peerURLs": ["http://127.0.0.1:9"]}, "etcdserver: member not found")],
    "Cluster.MemberPromote": [(ROOT, {"ID": NO_MEMBER}, "etcdserver: member not found")],
    "Maintenance.Alarm": [(LOGIN, {}, ""), (ROOT, {"action": "DEACTIVATE", "alarm": "NOSPACE"}, "")],
    "Maintenance.Status": [(LOGIN, {}, "")],
    "Maintenance.Defragment": [(ROOT, {}, "")],
    "Maintenance.Hash": [(ROOT, {}, "")],
    "Maintenance.HashKV": [(ROOT, {}, "")],
    "Maintenance.Snapshot": [(ROOT, {}, "")],
    "Maintenance.MoveLeader": [(ROOT, {"targetID": NO_MEMBER}, "etcdserver: bad leader transferee")],
    "Maintenance.Downgrade": [(ROOT, {"action": "CANCEL"}, None)],
    "Auth.AuthEnable": [(ROOT, {}, "")],
    "Auth.AuthStatus": [(NO_FORGER, {}, "")],
    "Auth.Authenticate": [(OPEN, {"name": "x", "password": "y"},
                           "etcdserver: authentication failed, invalid user ID or password")],
    "Auth.UserAdd": [(ROOT, {"name": "root", "password": "x"}, "etcdserver: user name already exists")],
    "Auth.UserGet": [(ROOT, {"name": "root"}, "")],
    "Auth.UserList": [(ROOT, {}, "")],
    "Auth.UserDelete": [(ROOT, {"name": "gone"}, "etcdserver: user name not found")],
    "Auth.UserChangePassword": [(ROOT, {"name": "gone", "password": "x"}, "etcdserver: user name not found")],
    "Auth.UserGrantRole": [(ROOT, {"user": "gone", "role": "root"}, "etcdserver: user name not found")],
    "Auth.UserRevokeRole": [(ROOT, {"name": "gone", "role": "root"}, "etcdserver: user name not found")],
    "Auth.RoleAdd": [(ROOT, {"name": "reader"}, "etcdserver: role name already exists")],
    "Auth.RoleGet": [(ROOT, {"role": "root"}, "")],
    "Auth.RoleList": [(ROOT, {}, "")],
    "Auth.RoleDelete": [(ROOT, {"role": "gone"}, "etcdserver: role name not found")],
    "Auth.RoleGrantPermission": [(ROOT, {"name": "gone", "perm": GET}, "etcdserver: role name not found")],
    "Auth.RoleRevokePermission": [(ROOT, dict(GET, role="gone"), "etcdserver: role name not found")],
    "Lock.Lock": [(BOTH, dict(NAME, lease="5"), "etcdserver: requested lease not found")],
    "Lock.Unlock": [(WRITE, GET, "")],
    "Election.Campaign": [(BOTH, dict(NAME, lease="5"), "etcdserver: requested lease not found")],
    "Election.Proclaim": [(BOTH, LEADER_KEY, "election: not leader")],
    "Election.Leader": [(READ, NAME, "")],
    "Election.Observe": [(READ, NAME, "")],
    "Election.Resign": [(BOTH, LEADER_KEY, "")],
    "Auth.AuthDisable": [(ROOT, {}, "")],  # the last route: it turns authentication off
    "Health.Check": [(OPEN, b"", "")],
    "Health.List": [(OPEN, b"", "")],
    "Health.Watch": [(OPEN, b"", "")],
}
# Pages that need no authentication.
PUBLIC_PAGES = ["/health", "/livez", "/readyz", "/version", "/metrics", "/debug/vars", "/debug/pprof/cmdline"]
# Other routes of the client port: (required permission, method, path).
PAGES = [
    *((OPEN, "GET", page) for page in [*PUBLIC_PAGES, "/debug/requests", "/openapi.json", "/v3/rpc.swagger.json", "/ui/"]),
    (OPEN, "GET", "/health/can-stop"), (CLOSED, "GET", "/health/report"),
    # Lease 77 is 4d. Without its digest it is not revoked.
    (USER, "GET", "/ui/leases"), (USER, "GET", "/ui/leases/4d"), (READ, "POST", "/ui/leases/4d"),
    (READ, "GET", f"/kv/{IN}"), (READ, "HEAD", f"/kv/{IN}"), (READ, "GET", f"/kv/{IN}?rev=1"),
    (READ, "GET", f"/kv/{IN}?prefix"), (READ, "GET", f"/kv/{IN}/?watch"),
    (BOTH, "GET", "/kv/?prefix"), (BOTH, "GET", "/kv/?watch"), (USER, "GET", "/kv/"),
    (WRITE, "PUT", f"/kv/{IN}"), (WRITE, "PUT", f"/kv/{IN}?ttl=100"), (WRITE, "DELETE", f"/kv/{IN}"),
    (WRITE, "DELETE", f"/kv/{IN}?prefix"), (BOTH, "DELETE", "/kv/l"),
    # The gateway's alias prefixes, and the console's route into it.
    (READ, "POST", "/v3beta/kv/range"), (READ, "POST", "/v3alpha/kv/range"), (READ, "POST", "/ui/v3/kv/range"),
    (WRITE, "POST", "/ui/v3/kv/put"), (ROOT, "POST", "/ui/v3/auth/user/list"),
    (USER, "POST", "/v3/browse/list"), (USER, "GET", "/ui/history"), (ROOT, "GET", "/ui/access"),
    # An undo covers the keys that the caller may read, and reports those that it may not write.
    (READ, "GET", f"/ui/undo/deletions?prefix={IN}"), (SOME_READ, "GET", "/ui/undo/preview?revision=99999"),
    (SOME_READ, "POST", "/ui/undo/apply?revision=99999"),
    # web/transfer_test.py checks the keys of an import, and tickets.
    (LOGIN, "POST", "/ui/import"), (ROOT, "POST", "/ui/downloads?file=snapshot"), (CLOSED, "GET", "/ui/download?ticket="),
    (READ, "POST", "/ui/downloads?file=export&prefix=" + base64.b64encode(IN.encode()).decode()),
    # The v2 keys API has no users.
    *((CLOSED, "GET", page) for page in ("/v2/keys/", "/v2/members", "/v2/machines", "/v2/stats/self", "/new")),
    (CLOSED, "PUT", "/v2/keys/a"),
]
# Paths in src/web that clients cannot request: peer routes, and fragments of paths and keys.
NON_CLIENT_PATHS = {"/members/promote", "/raft/stream", "/leases", "/leases/internal", "/discovery/", "/leader"}

# Real etcd validates URLs before it authenticates, and lets any caller observe an election.
DIFFERENT_IN_ETCD = {"Cluster.MemberAdd", "Election.Observe"}


def rpcs():
    """Service.Method of everything in proto/."""
    for file in sorted((harness.TOP / "proto").glob("*.proto")):
        for service, body in re.findall(r"^service (\w+) \{(.*?)^\}", file.read_text(), re.S | re.M):
            yield from (f"{service}.{method}" for method in re.findall(r"rpc (\w+)\(", body))


def routes():
    """Path -> Service.Method, as the gateway has them."""
    table = (harness.TOP / "src/web/gateway.cc").read_text()
    return {"/v3/" + path: f"{service}.{method}" for path, service, method in
            re.findall(r'\{"([a-z/-]+)", "(\w+)", "(\w+)"\}', table)}


def page_paths():
    """The paths by which the client port routes requests."""
    text = "".join((harness.TOP / "src/web" / name).read_text()
                   for name in ("pages.cc", "rest/rest.h", "console.h", "v2_keys.h", "v2_keys.cc", "gateway.cc",
                                "can_stop_page.h", "health_monitor.h"))
    return set(re.findall(r'"(/[a-z][a-z0-9./]*)"', text)) - NON_CLIENT_PATHS


class Matrix(unittest.TestCase):
    def start(self):
        """The member, and the callers' certificates by name. Real etcd's gateway does not accept common names."""
        if not harness.differs("Client certificates at the JSON gateway"):
            return harness.Member("--bcrypt-cost=4", "--enable-pprof"), {"": None}
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-matrix-"))
        authority = certificates.Authority(folder)
        server = authority.sign("server", "", "IP:127.0.0.1")
        identities = {name: harness.Credentials(authority.file, authority.sign(name or "nobody", name))
                      for name in ("", "stranger", "reader", "root")}
        return harness.Member("--bcrypt-cost=4", f"--cert-file={server[0]}", f"--key-file={server[1]}", "--client-cert-auth",
                              f"--trusted-ca-file={authority.file}", "--enable-v2", "--enable-pprof", "--log-level=debug",
                              credentials=identities[""]), identities

    def setUp(self):
        member, identities = self.start()
        self.addCleanup(member.remove)
        self.member = member.start()
        self.call("auth/user/add", {"name": "root", "password": "root"})
        self.call("auth/role/add", {"name": "root"})
        self.call("auth/user/grant", {"user": "root", "role": "root"})
        self.call("auth/user/add", {"name": "idle", "password": "idle"})
        for name, permission, begin, end in [("reader", "READ", IN, "n"), ("writer", "WRITE", IN, "n"),
                                             ("beside", "READWRITE", OUTSIDE, "y")]:
            self.call("auth/user/add", {"name": name, "password": name})
            self.call("auth/role/add", {"name": name})
            self.call("auth/role/grant", {"name": name, "perm": dict(encoded(key=begin, range_end=end), permType=permission)})
            self.call("auth/user/grant", {"user": name, "role": name})
        self.call("lease/grant", {"TTL": "1000", "ID": LEASE})
        self.call("kv/put", dict(encoded(key=IN + "leased", value="v"), lease=LEASE))
        self.call("kv/put", encoded(key=IN + "/1", value="elected"))
        self.call("auth/enable", {})
        self.tokens = {"nobody": None, "forger": "abcdefghijklmnop.3"}
        for name in sorted(USERS):
            self.tokens[name] = self.call("auth/authenticate", {"name": name, "password": name})["token"]
        self.callers = {name: (token, identities[""]) for name, token in self.tokens.items()}
        self.callers |= {f"named {name}": (None, credentials) for name, credentials in identities.items() if name}
        # The last row turns authentication off.
        self.callers = dict(sorted(self.callers.items(), key=lambda caller: caller[0].endswith("root")))
        self.connections = {name: harness.http_connection(member.client_url, 20, caller[1])
                            for name, caller in self.callers.items()}
        self.addCleanup(lambda: [connection.close() for connection in self.connections.values()])

    def call(self, path, body):
        code, _, answer = self.member.get("/v3/" + path, "POST", json.dumps(body))
        self.assertEqual(code, 200, (path, answer))
        return json.loads(answer)

    def call_route(self, path, body, caller):
        """(code, error text) of the response, or of the first message of a stream."""
        connection, token = self.connections[caller], self.callers[caller][0]
        streams = True
        try:
            connection.request("POST", path, json.dumps(body), {"Authorization": token} if token else {})
            response = connection.getresponse()
            streams = response.getheader("Content-Length") is None
            got = json.loads((response.readline() if streams else response.read()) or b"{}")
        except http.client.RemoteDisconnected:
            return 0, "no answer"
        finally:
            if streams:
                connection.close()  # the next request opens it again
        got = got.get("error") or got.get("result") or got
        if "cancel_reason" in got:
            return 7, re.sub("^rpc error: code = .* desc = ", "", got["cancel_reason"])
        return got.get("code", 0), got.get("message", "") if isinstance(got.get("code"), int) else ""

    def call_grpc(self, rpc, message, token, credentials):
        """Whether the call returned a message."""
        package = {"Health": "grpc.health.v1", "Browse": "browsepb"}.get(rpc.split(".")[0], "etcdserverpb")
        extra = [(b"token", token.encode())] if token else []

        def wrap(plain):
            credentials.context.set_alpn_protocols(["h2"])
            try:
                return credentials.context.wrap_socket(plain, server_hostname="127.0.0.1")
            finally:
                credentials.context.set_alpn_protocols(["http/1.1"])
        with Connection(self.member.client_url, wrap=wrap) as connection:
            stream = connection.start(f"/{package}.{rpc.replace('.', '/')}", message, extra)
            while True:
                kind, flags, number, _ = connection.read_frame()
                if number == stream and (kind == DATA or flags & END_STREAM):
                    return kind == DATA

    def check_route(self, path, rpc):
        for required, body, expected_error in ROWS[rpc]:
            for caller in self.callers:
                with self.subTest(path=path, body=body, caller=caller):
                    code, answer = self.call_route(path, body, caller)
                    if caller in ALLOWED[required]:
                        if expected_error is not None:
                            self.assertEqual(answer, expected_error)
                        else:
                            self.assertNotIn(answer, [DENIED, *REFUSED.values()])
                    else:
                        is_unknown = caller == "named stranger" and required == ROOT
                        self.assertEqual(answer, NO_USER if is_unknown else REFUSED.get(caller, DENIED))

    def test_every_rpc_and_route(self):
        table = routes()
        self.assertGreaterEqual(len(table), 60)
        self.assertEqual(set(rpcs()), set(ROWS), "each RPC has its rows")
        self.assertLessEqual(set(table.values()), set(ROWS))
        self.assertEqual([path for path in page_paths() if not any(page.startswith(path) for _, _, page in PAGES)], [],
                         "each path has its rows")
        if not harness.differs("Additional gRPC services"):
            table = {path: rpc for path, rpc in table.items()
                     if not rpc.startswith(("Browse", "Quota")) and rpc not in DIFFERENT_IN_ETCD}
        order = list(ROWS)
        for path, rpc in sorted(table.items(), key=lambda route: order.index(route[1])):
            if rpc == "Auth.AuthDisable":
                if harness.differs("Additional gRPC services"):
                    for other in set(ROWS) - set(table.values()):  # those without a route
                        self.check_grpc(other)
                self.check_pages()
            self.check_route(path, rpc)

    def check_pages(self):
        for required, method, path in PAGES if harness.differs("REST API and console") else PAGES[:len(PUBLIC_PAGES)]:
            for caller, (token, _) in self.callers.items():
                with self.subTest(page=path, method=method, caller=caller):
                    status, answer = self.call_page(method, path, caller, token)
                    if path == "/health/can-stop":  # The only member cannot stop, and the reason names no address.
                        self.assertEqual(status, 503)
                        self.assertNotIn("127.0.0.1", answer)
                    elif required == OPEN:
                        self.assertEqual(status, 200)
                    elif caller in ALLOWED[required]:
                        self.assertIn(status, (200, 201, 204, 404))
                    else:
                        self.assertIn(status, (400, 401, 403) if path.startswith(("/v3", "/ui")) else (401, 403))
                        if method != "HEAD" and required != CLOSED:
                            is_unknown = caller == "named stranger" and required == ROOT
                            self.assertIn(NO_USER if is_unknown else REFUSED.get(caller, DENIED), answer)

    def call_page(self, method, path, caller, token):
        """(status, text); only the beginning of an endless stream."""
        connection = self.connections[caller]
        body = json.dumps(PUT if path.endswith("put") else GET) if method == "POST" else "v" if method == "PUT" else None
        headers = {"X-Etcd-Console": "1"} | ({"Authorization": token} if token else {})
        connection.request(method, path, body, headers)
        response = connection.getresponse()
        if response.status == 200 and path.endswith("watch"):
            connection.close()  # the next request opens it again
            return response.status, ""
        return response.status, response.read().decode(errors="replace")

    def check_grpc(self, rpc):
        for required, message, _ in ROWS[rpc]:
            for caller, (token, credentials) in self.callers.items():
                with self.subTest(rpc=rpc, caller=caller):
                    self.assertEqual(self.call_grpc(rpc, message, token, credentials), caller in ALLOWED[required])


if __name__ == "__main__":
    harness.main()
