"""Runs etcdutl."""

import subprocess

import harness

UTL = harness.CTL.removesuffix("etcdctl") + "etcdutl"


def utl(*arguments, cwd=None, limits=None, environment=None):
    return subprocess.run([UTL, *map(str, arguments)], capture_output=True, text=True, cwd=cwd, timeout=60, preexec_fn=limits,
                          env=harness.clean_environment(environment))
