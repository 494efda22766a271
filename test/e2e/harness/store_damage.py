"""Damage to a member's files, and what the tests of repairs have in common."""

import base64
import json
import os
import re
import shutil
import subprocess
import time
from pathlib import Path

import harness
from harness import wait_until
from harness.etcdutl import utl

REPAIRED = '"repaired the store"'
WAITING = "waiting for a healthy member"
SMALL_LOG = ("--snapshot-count=10", "--snapshot-catchup-entries=5")
NO_EXPORT = "--db-file-interval=0"
BLOCK = 4096
SEAL_AT, SEAL_BYTES = 80, 20
SMALL_COMMIT_SECONDS = 5  # a few writes wait this long for the store's commit


def store_of(member):
    return member.data_dir / "member" / "store"


def wal_of(member):
    flags = [flag for flag in member.process.args if str(flag).startswith("--wal-dir=")]
    return Path(flags[-1].split("=", 1)[1]) if flags else member.data_dir / "member" / "wal"


def stop(member):
    """A member that stops before the cluster has agreed on its version leaves a second copy of its data, for an older etcd."""
    member.stop()
    (member.data_dir / "member" / "snap" / "db").unlink(missing_ok=True)


def unseal(database):
    """Erases the checksum of an export, as the first commit of Go etcd does."""
    with open(database, "r+b") as file:
        for meta in 0, BLOCK:
            file.seek(meta + SEAL_AT)
            file.write(bytes(SEAL_BYTES))


def wait_until_idle(member):
    """Until it has written nothing for a second, and its store is committed: it is not about to create a file."""
    def last_write_age(pattern):
        try:
            return time.time() - max((path.stat().st_mtime for path in member.data_dir.glob(pattern)), default=0)
        except FileNotFoundError:
            return 0
    wait_until("an idle member",
               lambda: last_write_age("member/*/*") > 1 and last_write_age("member/wal/*") > SMALL_COMMIT_SECONDS + 1)


def set_aside(member):
    return sorted(path.name for path in store_of(member).parent.glob("store.set-aside-*"))


def text(raw):
    return base64.b64encode(raw).decode()


def put(member, key, value):
    """Whether it was acknowledged."""
    return member.get("/v3/kv/put", "POST", json.dumps({"key": text(key), "value": text(value)}))[0] == 200


def fill(cluster, count=25):
    """Writes short values, and long ones, which go to value files. Returns them once all members have applied them."""
    data = {b"key%d" % i: b"<%d>" % i * (1000 if i % 5 == 0 else 2) for i in range(count)}
    for key, value in data.items():
        wait_until("a put", lambda: put(cluster.members[0], key, value))
    cluster.wait_for_equal_hashes()
    return data


def contents(member):
    """All keys and values, read linearizably; None if the member does not serve."""
    try:
        status, _, body = member.get("/v3/kv/range", "POST", json.dumps({"key": text(b"\0"), "range_end": text(b"\0")}))
    except (OSError, harness.http.client.HTTPException):
        return None
    pairs = json.loads(body).get("kvs", []) if status == 200 else None
    return pairs and {base64.b64decode(pair["key"]): base64.b64decode(pair["value"]) for pair in pairs}


def copy_over(source, target):
    """As `cp -a source/. target` does. The log is mostly unwritten space, which is skipped."""
    subprocess.run(["cp", "-a", "--sparse=always", f"{source}/.", target], check=True)


def overwrite(folder, needle, pattern="*"):
    """Changes a byte inside `needle`, once a file of `folder` has it. Returns that file."""
    def find():
        return next((path for path in folder.glob(pattern) if needle in path.read_bytes()), None)
    path = wait_until("the bytes on disk", find)
    with open(path, "r+b") as file:
        file.seek(path.read_bytes().index(needle) + len(needle) // 2)
        file.write(b"?")
    return path


def rot_database(member, needle):
    """Changes a byte inside the last `needle` of member/snap/db. Earlier ones are in pages that are no longer used."""
    database = member.data_dir / "member/snap/db"
    flip_bit(database, database.read_bytes().rindex(needle) + len(needle) // 2)


def flip_bit(path, offset):
    """A negative offset counts from the end."""
    with open(path, "r+b") as file:
        file.seek(offset, os.SEEK_END if offset < 0 else os.SEEK_SET)
        byte = file.read(1)[0]
        file.seek(-1, os.SEEK_CUR)
        file.write(bytes([byte ^ 4]))


def zero_block(path, offset):
    with open(path, "r+b") as file:
        file.seek(offset // BLOCK * BLOCK)
        file.write(bytes(min(BLOCK, max(path.stat().st_size - file.tell(), 0))))


def segment_of(member):
    return max(wal_of(member).glob("*.wal"))


def next_start(member):
    done = utl("check", member.data_dir)
    assert done.returncode == 1, done.stdout + done.stderr
    return done.stdout.split("next start: ")[1]


def repairs_of(member):
    return [item["source"] for item in json.loads((member.data_dir / "member/repairs.json").read_text())["recent"]]


def damage_end_of_log(member):
    """No store makes up for that."""
    with open(max((member.data_dir / "member/wal").glob("*.wal")), "r+b") as segment:
        segment.seek(len(segment.read(1 << 22).rstrip(b"\0")) - 6)
        segment.write(b"damage")


def drop_from_log(member, value):
    """Restarts the member with a log that begins after the put of `value`, as if the rest had been purged. It then keeps no
    export either."""
    stop(member)
    member.flags = [*member.flags, NO_EXPORT]
    overwrite(wal_of(member), value, "*.wal")
    member.launch()
    wait_for_line(member, "repaired the log")
    (member.data_dir / "member/repairs.json").unlink()
    shutil.rmtree(wal_of(member) / "damaged.set-aside-1")
    wait_for_line(member, harness.READY)


def damage_value(member, value):
    return overwrite(store_of(member), value[:2000], "*.values")


def drop_from_page_cache(path):
    """Has no effect on mapped pages, or in a memory file system."""
    with open(path, "rb") as file:
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def truncate(path):
    path.write_bytes(path.read_bytes()[:10])


# Each needs a stopped member that has value files.
DAMAGES = {
    "no CURRENT": lambda member: (store_of(member) / "CURRENT").unlink(),
    "short manifest": lambda member: [truncate(path) for path in store_of(member).glob("MANIFEST-*")],
    "no value files": lambda member: [path.unlink() for path in store_of(member).glob("*.values")],
    "no store": lambda member: shutil.rmtree(store_of(member)),
}


def wait_for_line(member, line, start=0):
    found = member.log.wait_for(line, 60 * harness.PATIENCE, start)
    assert found, f"no {line} in the log:\n{member.log.text()}"
    return found


def saved_snapshot_index(member):
    return max((line["snapshot-index"] for line in member.log_objects() if line["msg"] == "saved snapshot to disk"), default=0)


def wait_until_repaired(member):
    """Returns the log line of the repair, once the member serves again."""
    line = wait_for_line(member, REPAIRED)
    wait_for_line(member, harness.READY, member.log.lines.index(line))
    return json.loads(line)


def metric(member, name):
    return float(re.search(rf"^{name} (\S+)$", member.get("/metrics")[2].decode(), re.MULTILINE)[1])


def doctor(member):
    report = json.loads(member.ctl("doctor", "--skip-hash", "-w", "json", check=False).stdout)
    return {(item["check"], item["where"]): item for item in (report.get("findings") or []) + (report.get("notes") or [])}
