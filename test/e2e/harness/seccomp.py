"""Makes system calls fail, as an old kernel, a sandbox or a container's seccomp profile does. It works for any program."""

import ctypes
import os
import platform
import re
import struct
import subprocess

# The numbers on x86-64 and on ARM64.
NUMBERS = {
    "clone3": (435, 435), "close_range": (436, 436), "copy_file_range": (326, 285), "faccessat2": (439, 439),
    "fadvise64": (221, 223), "fallocate": (285, 47), "fcntl": (72, 25), "flock": (73, 32), "fstatfs": (138, 44),
    "getrandom": (318, 278), "madvise": (28, 233), "membarrier": (324, 283), "mincore": (27, 232), "mlockall": (151, 230),
    "openat2": (437, 437), "prctl": (157, 167), "preadv2": (327, 286), "pwritev2": (328, 287), "renameat2": (316, 276),
    "rseq": (334, 293), "sched_getaffinity": (204, 123), "sched_getattr": (315, 275), "sched_setattr": (314, 274),
    "setpriority": (141, 140), "splice": (275, 76), "statfs": (137, 43), "statx": (332, 291), "sync_file_range": (277, 84),
    "timerfd_create": (283, 85), "fchown": (93, 55), "ioprio_set": (251, 30), "mbind": (237, 235),
    "sched_setaffinity": (203, 122), "sched_setparam": (142, 118), "sched_setscheduler": (144, 119),
    "set_mempolicy": (238, 237), "setrlimit": (160, 164), "wait4": (61, 260),
}
COLUMN = ["x86_64", "aarch64"].index(platform.machine())
LOAD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
ALLOW, FAIL, KILL_PROCESS = 0x7FFF0000, 0x00050000, 0x80000000
NUMBER_OFFSET, ARGUMENTS_OFFSET = 0, 16  # in struct seccomp_data
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, SECCOMP_MODE_FILTER = 22, 38, 2
LIBC = ctypes.CDLL(None, use_errno=True)


def instruction(code, value, skip_if_false=0):
    return struct.pack("HBBI", code, 0, skip_if_false, value)


def refusing(error, *calls):
    """A function for preexec_fn, after which each call fails with `error`. A call is a name, or (name, position of an argument,
    its value) to refuse only that use."""
    return filtering(FAIL | error, calls)


def killing(*calls):
    """The same, but each call kills the process, as under systemd's SystemCallFilter=."""
    return filtering(KILL_PROCESS, calls)


def allowing_only(*names):
    """The same, but every other call kills the process."""
    preprocess = [os.environ.get("CC", "cc"), "-E", "-dM", "-xc", "-"]
    macros = subprocess.check_output(preprocess, input="#include <sys/syscall.h>", text=True)
    numbers = dict(re.findall(r"#define __NR_(\w+) (\d+)", macros))
    rules = (instruction(JUMP_IF_EQUAL, int(numbers[name]), 1) + instruction(RETURN, ALLOW) for name in names)
    return installing(instruction(LOAD, NUMBER_OFFSET) + b"".join(rules) + instruction(RETURN, KILL_PROCESS))


def filtering(action, calls):
    program = b""
    for call in calls:
        name, *argument = (call,) if isinstance(call, str) else call
        rule = instruction(RETURN, action)
        if argument:
            position, value = argument
            rule = instruction(LOAD, ARGUMENTS_OFFSET + 8 * position) + instruction(JUMP_IF_EQUAL, value, 1) + rule
        program += instruction(LOAD, NUMBER_OFFSET) + instruction(JUMP_IF_EQUAL, NUMBERS[name][COLUMN], len(rule) // 8) + rule
    return installing(program + instruction(RETURN, ALLOW))


def installing(program):
    code = ctypes.create_string_buffer(program, len(program))

    def install():
        header = struct.pack("HP", len(program) // 8, ctypes.addressof(code))
        one, zero = ctypes.c_ulong(1), ctypes.c_ulong(0)
        if LIBC.prctl(PR_SET_NO_NEW_PRIVS, one, zero, zero, zero) or LIBC.prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, header):
            raise OSError(ctypes.get_errno(), "cannot install a seccomp filter")
    return install
