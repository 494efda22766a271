#!/usr/bin/env python3
"""Backups in a real S3-compatible service, SeaweedFS from conda-forge: leaders are killed and its connections are cut under
load, then random points in time are restored and compared with what the clients saw. KILLS=100 gives a thorough run."""

import hashlib
import http.client
import os
import shutil
import signal
import subprocess
import tempfile
import time
from pathlib import Path

import harness
from harness import downloads
from harness.object_store_driver import Store
from harness.s3_mock import UNSET, signature

PROGRAMS = harness.TOP / "build/seaweedfs"
KEY_ID, SECRET, REGION = "AKIDREAL", "real+Secret/key", "us-east-1"
IDENTITY = f"""{{"identities": [{{"name": "us", "credentials": [{{"accessKey": "{KEY_ID}", "secretKey": "{SECRET}"}}],
 "actions": ["Admin", "Read", "Write", "List"]}}]}}"""
COMPONENTS = ("master", "volume", "filer")


class Service:
    """Runs on free ports of 127.0.0.1, with a separate data directory."""

    def __init__(self):
        self.dir = Path(tempfile.mkdtemp(prefix="etcd-e2e-"))
        (self.dir / "s3.json").write_text(IDENTITY)
        self.port = harness.free_port()
        ports = [f"-{part}.port{kind}={harness.free_port()}" for part in COMPONENTS for kind in ("", ".grpc")]
        self.command = [PROGRAMS / "bin/weed", "server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", f"-dir={self.dir}", "-s3",
                        f"-s3.config={self.dir}/s3.json", f"-s3.port={self.port}", f"-s3.port.grpc={harness.free_port()}",
                        "-s3.port.iceberg=0", "-master.volumeSizeLimitMB=64", "-volume.max=100", *ports]
        self.process = None
        self.environment = {**UNSET, "AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.port}", "AWS_ACCESS_KEY_ID": KEY_ID,
                            "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_CONFIG_FILE": "/dev/null"}

    def start(self):
        self.process = subprocess.Popen(self.command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, cwd=self.dir)
        harness.wait_until("the service answers", self.make_bucket, 60)

    def make_bucket(self):
        host, digest = f"127.0.0.1:{self.port}", hashlib.sha256(b"").hexdigest()
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        names = "host;x-amz-content-sha256;x-amz-date"
        request = f"PUT\n/backups\n\nhost:{host}\nx-amz-content-sha256:{digest}\nx-amz-date:{now}\n\n{names}\n{digest}"
        scope = f"{now[:8]}/{REGION}/s3/aws4_request"
        text = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
        signed = (f"AWS4-HMAC-SHA256 Credential={KEY_ID}/{scope},SignedHeaders={names},"
                  f"Signature={signature(SECRET, now[:8], REGION, text)}")
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=10)
        try:
            connection.request("PUT", "/backups", headers={"x-amz-date": now, "x-amz-content-sha256": digest,
                                                           "Authorization": signed})
            return connection.getresponse().status in (200, 409)  # 409: it already exists
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()

    def stop(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    # --- faults
    def restart(self):
        self.stop()
        self.start()

    def stall(self):
        self.process.send_signal(signal.SIGSTOP)
        time.sleep(2)
        self.process.send_signal(signal.SIGCONT)


class RealService(harness.cases_of("backup/backup_test.py").AnyStorage):
    # A restarted member does not know when older entries were applied. If the leader dies during an outage before it has
    # written them, a time among them is refused or gives an older state.
    exact_times = False

    def test_any_point_in_time_can_be_restored_after_leader_kills_and_outages(self):
        service = Service()
        self.addCleanup(shutil.rmtree, service.dir, ignore_errors=True)
        self.addCleanup(service.stop)
        service.start()
        self.url, self.environment = "s3://backups/etcd", service.environment
        self.check_kills([service.restart, lambda: None, service.stall])

    def test_the_object_store(self):
        service = Service()
        self.addCleanup(shutil.rmtree, service.dir, ignore_errors=True)
        self.addCleanup(service.stop)
        service.start()
        with Store("s3://backups/it's <a> & \"b\" + ü", service.environment) as store:
            files = {"a/small": b"small", "a/large": os.urandom(17 << 20)}
            for name, data in files.items():
                self.assertEqual(store.put(name, data), "OK")
                self.assertEqual(store.get(name), data)
                self.assertIn("AlreadyExists", store.put(name, b"other"))
            self.assertEqual(store.names(), sorted(files))
            self.assertIn("NotFound", store.get("a/none"))
            self.assertEqual([store.replace("a/small", b"new"), store.get("a/small")], ["OK", b"new"])
        self.assertEqual(store.log.text(), "")  # it enforces If-None-Match


def setUpModule():
    if not (PROGRAMS / "bin/weed").exists():
        downloads.from_conda_forge(PROGRAMS, "seaweedfs")


if __name__ == "__main__":
    harness.main()
