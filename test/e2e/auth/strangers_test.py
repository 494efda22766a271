#!/usr/bin/env python3
"""With authentication on, neither a port nor a copy of the data gives a stranger more than Go etcd does."""

import base64
import hashlib
import json
import re
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

import harness
from harness import Cluster, Member, wait_until
from harness.auth_client import User, enable, text
from harness.backup_load import backup_lag
from harness.lineages import wipe
from harness.member_proof import StandIn
from harness.store_damage import DAMAGES, SMALL_LOG, stop, wait_for_line, wait_until_repaired

AUTO = "--initial-cluster-state=auto"
FAST_BCRYPT = "--bcrypt-cost=4"
ROOT = "--user=root:root"
INVALID_TOKEN = "etcdserver: invalid auth token"
NEW_ADDRESS = "a new address needs a peer certificate"
KEY, VALUE, USER, QUOTA = "/planted-key/1", "planted-value", "planted-user", "/planted-key/"
CLUSTER_TOKEN = "planted-cluster-token"

# Each path in the routing code, with the request that is sent for it. The RPCs are added from the gateway's table, and
# auth_matrix_test.py has their permissions.
GO_PEER_PAGES = {
    "/members": "GET", "/members/hashkv": "GET", "/members/promote": "POST", "/members/promote/": "POST 1", "/version": "GET",
    "/leases": "POST", "/leases/internal": "POST", "/downgrade/enabled": "GET", "/raft": "POST", "/raft/snapshot": "POST",
    "/raft/probing": "GET", "/raft/stream": "GET", "/raft/stream/": "GET message/1",
}
# A member needs these before it has a listed address, or in order to prove that address.
OPEN_PEER_PAGES = {"/members/auto": "GET", "/members/auto/join": "POST", "/members/lineage": "GET", "/members/proof/": "GET 1"}
MEMBER_PAGES = {
    "/members/snapshot/v1/": "GET 0", "/members/state": "GET", "/members/history": "GET ?range_s=60", "/members/backup": "POST",
    "/members/fitness": "GET", "/members/priority": "GET", "/members/link-move": "GET", "/members/offer": "GET",
    "/members/entry/": "GET 9", "/members/checksums/v2/": "GET 1", "/members/logout": "POST",
}
CLIENT_PAGES = {
    "/health": "GET", "/livez": "GET ?verbose", "/readyz": "GET ?verbose&peers", "/metrics": "GET", "/health/report": "GET",
    "/health/can-stop": "GET", "/debug/": "GET", "/debug/vars": "GET", "/debug/pprof": "GET", "/debug/pprof/": "GET cmdline",
    "/debug/requests": "GET", "/openapi.json": "GET", "/kv": "GET", "/kv/": "GET ?prefix", "/ui": "GET", "/ui/": "GET history",
    "/ui/undo/deletions": "GET", "/ui/undo/preview": "GET ?revision=2", "/ui/undo/apply": "POST ?revision=2",
    "/ui/import": "POST", "/ui/downloads": "POST ?file=export", "/ui/download": "GET ?ticket=",
    "/v3": "GET", "/v3/": "GET", "/v3/rpc.swagger.json": "GET",
    "/ui/leases": "GET",
    "/v3beta/": "POST kv/range", "/v3alpha/": "POST kv/range",
    "/v3/browse/": "POST members", "/v2/": "GET keys/", "/v2/keys": "GET", "/v2/members": "GET", "/v2/machines": "GET",
    "/v2/stats/": "GET self", "/new": "GET", "/discovery/": "GET", "/leader": "GET",
}
PAGES = GO_PEER_PAGES | OPEN_PEER_PAGES | MEMBER_PAGES | CLIENT_PAGES


def routed_paths():
    """Every path that src/web compares a request with, and every constant of a page elsewhere."""
    source = harness.TOP / "src"
    web = "".join(path.read_text() for pattern in ("*.h", "*.cc", "rest/*") for path in (source / "web").glob(pattern))
    others = "".join(path.read_text() for path in source.rglob("*.h"))
    return {*re.findall(r'"(/[a-z][a-z0-9./-]*)"', re.sub(r"(?m)(^| )// .*", "", web)),
            *re.findall(r'"(/(?:members|raft|leases)[a-z0-9./-]*)"', others)}


def gateway_paths():
    table = (harness.TOP / "src/web/gateway.cc").read_text()
    return ["/v3/" + path for path in re.findall(r'\{"([a-z/-]+)", "\w+", "\w+"\}', table)]


def ask(url, method, path, headers, body=None):
    """(status, body); of a successful stream, which does not end, only the first line."""
    connection = harness.http_connection(url, 20 * harness.PATIENCE)
    try:
        connection.request(method, path, body, headers)
        response = connection.getresponse()
        is_stream = response.status == 200 and path.endswith(("watch", "observe", "keepalive"))
        return response.status, response.readline() if is_stream else response.read()
    finally:
        connection.close()


def ask_page(url, path, headers):
    method, _, rest = PAGES[path].partition(" ")
    return ask(url, method, path + rest, headers, "{}" if method == "POST" else None)


def forms_of(secret):
    """As text, and the part of its base64 that is the same at each alignment."""
    return [secret.encode(), *(base64.b64encode(b"x" * shift + secret.encode())[4:-4] for shift in range(3))]


def enable_in(cluster):
    """Returns root, once each member requires a login."""
    root = enable(cluster.leader())
    for member in cluster.members:
        wait_until("authentication", lambda: User(member).refusal("kv/range", key=text(KEY)))
    return root


def public_ids(member, absent):
    """The headers of a request in the name of `absent`, from what the peer port tells anyone."""
    _, headers, body = harness.http_request(member.peer_url, "/members")
    listed = next(entry for entry in json.loads(body) if entry["name"] == absent.name)
    return {"X-Etcd-Cluster-ID": headers["X-Etcd-Cluster-Id"], "X-Server-From": f"{listed['id']:x}"}


class Routes(unittest.TestCase):
    def test_no_route_shows_a_stranger_or_a_restricted_user_what_only_root_may_see(self):
        self.assertEqual(routed_paths() - {*PAGES, *gateway_paths()}, set(), "each route has an entry")
        backup = self.enterContext(tempfile.TemporaryDirectory())
        cluster = Cluster(AUTO, FAST_BCRYPT, "--initial-cluster-token", CLUSTER_TOKEN, "--enable-pprof", "--enable-v2",
                          f"--backup-url=file://{backup}")
        metrics = {member: f"http://127.0.0.1:{harness.free_port()}" for member in cluster.members}
        for member, url in metrics.items():
            member.flags.append(f"--listen-metrics-urls={url}")
        self.enterContext(cluster)
        member, absent = cluster.leader(), cluster.followers()[0]
        root = enable_in(cluster)
        root.put(KEY, VALUE)
        root.call("kv/deleterange", key=text(KEY))
        root.put(KEY, VALUE)
        root.add_user(USER)
        root.add_user("guest")
        member.ctl(ROOT, "quota", "set", QUOTA, "--keys=1")
        stop(absent)
        ids = public_ids(member, absent)
        secrets = [form for secret in (QUOTA, VALUE, USER, CLUSTER_TOKEN, "$2a$04$", root.token) for form in forms_of(secret)]
        everything = json.dumps({"key": text("\0"), "range_end": text("\0")})
        answers = {}
        for caller, login in {"stranger": {}, "guest": User(member, "guest", "guest").headers()}.items():
            headers = ids | login | {"X-Etcd-Console": "1"}
            for port, url in {"client": member.client_url, "metrics": metrics[member], "peer": member.peer_url}.items():
                answers |= {(caller, port, path): ask_page(url, path, headers) for path in PAGES}
            for path in gateway_paths():
                body = json.dumps({"create_request": json.loads(everything)}) if path == "/v3/watch" else everything
                answers[caller, "client", path] = ask(member.client_url, "POST", path, headers, body)
        for request, (status, body) in answers.items():
            with self.subTest(request=request):
                self.assertEqual([secret for secret in secrets if secret in body], [])
                if request[2] in MEMBER_PAGES:
                    self.assertEqual(status, 404)
        self.assertIn(b'prefix_quota_used{prefix="#1",resource="keys"} 1', answers["stranger", "metrics", "/metrics"][1])

        # The same requests are answered for the process at the member's address, and for no other.
        forged = ids | {"X-Etcd-Member-Proof": ids["X-Server-From"] + ".guess"}
        self.assertEqual({ask_page(member.peer_url, path, forged)[0] for path in MEMBER_PAGES}, {503})
        with StandIn(absent, ids["X-Server-From"]) as stand_in:
            self.assertEqual({ask_page(member.peer_url, path, forged)[0] for path in MEMBER_PAGES}, {403})
            for path in "/members/snapshot/v1/", "/members/state":
                wait_until(path, lambda: QUOTA.encode() in ask_page(member.peer_url, path, ids | stand_in.headers)[1])
            self.assertEqual({ask_page(member.peer_url, path, forged)[0] for path in MEMBER_PAGES}, {403})

    def test_no_peer_can_open_the_routes_of_members_and_our_streams_announce_proofs(self):
        with Cluster(AUTO, FAST_BCRYPT) as cluster:
            member, absent = cluster.leader(), cluster.followers()[0]
            enable_in(cluster)
            stop(absent)
            ids = public_ids(member, absent)

            def streams():
                return sum("stream-reader-type" in line and "established" in line["msg"] for line in member.log_objects())
            before = streams()
            with StandIn(absent, ids["X-Server-From"], opens_streams=True):
                wait_until("a stream from the stand-in", lambda: streams() > before)
                self.assertEqual({ask_page(member.peer_url, path, ids)[0] for path in MEMBER_PAGES}, {404})
            # Without this header, a member of release 9 opens its routes.
            refusal = harness.http_request(member.peer_url, "/raft/stream/message/1", headers=ids)
            self.assertEqual(refusal[1].get("x-etcd-member-proofs"), "1")

    def test_members_still_report_to_each_other_and_repair(self):
        with Cluster(FAST_BCRYPT, "--peer-auto-tls", *SMALL_LOG, peer_scheme="https") as cluster:
            member, damaged = cluster.leader(), cluster.followers()[0]
            root = enable_in(cluster)
            for i in range(30):
                root.put(KEY, f"{VALUE}{i}")
            states = root.call("browse/members")["members"]
            self.assertEqual([(state.get("error"), "settings" in state) for state in states], [(None, True)] * 3)
            stop(damaged)
            DAMAGES["no store"](damaged)
            wait_until_repaired(damaged.launch())
            self.assertIn("sent a snapshot for a repair", "".join(each.log.text() for each in cluster.members))
            self.assertEqual(User(damaged, "root", "root").get(KEY), VALUE + "29")
            wait_until("a new proof", lambda: all("settings" in state for state in
                                                  User(damaged, "root", "root").call("browse/members")["members"]))
            self.assertEqual(root.at(member).get(KEY), VALUE + "29")


class Joins(unittest.TestCase):
    def newcomer(self, cluster, *flags, name="new"):
        member = Member(AUTO, f"--initial-cluster={cluster.initial()}", *flags, name=name)
        self.addCleanup(member.remove)
        return member.launch()

    def names(self, root):
        return sorted(member.get("name", "") for member in root.call("cluster/member/list")["members"])

    def test_the_default_token_admits_only_listed_addresses(self):
        with Cluster(AUTO, FAST_BCRYPT) as cluster:
            lost = cluster.followers()[0]
            root = enable_in(cluster)
            root.put(KEY, VALUE)
            wipe(lost)
            strangers = [self.newcomer(cluster), self.newcomer(cluster, name=lost.name)]
            for stranger in strangers:
                wait_for_line(stranger, NEW_ADDRESS)
            strangers.pop().kill()
            wait_for_line(lost.launch(), harness.READY)
            wait_until("the key", lambda: VALUE in lost.ctl(ROOT, "get", KEY, "--consistency=s", check=False).stdout)
            self.assertEqual(self.names(root), ["m0", "m1", "m2"])
            self.assertNotIn("joining the cluster", strangers[0].log.text())

    def test_root_admits_an_address_despite_the_default_token(self):
        with Cluster(AUTO, FAST_BCRYPT, size=1) as cluster:
            root = enable_in(cluster)
            newcomer = self.newcomer(cluster)
            wait_for_line(newcomer, NEW_ADDRESS)
            root.call("cluster/member/add", peerURLs=[newcomer.peer_url], isLearner=True)
            wait_until("the newcomer", lambda: self.names(root) == ["m0", "new"])

    def test_a_private_token_admits_a_new_address_but_another_joiners_request_does_not(self):
        token = f"--initial-cluster-token={CLUSTER_TOKEN}"
        with Cluster(AUTO, FAST_BCRYPT, token, size=1) as cluster:
            member, root = cluster.members[0], enable_in(cluster)
            self.assertNotIn(CLUSTER_TOKEN.encode(), member.get("/debug/vars")[2])
            overheard = {"clusterID": public_ids(member, member)["X-Etcd-Cluster-ID"], "addressProof": "0" * 64,
                         "tokenProof": hashlib.sha256(f"join:{CLUSTER_TOKEN}".encode()).hexdigest(),
                         "members": [{"id": 7, "name": "stranger", "peerURLs": [f"http://127.0.0.1:{harness.free_port()}"]}]}
            status, body = ask(member.peer_url, "POST", "/members/auto/join", {}, json.dumps(overheard))
            self.assertEqual((status, NEW_ADDRESS.encode() in body), (403, True))
            self.newcomer(cluster, token)
            wait_until("the newcomer", lambda: self.names(root) == ["m0", "new"])


class Copies(unittest.TestCase):
    def test_a_login_at_a_restored_copy_is_no_login_at_the_original(self):
        with Member(FAST_BCRYPT) as original:
            root = enable(original)
            for _ in range(5):  # The copy's tokens must not be refused only for an entry that the original lacks.
                root.put(KEY)
            snapshot = original.root / "snapshot.db"
            original.ctl(ROOT, "snapshot", "save", str(snapshot))
            self.assertNotIn(root.token[:16].encode(), snapshot.read_bytes())
            original.stop()
            copy = Member(FAST_BCRYPT)
            self.addCleanup(copy.remove)
            copy.peer_url = original.peer_url
            subprocess.run([harness.BIN / "etcdutl", "snapshot", "restore", snapshot, f"--data-dir={copy.data_dir}",
                            f"--initial-cluster=default={copy.peer_url}", f"--initial-advertise-peer-urls={copy.peer_url}"],
                           check=True, capture_output=True)
            # As in a cluster that Go etcd has founded, neither knows which entry enabled authentication.
            original.data_dir = original.root / "restored"
            subprocess.run(["cp", "-a", "--sparse=always", copy.data_dir, original.data_dir], check=True)
            thief = User(copy.start(), "root", "root")
            copy.kill()
            User(original.start(), "root", "root").put(KEY)
            self.assertEqual(thief.at(original).refusal("kv/put", key=text(KEY)), INVALID_TOKEN)

    def test_a_backup_and_the_logs_have_no_token(self):
        backup = Path(self.enterContext(tempfile.TemporaryDirectory()))
        with Member(FAST_BCRYPT, f"--backup-url=file://{backup}", "--log-level=debug", "--audit-log-outputs=stderr") as member:
            wait_until("the first full copy", lambda: backup_lag(member) == 0)
            root = enable(member)
            witness = "QzWvXjKfHgYpBmRd"  # Like a token, it has nothing that compression could shorten.
            root.put(KEY, witness)
            member.stop()
            stored = b"".join(path.read_bytes() for path in backup.rglob("*") if path.is_file())
            self.assertIn(witness.encode(), stored)
            self.assertNotIn(root.token[:16].encode(), stored + member.log.text().encode())
            member.start()
            wait_for_line(member, "continuing the backup")

    def test_a_backup_that_ends_with_a_full_copy_after_a_login_is_continued(self):
        backup = self.enterContext(tempfile.TemporaryDirectory())
        with Member(FAST_BCRYPT) as member:
            enable(member)
            member.flags.append(f"--backup-url=file://{backup}")
            member.restart()
            wait_until("the first full copy", lambda: backup_lag(member) == 0)
            wait_for_line(member.restart(), "continuing the backup")

    def test_a_replay_does_not_revive_an_expired_token(self):
        with Cluster(FAST_BCRYPT, "--auth-token-ttl=2") as cluster:
            replaying, lagging = cluster.followers()
            enable_in(cluster)
            lagging.kill()
            expired = User(replaying, "root", "root")
            replaying.kill()
            time.sleep(2.5)
            cluster.start()
            for member in cluster.members:
                self.assertEqual(expired.at(member).refusal("kv/range", key=text(KEY)), INVALID_TOKEN)
                wait_until("a new login",
                           lambda: User(lagging, "root", "root").at(member).refusal("kv/put", key=text(KEY)) is None)

    def test_a_paused_member_does_not_revive_an_expired_token(self):
        with Cluster(FAST_BCRYPT, "--auth-token-ttl=2") as cluster:
            leader, paused = cluster.leader(), cluster.followers()[0]
            enable_in(cluster)
            paused.pause()
            expired = User(leader, "root", "root")
            time.sleep(2.5)
            paused.resume()
            self.assertEqual(expired.at(paused).refusal("kv/put", key=text(KEY)), INVALID_TOKEN)
            wait_until("a new login", lambda: User(paused, "root", "root").refusal("kv/put", key=text(KEY)) is None)


if __name__ == "__main__":
    harness.main(at_a_time=3, only_ours="Simple tokens")
