"""Gets of values that are in no cache, from a disk whose reads are slow, and a put beside them. Needs root."""

import base64
import contextlib
import ctypes
import os
import random
import subprocess
from pathlib import Path
from time import monotonic

import harness
from harness.auth_client import User
from harness.raw_grpc import DATA, END_STREAM, HEADERS, Connection, field
from harness.store_damage import drop_from_page_cache
from secure_load import enable_authentication, finish_load, start_load

READ_MS = 2
VALUE_BYTES = 10_000
READERS = 32
PUTS_PER_SECOND = 50
IMAGE_BYTES = 16 << 30  # sparse
SYS_PROCESS_MADVISE, MADV_PAGEOUT = 440, 21


def output_of(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


@contextlib.contextmanager
def slow_disk(scratch):
    """Yields the folder of an ext4 file system. Its device is slow, so that read() and mmap() are slowed alike."""
    program, image, slow_image, folder = (Path(scratch, name) for name in ("slow_file", "image", "slow_image", "disk"))
    output_of(os.environ.get("CC", "cc"), "-O2", "-o", program, Path(__file__).with_name("slow_file.c"), "-lfuse3")
    for file in (image, slow_image):
        file.touch()
    os.truncate(image, IMAGE_BYTES)
    output_of("mkfs.ext4", "-q", image)
    folder.mkdir()
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(subprocess.Popen([program, image, str(READ_MS * 1000), slow_image]))
        stack.callback(server.terminate)
        harness.wait_until("the FUSE file is mounted", lambda: slow_image.stat().st_size == IMAGE_BYTES, 5)
        stack.callback(output_of, "umount", "--lazy", slow_image)
        device = output_of("losetup", "--find", "--show", "--direct-io=on", slow_image)
        stack.callback(output_of, "losetup", "--detach", device)
        output_of("mount", device, folder)
        stack.callback(output_of, "umount", folder)
        yield folder


def evict(member):
    """Drops the member's files from the page cache, including what it has mapped."""
    process = ctypes.CDLL(None).pidfd_open(member.process.pid, 0)  # Some builds of Python lack os.pidfd_open.
    for line in Path(f"/proc/{member.process.pid}/maps").read_text().splitlines():
        if str(member.data_dir) in line:
            begin, end = (int(address, 16) for address in line.split()[0].split("-"))
            span = (ctypes.c_size_t * 2)(begin, end - begin)
            if ctypes.CDLL(None, use_errno=True).syscall(SYS_PROCESS_MADVISE, process, span, 1, MADV_PAGEOUT, 0) < 0:
                raise OSError(ctypes.get_errno(), "process_madvise")
    os.close(process)
    for path in member.data_dir.rglob("*"):
        with contextlib.suppress(FileNotFoundError, IsADirectoryError):
            drop_from_page_cache(path)


def read_each_once(member, token, keys, goes_on):
    """(gets, their seconds), with READERS in flight, until `goes_on` says no or the keys are used up."""
    context = member.credentials.context
    context.set_alpn_protocols(["h2"])
    with Connection(member.client_url, window=1 << 30,
                    wrap=lambda plain: context.wrap_socket(plain, server_hostname="127.0.0.1")) as connection:
        context.set_alpn_protocols(["http/1.1"])
        began, started, finished, received = monotonic(), 0, 0, 0
        while finished < started or started == 0:
            kind, flags, _, payload = connection.read_frame()
            received += len(payload) if kind == DATA else 0
            finished += kind == HEADERS and bool(flags & END_STREAM)
            while started - finished < READERS and started < len(keys) and (started == 0 or goes_on()):
                connection.start("/etcdserverpb.KV/Range", field(1, keys[started]), [(b"token", token.encode())])
                started += 1
        if received < finished * VALUE_BYTES:
            raise AssertionError("some gets failed")
        return finished, monotonic() - began


def measure(program, security, folder, megabytes, seconds):
    """Returns cold gets per second, and the median put in ms, alone and beside them."""
    data_dir = folder / f"data-{len(list(folder.iterdir()))}"
    with harness.Member(*security.flags, program=program, data_dir=data_dir, peer_scheme="https",
                        credentials=security.credentials) as member:
        enable_authentication(member)
        count = megabytes * 1_000_000 // VALUE_BYTES
        fill = ["put", "--sequential-keys", f"--key-space-size={count}", f"--val-size={VALUE_BYTES}"]
        finish_load(start_load(member, fill, count, clients=64, user="root"))
        root = User(member, "root", "root")
        listed = root.call("kv/range", key="AA==", range_end="AA==", keys_only=True)["kvs"]
        # The puts below overwrite the first key.
        keys = [base64.b64decode(pair["key"]) for pair in listed[1:]]
        random.Random(1).shuffle(keys)
        puts = ["put", f"--rate={PUTS_PER_SECOND}"]
        alone = finish_load(start_load(member, puts, PUTS_PER_SECOND))
        evict(member)
        writer = start_load(member, puts, int(PUTS_PER_SECOND * seconds))
        passes = [read_each_once(member, root.token, keys, lambda: writer.poll() is None)]
        while writer.poll() is None:
            evict(member)
            passes.append(read_each_once(member, root.token, keys, lambda: writer.poll() is None))
        gets, took = map(sum, zip(*passes))
        return gets / took, alone.p50_ms, finish_load(writer).p50_ms
