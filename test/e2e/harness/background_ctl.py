"""etcdctl commands that keep running while a test goes on."""

import signal
import subprocess

import harness

WAIT_S = 15


class Running:
    """A client that goes on until it is stopped; its lines are gathered."""

    def __init__(self, member, *arguments, environment=None):
        self.process = subprocess.Popen([harness.CTL, f"--endpoints={member.client_url}", *arguments], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                        env=harness.clean_environment(environment))
        self.output = harness.Output(self.process.stdout)

    def type(self, line):
        self.process.stdin.write(line.encode() + b"\n")
        self.process.stdin.flush()

    def expect(self, text):
        found = self.output.wait_for(text, WAIT_S)
        if found is None:
            raise AssertionError(f"no {text!r} in:\n{self.output.text()}")
        return found

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGINT)
        self.process.stdin.close()
        self.process.wait(WAIT_S)
        self.output.thread.join(WAIT_S)


class BackgroundCtl:
    """An etcdctl that runs until it is stopped."""

    def __init__(self, member, *arguments, new_session=False):
        self.process = subprocess.Popen([harness.CTL, f"--endpoints={member.client_url}", *arguments], stdin=subprocess.DEVNULL,
                                        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=harness.clean_environment(),
                                        start_new_session=new_session)
        self.output = harness.Output(self.process.stdout)

    def line(self, expected, start=0):
        found = self.output.wait_for(expected, 20, start)
        assert found is not None, f"no {expected!r} in:\n{self.output.text()}"
        return found

    def stop(self, number=signal.SIGINT):
        self.process.send_signal(number)
        return self.wait()

    def wait(self):
        code = self.process.wait(20)
        self.output.thread.join(20)
        return code
