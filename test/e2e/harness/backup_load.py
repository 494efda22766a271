"""Writers that remember what the cluster held at each revision, and the lag of its backup."""

import base64
import http.client
import json
import os
import random
import threading
import time

import harness

SEED = int(os.environ.get("SEED", "0")) or random.SystemRandom().randrange(1, 1 << 31)


def backup_lag(member):
    """Seconds of writes that the backup lacks, as this member reports them; None if it has not begun."""
    page = member.get("/metrics")[2].decode()
    value = {line.split()[0]: float(line.split()[1]) for line in page.splitlines() if line.startswith("etcd_server_backup")}
    return value["etcd_server_backup_behind_seconds"] if value["etcd_server_backup_newest_write_timestamp_seconds"] else None


class Writers:
    """Puts from several threads; `history` records acknowledged writes: revision -> (key, value)."""

    def __init__(self, cluster, count=3):
        self.cluster, self.history, self.stopped = cluster, {}, threading.Event()
        self.times = []  # (when it was acknowledged, when it was sent, revision)
        self.threads = [threading.Thread(target=self.run, args=(number,)) for number in range(count)]
        for thread in self.threads:
            thread.start()

    def run(self, number):
        rng, i = random.Random(SEED + number), 0
        while not self.stopped.is_set():
            i += 1
            key, value = f"k{number}-{rng.randrange(20)}", f"{number}.{i}"
            encoded = [base64.b64encode(text.encode()).decode() for text in (key, value)]
            body = json.dumps({"key": encoded[0], "value": encoded[1]})
            sent = time.time()
            try:
                code, _, answer = rng.choice(self.cluster.members).get("/v3/kv/put", "POST", body, seconds=5)
            except (OSError, http.client.HTTPException):
                continue
            if code == 200:
                revision = int(json.loads(answer)["header"]["revision"])
                self.history[revision] = (key, value)
                self.times.append((time.time(), sent, revision))

    def wait_for_more(self, count):
        enough = len(self.history) + count
        harness.wait_until("writes", lambda: len(self.history) >= enough)

    def stop(self):
        self.stopped.set()
        for thread in self.threads:
            thread.join()
