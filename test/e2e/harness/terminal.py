"""Runs a command on a pseudo-terminal."""

import os
import select
import subprocess
import termios
import time

import harness


class Terminal:
    """`with Terminal(harness.SERVER, "ctl", ...) as terminal:` starts the command, and kills it at the end.
    `options` go to Popen: `stdout=subprocess.DEVNULL` takes that stream off the terminal."""

    def __init__(self, *command, columns=110, environment=None, **options):
        self.screen, device = os.openpty()
        termios.tcsetwinsize(device, (24, columns))
        self.shown = bytearray()
        self.process = subprocess.Popen(command, env=harness.clean_environment(environment), start_new_session=True,
                                        **{"stdin": device, "stdout": device, "stderr": device, **options})
        os.close(device)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        os.close(self.screen)

    def text(self):
        """What has been read so far."""
        return self.shown.decode(errors="replace").replace("\r\n", "\n")

    def type(self, text):
        os.write(self.screen, text.encode())

    def read_until(self, wanted=None):
        """Reads until `wanted` has appeared or, without it, until the command closes the terminal. Returns text()."""
        deadline = time.monotonic() + harness.COMMAND_SECONDS_MAX
        while wanted is None or wanted not in self.text():
            left = deadline - time.monotonic()
            if left <= 0 or not select.select([self.screen], [], [], left)[0]:
                raise AssertionError(f"timed out waiting for {wanted or 'the end'!r}:\n{self.text()}")
            try:
                more = os.read(self.screen, 65536)
            except OSError:  # Linux reports the end as EIO.
                more = b""
            if not more:
                assert wanted is None, f"ended without {wanted!r}:\n{self.text()}"
                break
            self.shown += more
        return self.text()


def run_on_terminal(*command, **options):
    """Returns the finished process, whose `stdout` is all that the terminal showed. The options are those of Terminal."""
    with Terminal(*command, **options) as terminal:
        text = terminal.read_until()
        return subprocess.CompletedProcess(command, terminal.process.wait(harness.STOP_SECONDS_MAX), text)
