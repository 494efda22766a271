#!/usr/bin/env python3
"""Members and tools on hosts that lack optional system calls or kinds of locks: old kernels, sandboxes, network shares."""

import errno
import fcntl
import platform
import resource
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness import etcdutl, preload, seccomp

OFD_LOCKS = [("fcntl", 1, command) for command in (fcntl.F_OFD_GETLK, fcntl.F_OFD_SETLK, fcntl.F_OFD_SETLKW)]
# fcntl and prctl are not optional, and only one kind of lock may be missing at a time.
OPTIONAL_CALLS = sorted(set(seccomp.NUMBERS) - {"fcntl", "prctl", "flock"})
# From systemd's groups @resources, @memlock and @chown, and others that only tuning and profiling need.
TUNING_CALLS = ("ioprio_set", "mbind", "sched_setaffinity", "sched_setattr", "sched_setparam", "sched_setscheduler",
                "set_mempolicy", "setpriority", "setrlimit", "mlockall", "fchown", "sched_getattr", "mincore")
# What release 8 calls, without its scheduling calls, which Go etcd does not make.
RECORDED_CALLS = """
    accept4 access arch_prctl bind brk clock_gettime clone3 close connect epoll_create1 epoll_ctl epoll_pwait epoll_wait
    eventfd2 execve exit fallocate fcntl fdatasync flock fstatfs fsync ftruncate futex getcwd getdents64 geteuid getpid
    getrandom getsockname gettid ioctl listen lseek madvise mkdirat mmap mprotect munmap newfstatat openat pipe2 prctl
    pread64 preadv2 prlimit64 pwrite64 read recvfrom renameat rseq rt_sigaction rt_sigprocmask rt_sigreturn
    sched_getaffinity sendmsg sendto set_robust_list set_tid_address setsockopt shutdown socket sysinfo tgkill
    timerfd_create timerfd_settime uname unlinkat write""".split()
# What other versions of the C library and the allocator call, and Python before exec.
LIBRARY_CALLS = """
    clock_nanosleep clone close_range exit_group fstat getegid getgid getuid lstat mremap open poll readlink readlinkat
    restart_syscall sched_yield sigaltstack stat statx""".split()
LARGE = "0123456789" * 30_000  # goes to a value file


class Host(unittest.TestCase):
    """Runs every program with `limits` and `environment`."""
    limits = environment = None

    def member(self, *flags, **options):
        member = harness.Member(*flags, limits=self.limits, environment=self.environment, **options)
        self.addCleanup(member.remove)
        return member

    def ctl(self, member, *arguments, stdin=""):
        done = subprocess.run([harness.CTL, f"--endpoints={member.client_url}", "--command-timeout=60s", *arguments],
                              input=stdin, capture_output=True, text=True, timeout=harness.COMMAND_SECONDS_MAX,
                              preexec_fn=self.limits, env=harness.clean_environment(self.environment))
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def utl(self, *arguments):
        return etcdutl.utl(*arguments, limits=self.limits, environment=self.environment)

    def check_data(self, member):
        self.assertEqual(self.ctl(member, "get", "--prefix", ""), f"large\n{LARGE}\nsmall\nvalue\n")

    def check_locked(self, member):
        done = self.utl("migrate", f"--data-dir={member.data_dir}", "--target-version=3.7", "--timeout=100ms")
        self.assertEqual((done.returncode, done.stderr.split(": another process")[0]), (1, "Error: timeout"))

    def check_restore(self, *source):
        restored = self.member()
        done = self.utl("snapshot", "restore", *source, f"--data-dir={restored.data_dir}")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.check_data(restored.start())

    def check_everything(self):
        """The data survives a kill, a snapshot and a backup, and a directory in use is locked."""
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-"))
        member = self.member(f"--backup-url=file://{folder}/backup").start()
        # After the first full copy, so that a restore replays the writes.
        harness.wait_until("a full copy", lambda: any(Path(folder).rglob("*.base")))
        self.ctl(member, "put", "small", "value")
        self.ctl(member, "put", "large", stdin=LARGE)
        self.check_locked(member)
        self.check_data(member.restart())
        self.ctl(member, "defrag")
        self.ctl(member, "snapshot", "save", f"{folder}/saved.db")
        self.check_restore(f"{folder}/saved.db")
        restore = ["snapshot", "restore", f"--from=file://{folder}/backup", "--revision=3", f"--output={folder}/backup.db"]
        harness.wait_until("the backup has both writes", lambda: self.utl(*restore).returncode == 0)
        self.check_restore(f"{folder}/backup.db")


class Locks(Host):
    def test_without_ofd_locks(self):
        self.limits = seccomp.refusing(errno.EINVAL, *OFD_LOCKS)
        self.check_everything()

    def test_without_flock(self):
        self.limits = seccomp.refusing(errno.ENOSYS, "flock")
        self.check_everything()

    def test_where_both_kinds_conflict_as_on_smb(self):
        library = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")), "smb_locks.so")
        self.environment = preload.build(library, Path(__file__).with_name("smb_locks.c").read_text())
        self.check_everything()

    @harness.only_ours("Hosts that lack")
    def test_without_any_lock_no_member_starts(self):
        self.limits = seccomp.refusing(errno.ENOLCK, "flock", *OFD_LOCKS)
        member = self.member().launch()
        self.assertEqual(member.wait(), 1)
        self.assertIn("no locks available", member.log.text())

    @harness.only_ours("Store")
    def test_a_member_excludes_both_locks_of_go_etcd(self):
        member = self.member().start()
        (segment,) = (member.data_dir / "member/wal").glob("*.wal")
        for lock in (fcntl.lockf, fcntl.flock):
            with open(segment, "r+b") as file, self.assertRaises(BlockingIOError):
                lock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)

    def test_either_lock_of_go_etcd_excludes_a_tool(self):
        member = self.member().start()
        member.stop()
        for lock in (fcntl.lockf, fcntl.flock):
            with open(member.data_dir / "member/store/LOCK", "r+b") as file:
                lock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                self.check_locked(member)


@unittest.skipIf(harness.SANITIZED, "the sanitizers need some of these calls")
class Calls(Host):
    def test_an_old_kernel(self):
        self.limits = seccomp.refusing(errno.ENOSYS, *OPTIONAL_CALLS)
        self.check_everything()

    def test_a_seccomp_profile_that_forbids_what_it_does_not_know(self):
        self.limits = seccomp.refusing(errno.EPERM, "flock", *OPTIONAL_CALLS)
        self.check_everything()

    def test_a_filter_that_kills_for_tuning(self):
        self.limits = seccomp.killing(*TUNING_CALLS)
        self.check_everything()

    @harness.only_ours("Hosts that lack")
    def test_a_profile_under_a_filter_that_kills(self):
        self.limits = seccomp.killing("mincore")
        member = self.member("--enable-pprof").start()
        member.get("/debug/pprof/profile?seconds=1")
        self.ctl(member, "put", "key", "value")

    @harness.only_ours("Hosts that lack")
    @unittest.skipUnless(platform.machine() == "x86_64", "the list was recorded there")
    def test_an_allow_list_that_was_recorded_from_the_previous_release(self):
        member = harness.Member(limits=seccomp.allowing_only(*RECORDED_CALLS, *LIBRARY_CALLS))
        self.addCleanup(member.remove)
        self.ctl(member.start(), "put", "small", "value")
        self.ctl(member, "put", "large", stdin=LARGE)
        self.ctl(member, "defrag")
        self.ctl(member, "snapshot", "save", f"{member.root}/saved.db")
        self.assertEqual(member.get("/metrics")[0], 200)
        self.check_data(member.restart())

    @harness.only_ours("Hosts that lack")
    def test_the_cause_is_named_if_no_thread_can_start(self):
        self.limits = seccomp.refusing(errno.EPERM, "clone3", "prctl")
        member = self.member().launch()
        self.assertEqual(member.wait(), 1)
        self.assertRegex(member.log.text(), "seccomp.*clone3")


def may_lock_memory():
    cap_ipc_lock = 1 << 14
    capabilities = int(Path("/proc/self/status").read_text().split("CapEff:")[1].split()[0], 16)
    return capabilities & cap_ipc_lock or resource.getrlimit(resource.RLIMIT_MEMLOCK)[0] == resource.RLIM_INFINITY


def memory_kb(member, name):
    return int(Path(f"/proc/{member.process.pid}/status").read_text().split(f"{name}:")[1].split()[0])


@unittest.skipUnless(may_lock_memory() and not harness.SANITIZED, "needs CAP_IPC_LOCK, and a build without sanitizers")
class LockedMemory(Host):
    @harness.only_ours("--memory-mlock")
    def test_only_memory_in_use_is_locked(self):
        plain, locked = self.member().start(), self.member("--memory-mlock").start()
        self.assertGreaterEqual(memory_kb(locked, "VmLck"), memory_kb(locked, "VmRSS"))
        self.assertLess(memory_kb(locked, "VmRSS"), memory_kb(plain, "VmRSS") + 32 * 1024)

    def test_a_kernel_without_mcl_onfault_locks_everything(self):
        current_future_onfault = 7
        self.limits = seccomp.refusing(errno.EINVAL, ("mlockall", 0, current_future_onfault))
        member = self.member("--memory-mlock").start()
        self.assertGreater(memory_kb(member, "VmLck"), 0)
        self.ctl(member, "put", "key", "value")
        self.assertEqual(self.ctl(member, "get", "key"), "key\nvalue\n")


if __name__ == "__main__":
    harness.main(at_a_time=2)
