"""Twin runs: the end-to-end tests against Go etcd. See "Twin tests" in test/e2e/README.md.

A test is a twin unless it uses something that Go etcd lacks, or names a row of man/differences.md. What it uses is observed
while it runs, through Python's audit events, so helpers and tests need no registration. Whether Go etcd lacks a command or a
flag is asked of the programs themselves.
"""

import functools
import os
import re
import subprocess
import sys
import threading
import unittest
from pathlib import Path

TOP = Path(__file__).resolve().parents[3]
OURS = os.environ.get("ETCD_TWIN_OF")  # the folder of our programs; set only in a twin run
REFERENCE = Path(os.environ.get("ETCD_REFERENCE", "/nonexistent"))
LAST_WITH_V2 = "etcd-3.5.37"

OWN_PATHS = re.compile(r"/(kv|ui|health/can-stop|health/report|v3alpha|v3/browse|v3/quota)([/?]|$)|/(browsepb|quotapb)\.")
OWN_FILES = re.compile(r"/member/store(/|$)")
OWN_VARIABLES = ("LD_PRELOAD", "ETCD_DNS_SERVERS", "ETCDCTL_API")
OWN_TEST_PROGRAMS = ("alter_store_client", "embed_client", "object_store_client")
FILE_EVENTS = ("open", "os.listdir", "os.scandir", "os.remove", "os.rename", "os.truncate", "shutil.rmtree", "shutil.copytree",
               "pathlib.Path.glob", "pathlib.Path.rglob")
UNKNOWN = re.compile(r"unknown (command|flag|shorthand flag)|flag provided but not defined")
MARK = re.compile(r"\b(?:differs\(|only_ours[(=])\s*(?:\"((?:[^\"\\]|\\.)*)\")?")

probing = threading.local()


# --- the rule ---

def rows_of(page):
    """The first cells of the tables of differences and additions, without links and code marks."""
    tables = "".join(re.findall(r"^\| Area \|.*\n((?:\|.*\n)+)", page, re.MULTILINE))
    cells = re.findall(r"^\| (.+?) \|", tables, re.MULTILINE)
    return {re.sub(r"\[(.*?)\]\(.*?\)", r"\1", cell).replace("`", "") for cell in cells}


def violations(source, rows):
    """(line, text) for each place where a test tells the servers apart without naming one of `rows`, or the start of one."""
    def line_of(match):
        return source.count("\n", 0, match.start()) + 1

    for match in re.finditer(r"\bis_ours\b", source):
        yield line_of(match), 'use harness.differs("ROW") or @harness.only_ours("ROW") instead of is_ours'
    for match in MARK.finditer(source):
        if not match[1]:
            yield line_of(match), "name the row with a string literal"
        elif match[1] not in rows and sum(row.startswith(match[1]) for row in rows) != 1:
            yield line_of(match), f'"{match[1]}" does not name exactly one row of man/differences.md'


# --- what a test uses ---

@functools.cache
def output_of(*command):
    probing.active = True
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              errors="replace", env={}, timeout=60, check=False)
    finally:
        probing.active = False
    return done.stdout


def is_own_server_flag(program, flag):
    probe = ("--version", f"--{flag}=")
    return bool(UNKNOWN.search(output_of(program, *probe))) and not UNKNOWN.search(output_of(f"{OURS}/etcd", *probe))


def own_server_setting(program, arguments, environment):
    if "--initial-cluster-state=auto" in arguments or environment.get("ETCD_INITIAL_CLUSTER_STATE") == "auto":
        return "--initial-cluster-state=auto"
    flags = [match[1] for argument in arguments if (match := re.match(r"--?([a-z][\w-]*)", argument))]
    flags += [name.removeprefix("ETCD_").lower().replace("_", "-") for name in environment if name.startswith("ETCD_")]
    return next((f"--{flag}" for flag in flags if is_own_server_flag(program, flag)), None)


def own_command(program, prefix, arguments):
    """The command line, if our program knows all of its commands and flags and the Go program does not."""
    def understanding(path):
        text = output_of(path, *prefix, "--help=true", *arguments)
        return 0 if UNKNOWN.search(text) else 1 if "Available Commands:" in text else 2

    name = Path(program).name
    theirs = understanding(program)
    if theirs == 2 or understanding(f"{OURS}/{name}") <= theirs:
        return None
    return " ".join([name, *prefix, *(word.partition("=")[0] for word in arguments if word != "_")])


def shape_of(arguments):
    """Without keys and values, so that few command lines have to be probed."""
    arguments = arguments[:arguments.index("--")] if "--" in arguments else arguments
    arguments = [word for word in arguments if not word.startswith("--endpoints=")]
    return tuple(word if re.fullmatch(r"-.*|[a-z][a-z-]+", word) or before.startswith("-") else "_"
                 for before, word in zip(["", *arguments], arguments))


def own_use_in(command, environment):
    """What `command` needs that Go etcd lacks, or None. The program may follow a wrapper, such as env."""
    for at, word in enumerate(command):
        path, arguments = Path(word), command[at + 1:]
        if path.name in OWN_TEST_PROGRAMS:
            return path.name
        if path.parent != REFERENCE:
            continue
        if not path.exists():
            return f"the program {path.name}"
        if variables := [name for name in OWN_VARIABLES if name in environment]:
            return variables[0]
        if path.name in ("etcdctl", "etcdutl"):
            return own_command(word, (), shape_of(arguments))
        if arguments[:1] in (["gateway"], ["grpc-proxy"]):
            return own_command(word, arguments[:1], shape_of(arguments[1:]))
        if arguments and arguments[0].isalpha() and re.search(rf"\betcd {arguments[0]}\b", output_of(f"{OURS}/etcd", "--help")):
            return f"etcd {arguments[0]}"
        return own_server_setting(word, arguments, environment)
    return None


def skip_if_own(use):
    if use:
        raise unittest.SkipTest(f"Go etcd lacks {use}")


def on_request(path):
    """For clients that write to a socket themselves."""
    if OURS and (own := OWN_PATHS.match(path)):
        skip_if_own(own[0])


def on_event(event, arguments):
    if event == "subprocess.Popen" and not getattr(probing, "active", False):
        _, command, _, environment = arguments
        skip_if_own(own_use_in([os.fsdecode(word) for word in command], environment or {}))
    elif event == "http.client.send" and isinstance(arguments[1], bytes):
        if request := re.match(rb"[A-Z]+ (/\S*) HTTP/1", arguments[1]):
            on_request(request[1].decode(errors="replace"))
    elif event in FILE_EVENTS and OWN_FILES.search(str(arguments[0])):
        skip_if_own("member/store")


if OURS:
    sys.addaudithook(on_event)
