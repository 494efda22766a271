"""Runs etcdutl."""

import json
import subprocess

import harness

UTL = harness.CTL.removesuffix("etcdctl") + "etcdutl"


def utl(*arguments, cwd=None, limits=None, environment=None):
    return subprocess.run([UTL, *map(str, arguments)], capture_output=True, text=True, cwd=cwd, preexec_fn=limits,
                          timeout=harness.COMMAND_SECONDS_MAX, env=harness.clean_environment(environment))


def config_file_flag(member, folder):
    """A flag that names a new file in `folder` with the settings of `member`; JSON is YAML."""
    path = folder / f"{member.name}.yml"
    settings = dict(flag[2:].split("=", 1) for flag in member.command()[1:])
    path.write_text(json.dumps({name: int(value) if value.isdigit() else value for name, value in settings.items()}))
    return f"--config-file={path}"
