"""Starts `etcd grpc-proxy` in front of a member."""

import re
import subprocess

import harness

START_SECONDS_MAX = 20


class Proxy:
    """A running proxy; leaving the block kills it."""

    def __init__(self, member, *flags):
        port = harness.free_port()
        self.url = self.client_url = f"http://127.0.0.1:{port}"  # same as a member: another proxy may be in front
        self.command = [harness.SERVER, "grpc-proxy", "start", f"--listen-addr=127.0.0.1:{port}",
                        f"--endpoints={member.client_url}", f"--advertise-client-url=127.0.0.1:{port}", *flags]

    def __enter__(self):
        self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, env=harness.clean_environment())
        self.log = harness.Output(self.process.stdout)
        if not self.log.wait_for("started gRPC proxy", START_SECONDS_MAX):
            self.__exit__()
            raise AssertionError(f"the proxy is not ready:\n{self.log.text()}")
        return self

    def __exit__(self, *_):
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait()
        self.log.thread.join()

    def ctl(self, *arguments, **options):
        return harness.ctl(*arguments, endpoint=self.url, **options)

    def get(self, path):
        status, _, body = harness.http_request(self.url, path)
        return status, body.decode()

    def figure(self, name):
        return float(re.search(rf"^{name} (\S+)$", self.get("/proxy/metrics")[1], re.MULTILINE)[1])
