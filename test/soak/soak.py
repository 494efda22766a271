#!/usr/bin/env python3
"""One member with TLS, auth and a backup under a light churn. Fails if it still grows in the second half (README.md)."""

import argparse
import collections
import http.client
import os
import socket
import struct
import sys
import tempfile
import time
from pathlib import Path

from growth import growth, still_growing

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "e2e"))
import harness  # noqa: E402
from harness import auth_client, certificates, preload, raw_grpc, tls_client  # noqa: E402
from harness.raw_grpc import field  # noqa: E402

ROUND_SECONDS = 0.75
ROUNDS_PER_SAMPLE = 5
ROUNDS_PER_COMPACTION = 20
FAILED_SHARE_MAX = 0.02  # of the rounds: requests time out on a machine that stalls
LEASE_SECONDS = 15
SILENT_CONNECTIONS = 24  # one is added every third round, so the oldest has outlasted the keepalive
FLAGS = [
    "--bcrypt-cost=4", "--net-threads=2",
    # What is bounded reaches its bound early.
    f"--memory-limit-bytes={64 << 20}", "--snapshot-count=200", "--snapshot-catchup-entries=100", "--max-snapshots=1",
    "--max-wals=1", "--auth-token-ttl=30", "--grpc-keepalive-interval=5s", "--grpc-keepalive-timeout=15s",
    # A timer that outlives its stream does not expire during the run.
    "--watch-progress-notify-interval=1000h",
]
CALL_TIMEOUT = (b"grpc-timeout", b"1000H")  # for the same reason
GAUGES = {"calls": "go_goroutines", "watchers": "etcd_debugging_mvcc_watcher_total", "keys": "etcd_debugging_mvcc_keys_total",
          "resident_bytes": "process_resident_memory_bytes"}
# From one quarter to the next, which in an hour is 1,200 rounds.
ALLOWANCES = {"heap_blocks": 500, "heap_bytes": 256 << 10, "descriptors": 12, "threads": 2, "data_files": 6, "backup_files": 32,
              "calls": 50, "watchers": 30, "keys": 30}


class Client(raw_grpc.Connection):
    """A gRPC connection that has logged in."""

    def __init__(self, url, context):
        super().__init__(url, 1 << 20, wrap=lambda plain: context.wrap_socket(plain, server_hostname="127.0.0.1"))
        self.metadata = [CALL_TIMEOUT]
        login = self.ask("/etcdserverpb.Auth/Authenticate", field(1, b"root") + field(2, b"root"))
        self.metadata.append((b"token", login[2]))

    def ask(self, path, message):
        """The fields of the response, by number."""
        response = self.finish(self.start(path, message, self.metadata))
        assert response, f"{path} failed"
        return dict(raw_grpc.fields(response[5:]))

    def open_stream(self, path, message):
        """Waits for the first response, and leaves the stream open."""
        stream = self.next_stream
        self.next_stream += 2
        self.send(raw_grpc.frame(raw_grpc.HEADERS, raw_grpc.END_HEADERS, stream, raw_grpc.call_headers(path, self.metadata)),
                  raw_grpc.frame(raw_grpc.DATA, 0, stream, raw_grpc.grpc(message)))
        for kind, _, number, _ in iter(self.read_frame, None):
            if (kind, number) == (raw_grpc.DATA, stream):
                return stream
        raise AssertionError(f"{path} failed")


class Churn:
    def __init__(self, member, authority):
        self.member = member
        self.context = tls_client.context_for(authority)
        self.context.set_alpn_protocols(["h2"])
        self.silent = collections.deque()

    def round(self, number):
        """One client's visit, with names that are never used again."""
        client = Client(self.member.client_url, self.context)
        prefix = b"/%09d/" % number
        keys = field(1, prefix) + field(2, prefix + b"\xff")
        lease = client.ask("/etcdserverpb.Lease/LeaseGrant", field(1, LEASE_SECONDS))[2]
        streams = [client.open_stream("/etcdserverpb.Watch/Watch", field(1, keys + field(4, 1))),  # with progress_notify
                   client.open_stream("/etcdserverpb.Lease/LeaseKeepAlive", field(1, lease))]
        lock = client.ask("/v3lockpb.Lock/Lock", field(1, prefix + b"lock") + field(2, lease))[2]
        streams.append(client.start("/v3lockpb.Lock/Lock", field(1, prefix + b"lock"), client.metadata))  # has to wait
        puts = (field(1, prefix + b"%d" % i) + field(2, os.urandom(1500)) + field(3, lease) for i in range(10))
        client.ask("/etcdserverpb.KV/Txn", b"".join(field(2, field(2, put)) for put in puts))
        revision = dict(raw_grpc.fields(client.ask("/etcdserverpb.KV/Range", keys)[1]))[3]
        client.ask("/etcdserverpb.KV/DeleteRange", field(1, prefix + b"1") + field(2, prefix + b":"))
        if number % ROUNDS_PER_COMPACTION == 0:
            client.ask("/etcdserverpb.KV/Compact", field(1, revision))
            with auth_client.User(self.member, "root", "root").watch(prefix.decode()) as watch:
                watch.next()
        if number % 3 == 0:  # It cleans up.
            client.send(*(raw_grpc.frame(raw_grpc.RST_STREAM, 0, stream, struct.pack(">I", 8)) for stream in streams))
            client.ask("/v3lockpb.Lock/Unlock", field(1, lock))
            client.ask("/etcdserverpb.Lease/LeaseRevoke", field(1, lease))
            client.close()
        elif number % 3 == 1:  # Its connection is reset.
            client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            client.close()
        else:  # It stops responding.
            self.silent.append(client)
            if len(self.silent) > SILENT_CONNECTIONS:
                with self.silent.popleft() as oldest:
                    assert oldest.closed_by_server(), "the member keeps a silent connection"


def count_files(folder):
    return sum(len(files) for _, _, files in os.walk(folder))


def take_sample(member, folder):
    blocks, size = struct.unpack("qq", (folder / "heap").read_bytes())
    metrics = dict(line.rsplit(" ", 1) for line in member.get("/metrics")[2].decode().splitlines())
    return {"heap_blocks": blocks, "heap_bytes": size, "descriptors": len(os.listdir(f"/proc/{member.process.pid}/fd")),
            "threads": len(os.listdir(f"/proc/{member.process.pid}/task")), "data_files": count_files(member.data_dir),
            "backup_files": count_files(folder / "backup"), **{name: int(float(metrics[key])) for name, key in GAUGES.items()}}


def soak(member, churn, folder, seconds):
    """Returns the samples and the share of rounds that failed. Prints each minute's lowest values."""
    samples, began = [], time.monotonic()
    rounds = failed = printed = minutes = 0
    while (now := time.monotonic()) < began + seconds:
        assert member.runs(), f"the member has stopped:\n{member.log.text()[-5000:]}"
        try:
            if rounds % ROUNDS_PER_SAMPLE == 0:
                samples.append(take_sample(member, folder))
            churn.round(rounds)
        except (AssertionError, OSError, http.client.HTTPException, auth_client.Refused) as error:
            failed += 1
            print(f"round {rounds}: {error!r}", flush=True)
        rounds += 1
        time.sleep(max(0, now + ROUND_SECONDS - time.monotonic()))
        if (elapsed := int(time.monotonic() - began) // 60) > minutes and (recent := samples[printed:]):
            minutes, printed = elapsed, len(samples)
            lowest = (f"{name}={min(sample[name] for sample in recent)}" for name in recent[0])
            print(f"minute {minutes}: rounds={rounds}", *lowest, flush=True)
    return samples, failed / rounds


def report(samples, failed_share):
    growing = still_growing(samples, ALLOWANCES)
    checks = {f"{name} grew by {growth([sample[name] for sample in samples])}, allowed {allowed}": name not in growing
              for name, allowed in ALLOWANCES.items()}
    checks[f"{failed_share:.1%} of the rounds failed"] = failed_share <= FAILED_SHARE_MAX
    checks["every figure was measured"] = all(value > 0 for value in map(max, zip(*(sample.values() for sample in samples))))
    for text, passed in checks.items():
        print("ok  " if passed else "FAIL", text)
    failed = list(checks.values()).count(False)
    print(f"{len(checks) - failed} passed, {failed} failed")
    return 1 if failed else 0


def main():
    parser = argparse.ArgumentParser(description=__doc__, epilog="Other flags are passed to the member.")
    parser.add_argument("--minutes", type=int, default=60)
    options, flags = parser.parse_known_args()
    if options.minutes < 1:
        parser.error("--minutes must be at least 1")
    with tempfile.TemporaryDirectory(prefix="etcd-soak-") as name:
        folder = Path(name)
        (folder / "backup").mkdir()
        (folder / "heap").write_bytes(bytes(16))
        environment = preload.build(folder / "live_heap.so", (HERE / "live_heap.c").read_text())
        authority = certificates.Authority(folder)
        pair = authority.sign("server", "", "IP:127.0.0.1")
        with harness.Member(f"--cert-file={pair[0]}", f"--key-file={pair[1]}", f"--backup-url=file://{folder}/backup",
                            *FLAGS, *flags, environment=environment | {"LIVE_HEAP_FILE": str(folder / "heap")},
                            credentials=harness.Credentials(authority.file, pair)) as member:
            auth_client.enable(member)
            return report(*soak(member, Churn(member, authority), folder, options.minutes * 60))


if __name__ == "__main__":
    sys.exit(main())
