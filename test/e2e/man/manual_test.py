#!/usr/bin/env python3
"""Follows the procedures of man/*.md, and runs their command blocks as written. interop_go.py runs the Go programs."""

import json
import re
import shlex
import shutil
import subprocess
import time
from pathlib import Path

import harness
from harness import wait_until
from harness.health_reports import findings
from harness.raw_grpc import Connection, field
from harness.store_damage import overwrite
from manual_case import BLOCKS, OUTPUTS, PROGRAMS, ManualCase, block

TESTS = Path(__file__).read_text() + Path(__file__).with_name("manual_case.py").read_text()


class Manual(ManualCase):
    def test_every_block_is_run_or_has_a_reason(self):
        used = set(re.findall(r'(?:block|run_shown|run_logged)\("([a-z-]+)"', TESTS))
        for page, marker, text in BLOCKS:
            with self.subTest(page=page, text=text):
                self.assertRegex(marker, r"^<!-- (test|not run): .+ -->$")
        self.assertEqual({marker.split()[2] for _, marker, _ in BLOCKS if marker.startswith("<!-- test:")}, used)

    def test_every_output_is_compared(self):
        compared = re.findall(r'(?:check_output|run_shown|run_logged)\("([a-z-]+)"', TESTS)
        self.assertEqual(set(OUTPUTS), set(compared))

    def test_replace_a_member_then_restore_and_salvage(self):
        self.start_cluster()
        self.put("first")
        self.check_status(block("status"))

        self.hosts[3].kill()
        self.put("second")
        remove, add = block("replace")
        self.once_accepted(remove)
        printed = re.search(r'ETCD_INITIAL_CLUSTER="(.*)"', self.once_accepted(add))[1]
        written = re.search(r"--initial-cluster (\S+)", self.localize(*block("join"), 4))[1]
        self.assertEqual(set(printed.split(",")), set(written.split(",")))
        self.start([4], *block("join"))
        self.assertEqual(self.get("first", 4), "value")
        self.check_status(block("status"))

        self.assertIn("3.7.0", self.run_shown("save")[1])
        self.restore_cluster()
        self.assertEqual([self.get("first", number) for number in (1, 2, 3)], ["value"] * 3)
        self.put("third")

        self.hosts[1].kill()
        self.assertIn("nothing is lost", self.run_shown("salvage")[0])

    def start_with_different_data(self, *settings):
        """A cluster in which m3 has another value for the key `first`."""
        self.start_cluster(settings=settings)
        self.put("first")
        self.assertEqual(self.get("first", 3), "value")
        self.hosts[3].stop()
        subprocess.run([harness.PROGRAMS / "alter_store_client", self.hosts[3].folder / "data/member/store", "first", "other"],
                       check=True, capture_output=True)
        self.start_cluster([3], settings)

    def wait_for_advice(self, *texts):
        wait_until(f"doctor to say {texts}", lambda: all(map(self.attempt("etcdctl doctor").stdout.__contains__, texts)))

    def check_recovered(self, numbers):
        def is_sound():
            report = json.loads(self.attempt("etcdctl doctor -w json").stdout or "{}")
            return report.get("members_compared") == 3 and not findings(report)
        wait_until("three equal members and no finding", is_sound)
        self.put("later")
        self.assertEqual([self.get(key, number) for number in numbers for key in ("first", "later")], ["value"] * 6)

    def test_different_data_and_a_corrupt_alarm_with_self_repair(self):
        self.start_with_different_data("ETCD_CORRUPT_CHECK_TIME=1s")
        self.wait_for_advice("alarm CORRUPT", "m3: holds different data", "it repairs itself", "#a-member-has-different-data")

        def disarm_until_repaired():
            self.attempt(*block("disarm"))
            return self.hosts[3].log.wait_for("repaired the store", 1)
        wait_until("the repair", disarm_until_repaired)
        wait_until("no alarm", lambda: self.attempt(*block("disarm")).returncode == 0)
        self.check_recovered((1, 2, 3))

    def test_different_data_and_a_corrupt_alarm_without_self_repair(self):
        settings = ("ETCD_CORRUPT_CHECK_TIME=1s", "ETCD_SELF_REPAIR=false")
        self.start_with_different_data(*settings)
        self.wait_for_advice("alarm CORRUPT", "m3: holds different data", "replace the member", "#a-member-has-different-data")
        remove, add = block("replace")
        self.once_accepted(remove)
        self.run_shown("disarm")
        self.once_accepted(add)
        self.start([4], *block("join"), settings)
        self.check_recovered((1, 2, 4))

    def test_cure_a_damaged_value(self):
        self.start_alone()
        self.put("/config/a", "old" * 2000)
        self.put("/config/b")
        self.hosts[1].stop()
        self.start_alone(["ETCD_DB_FILE_INTERVAL=0"])  # That file would have the value.
        overwrite(self.hosts[1].folder / "data/member/store", b"old" * 600, "*.values")
        self.assertIn("this member cannot read key", self.attempt("etcdctl --command-timeout 1s get /config/a").stderr)
        self.wait_for_advice("#a-value-is-damaged")
        self.run_all(block("cure"))
        wait_until("no finding", lambda: "#a-value-is-damaged" not in self.attempt("etcdctl doctor").stdout)
        self.assertEqual(self.get("/config/a"), "its value")

    def test_free_space_ends_the_alarm(self):
        self.start_cluster(settings=["ETCD_QUOTA_BACKEND_BYTES=2000000"])
        self.put("first")
        wait_until("a full store", lambda: "space exceeded" in self.attempt("etcdctl put big", stdin="x" * 300_000).stderr)
        self.wait_for_advice("alarm NOSPACE", "the alarm ends when 300.", "`etcdctl compact now`", "#free-space")
        self.run_shown("compact")
        self.check_recovered((1, 2, 3))
        self.assertEqual(len(self.get("big", 2)), 300_000)
        self.check_output("doctor", self.attempt(*block("doctor")).stdout)
        self.check_output("monitoring-doctor", self.attempt(*block("monitoring-doctor")).stdout)
        self.run_shown("defragment-and-disarm")

    def test_a_lost_root_password_is_replaced(self):
        self.start_cluster()
        self.put("first")
        self.shell("etcdctl --user root:lost auth enable --create-root")
        self.values["rescue=" + self.hosts[1].local] = "rescue=" + ":".join(
            (self.hosts[1].local, str(harness.free_port()), str(harness.free_port())))
        self.run_all(block("rescue-files"))
        self.hosts[1].stop()
        self.start([1], re.sub(r"--listen-client-urls \S+", "", *block("start")), block("rescue-settings"))
        self.shell(*block("rescue-password"), stdin="found\nfound\n")
        self.hosts[1].stop()
        self.start_cluster([1])
        for number in (1, 2, 3):
            self.assertEqual(self.shell("etcdctl --user root:found get first", number), "first\nvalue\n")
        self.assertIn("authentication failed", self.attempt("etcdctl --user root:lost get first").stderr)

    def test_grow_with_a_learner(self):
        self.start_alone()
        self.put("first")
        printed = re.search(r'ETCD_INITIAL_CLUSTER="(.*)"', self.once_accepted(*block("add-learner")))[1]
        self.start([4], re.sub(r"--initial-cluster \S+", f"--initial-cluster {printed}", *block("join")))
        self.once_accepted(*block("promote"))
        self.assertNotIn("true", self.shell("etcdctl member list"))
        self.once_accepted("etcdctl --endpoints http://10.0.0.4:2379 get first")  # refused until m4 has applied its promotion
        self.assertEqual(self.get("first", 4), "value")

    def test_migration(self):
        """interop_switch.py and interop_downgrade.py run Go etcd on these files. Here this program imports them again."""
        self.start_alone()
        self.put("first")
        self.run_all(block("prepare"))
        self.put("rehearsed")
        self.assertIn("The switch is safe", self.run_shown("rehearse")[-1])
        member = self.hosts[1].folder / "data/member"
        self.run_all(block("copy-database"))
        self.hosts[1].stop()
        (member / "snap/db").unlink()
        self.run_all(block("migrate"))
        shutil.rmtree(member / "store")
        self.start_alone()
        self.check_status(block("migration-status"), members=1)
        self.assertEqual(self.get("first"), "value")

        self.put("second")
        self.run_all(block("downgrade"))
        wait_until("storage version 3.6",
                   lambda: '"StorageVersion" : "3.6.0"' in self.shell("etcdctl endpoint status -w fields"))
        self.hosts[1].stop()
        self.assertIn(b"second", (member / "snap/db").read_bytes())
        (member / "snap/db").unlink()
        self.shell(block("migrate")[0].replace("3.7", "3.6"))
        self.assertIn(b"second", (member / "snap/db").read_bytes())

    def test_one_rolling_restart_turns_on_backup_auto_and_audit_log(self):
        self.start_cluster()
        self.put("first")
        service = self.scratch / "default"
        self.values |= {"/etc/default/etcd": service, "root@10.0.0.": "host"}
        flags = re.findall(r"--(\S+) (\S+)", *block("start"))
        settings = [*block("added-settings"), *(f"ETCD_{name.upper().replace('-', '_')}={value}" for name, value in flags)]
        service.write_text(self.localize("\n".join([*settings, "ETCD_AUTO_COMPACTION_RETENTION=2d"])))
        self.assertIn("48h", self.attempt(*block("check-settings")).stderr)
        service.write_text(self.localize("\n".join(settings)))
        self.run_all(block("check-settings"))
        for number in (1, 2, 3):
            step = block("added-restart")[0].replace("1 2 3", str(number))
            self.assertIn("systemctl restart", self.shell('ssh() { echo "$@"; }; ' + step))
            self.hosts[number].stop()
            self.start_cluster([number], block("added-settings"))

        self.put("second")
        self.wait_for_backup()
        wait_until("the audit line", lambda: "second" in (self.hosts[1].folder / "audit.log").read_text())
        self.hosts[3].kill()
        shutil.rmtree(self.hosts[3].folder / "data")
        self.start_cluster([3], block("added-settings"))
        self.wait_for_advice("3 of 3 voters available")
        self.assertEqual(self.get("first", 3), "value")

    def test_restore_to_a_point_in_time(self):
        def backed_up():
            return self.attempt("etcdctl restore --from file:///backups/etcd --prefix /app/ --dry-run "
                                f"--revision {revision}").returncode == 0

        self.start_alone(block("backup-settings"))
        for value in ("first", "good"):
            revision = json.loads(self.once_accepted(f"etcdctl put /app/a {value} -w json"))["header"]["revision"]
            wait_until("the backup has the put", backed_up)
        self.set_example_time()
        revision = json.loads(self.shell("etcdctl put /app/a bad -w json"))["header"]["revision"]
        wait_until("the backup has the put", backed_up)
        self.run_shown("backup-check")
        (drill,) = block("backup-drill")
        printed = self.shell(f"PATH={harness.BIN.absolute()}:$PATH; {drill} 2>&1")
        self.check_output("backup-drill", printed)
        self.assertTrue(printed.endswith("/app/a\nbad\n"), printed)

        self.run_logged("restore-moment")
        preview, restore = block("restore-keys")
        previewed = self.shell(preview)
        self.assertIn("/app/a", previewed)
        self.assertEqual(self.get("/app/a"), "bad")
        self.check_output("restore-keys", previewed, self.shell(restore))
        self.assertEqual(self.get("/app/a"), "good")
        self.put("/app/a", "later")
        self.restore_cluster()
        self.assertEqual(self.get("/app/a", 3), "good")

    def test_restore_a_cluster_with_one_command(self):
        def has_value(number):
            done = self.attempt("etcdctl --endpoints http://10.0.0.1:2379 get key --print-value-only", number)
            return done.stdout == "good\n"

        (start,) = block("start")
        start += " --initial-cluster-state auto --max-learners 2"
        self.start((1, 2, 3), start, block("backup-settings"))
        self.put("key", "good")
        self.wait_for_backup()
        self.set_example_time()
        self.put("key", "bad")
        self.wait_for_backup()
        service = self.scratch / "default"
        settings = [*block("backup-settings"), f'DAEMON_ARGS="{start.removeprefix("etcd")}"']
        service.write_text(self.localize("\n".join(settings)))
        self.values["etcdutl restore"] = f"etcdutl restore --env-file {service}"

        for number in (1, 2, 3):
            self.hosts[number].stop()
        self.run_shown("restore-cluster")
        for number in (2, 3):
            self.run_all(block("move-away"), number)
        for number in (1, 2, 3):
            self.launch(number, start, block("backup-settings"))
        wait_until("all members have the old value", lambda: all(map(has_value, (1, 2, 3))), 90)

    def write_revisions_until(self, revision):
        with Connection(f"http://{self.hosts[1].local}") as connection:
            while (left := revision - json.loads(self.shell("etcdctl get any -w json"))["header"]["revision"]) > 0:
                for _ in range(left):
                    connection.call("/etcdserverpb.KV/Put", field(1, b"/jobs/17"))

    def test_undo_a_mistake(self):
        self.start_alone()
        self.run_all(f"etcdctl put /app/{name} old" for name in ("a", "b", "status"))
        self.write_revisions_until(34)
        self.shell("etcdctl del /app/ --prefix")
        self.put("/app/status", "new")
        self.run_shown("undo")
        self.assertEqual([self.get(f"/app/{name}") for name in ("a", "b", "status")], ["old", "old", "new"])

    def test_who_changed_a_key_and_when(self):
        self.start_alone()
        for name in ("root", "alice", "deploy"):
            self.run_all([f"etcdctl user add {name}:secret", f"etcdctl user grant-role {name} root"])
        self.run_all(["etcdctl auth enable", "etcdctl --user alice:secret put /app/limit 100"])
        two_o_clock = int(time.time()) + 1
        wait_until("the next second", lambda: time.time() > two_o_clock + 0.002)
        self.shell("etcdctl --user deploy:secret put /app/limit 10")
        behind = two_o_clock % 86400 - 14 * 3600
        zone = f"TEST{'-' if behind < 0 else '+'}{time.strftime('%H:%M:%S', time.gmtime(abs(behind)))}"
        commands = [f"TZ={zone} ETCDCTL_USER=root:secret {command}" for command in block("who-and-when")]
        self.check_output("who-and-when", *self.run_all(commands))

    def test_undo_the_deletion_of_a_kubernetes_namespace(self):
        """interop_kubernetes.py does this with an API server."""
        namespace, config_map = "/registry/namespaces/shop", "/registry/configmaps/shop/web"
        self.start_alone()
        self.run_all([f"etcdctl put {namespace} active", f"etcdctl put {config_map} data"])
        self.write_revisions_until(85)
        self.run_all([f"etcdctl put {namespace} terminating", f"etcdctl del {config_map}"])
        self.write_revisions_until(121)
        self.run_all([f"etcdctl put {namespace} empty", f"etcdctl del {namespace}"])
        self.run_shown("undo-namespace")
        self.assertEqual((self.get(namespace), self.get(config_map)), ("active", "data"))

    def test_keep_a_standby_and_fail_over(self):
        def mirror_until(key):
            program, *words = shlex.split(self.localize(*block("standby")))
            mirror = subprocess.Popen([PROGRAMS[program], *words], cwd=self.scratch, env=harness.clean_environment(),
                                      stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            self.addCleanup(mirror.wait)
            self.addCleanup(mirror.kill)
            wait_until(f"the standby has {key}", lambda: self.get(key, 4))
            return mirror

        def stop(mirror):
            mirror.terminate()
            self.assertEqual(mirror.wait(harness.STOP_SECONDS_MAX), 0)

        self.start_cluster()
        self.start([4], re.sub(r"m1=\S+", "m4=http://10.0.0.4:2380", *block("start")),
                   [line.replace("=1h", "=1s") for line in block("standby-settings")])
        self.put("deleted")
        self.put("before")
        mirror = mirror_until("before")
        self.shell("etcdctl put leased value --lease=$(etcdctl lease grant 600 | cut -d' ' -f2)")
        wait_until("the standby has the change", lambda: self.get("leased", 4))
        wait_until("the standby compacts", lambda: "compacted" in self.attempt("etcdctl get before --rev 1", 4).stderr)
        stop(mirror)

        self.shell("etcdctl del deleted")
        self.put("meanwhile")
        mirror = mirror_until("meanwhile")
        for number in (1, 2, 3):
            self.hosts[number].kill()
        stop(mirror)
        self.shell("etcdctl put after value", 4)
        records = [json.loads(line) for line in self.shell("etcdctl export", 4).splitlines()]
        self.assertEqual(records, [{"key": key, "value": "value"} for key in ("after", "before", "leased", "meanwhile")])

    def test_recover_from_one_member(self):
        self.start_alone()
        self.put("first")
        self.hosts[1].stop()
        self.run_shown("save-stopped")
        (self.scratch / "survivor.db").rename(self.scratch / "saved.db")
        self.restore_cluster()
        self.assertEqual(self.get("first", 2), "value")

    def test_secure_cluster(self):
        """The build is given, the machines are folders, and the test starts the members that the service would."""
        (self.scratch / "build").mkdir()
        (self.scratch / "build/bin").symlink_to(harness.BIN.resolve())
        (self.scratch / "build/etcd_1.deb").touch()
        for number, host in self.hosts.items():
            self.values[f"=10.0.0.{number}"] = f"={host.client}:{host.peer.split(':')[1]}:{harness.free_port()}"
            for folder in ("tmp", "settings"):
                (self.scratch / f"host{number}" / folder).mkdir(parents=True)
        self.values |= {"root@10.0.0.": "host", f"{self.scratch}/member": "/settings/member"}
        tools = 'make() { :; }; ssh() { [ "$2" != mkdir ] || mkdir -p "$1$4"; }; scp() { cp "${@/:/}"; }; '
        restart, environment, enable_auth = block("secure-start")

        def as_root(*commands):
            return self.run_all(f"{tools}{environment}; {command}" for command in commands)

        def copy(numbers="1 2 3"):
            self.shell(tools + block("secure-copy")[0].replace("1 2 3", numbers))

        def start(number):
            self.launch(number, f"etcd --config-file {self.scratch}/host{number}/settings/member/etcd.yml")

        def is_refused(client):
            return self.attempt(f". {client}/etcdctl.env; etcdctl member list --command-timeout=1s").returncode != 0

        printed = self.run_all(tools + command for command in block("secure-cluster"))
        self.check_output("secure-cluster", *printed[-1].splitlines(keepends=True)[:3])
        self.run_all(block("secure-setting"))
        copy()
        self.shell(tools + restart)
        for number in (1, 2, 3):
            start(number)
        for number in (1, 2, 3):
            self.assertTrue(self.hosts[number].log.wait_for(harness.READY, harness.START_SECONDS_MAX))
        as_root(enable_auth, *block("secure-client"), *block("secure-restart"))
        self.assertIn("Authentication Status: true", *as_root("etcdctl auth status"))
        self.assertIn("permission denied", self.attempt(f"{environment.replace('root', 'app')}; etcdctl get a").stderr)
        self.once_accepted("etcdutl backup list file:///backups/etcd")
        as_root(*block("secure-role"))
        self.shell("\n".join(block("client-curl")))
        self.assertEqual(as_root("etcdctl get /app/color"), ["/app/color\nblue\n"])
        self.start_proxy(*block("gateway-start"))
        self.once_accepted("\n".join(block("gateway-tls")))

        package = self.scratch / "host3/tmp/etcd.deb"
        package.unlink()
        self.assertEqual(as_root(*block("secure-upgrade"))[0].count("yes"), 3)
        self.assertTrue(package.exists())

        self.run_shown("secure-member")
        copy("1 2 3 4")
        start(4)
        wait_until("m4 joins", lambda: ", m4, " in self.attempt(f"{environment}; etcdctl member list").stdout)
        self.hosts[4].kill()
        self.run_all(block("secure-remove"))
        copy()
        (retire,) = block("secure-retire")
        wait_until("m4 is retired", lambda: self.attempt(f"{environment}; {retire}").returncode == 0)

        installed = self.scratch / "host3/settings/member/server.crt"
        old = installed.read_text()
        self.run_shown("secure-renew")
        copy()
        self.assertNotEqual(installed.read_text(), old)
        self.shell("cp -r etcd-cluster/clients/root stolen")
        self.run_all(block("secure-revoke"))
        copy()
        self.assertTrue(is_refused("stolen"))

        # During a rotation, a client that is one step behind still works.
        self.shell("cp -r etcd-cluster/clients/root old")
        for step in block("secure-rotate"):
            self.shell("rm -rf behind; cp -r etcd-cluster/clients/root behind")
            self.shell(step)
            as_root("etcdctl member list")
            copy()
            self.shell(". behind/etcdctl.env; etcdctl member list")
        self.shell("cp etcd-cluster/clients/root/ca.crt old")
        self.assertTrue(is_refused("old"))
        self.hosts[3].stop()
        start(3)
        self.once_accepted(f"{environment}; etcdctl endpoint health")

    def test_getting_started(self):
        self.start_alone()
        self.assertEqual(self.run_shown("first-put"), ["OK\n", "/app/color\nblue\n"])
        program, *words = shlex.split(*block("first-watch"))
        with subprocess.Popen([PROGRAMS[program], *words], stdout=subprocess.PIPE,
                              env=harness.clean_environment({"ETCDCTL_ENDPOINTS": self.hosts[1].local})) as watch:
            try:
                events = harness.Output(watch.stdout)
                events.wait_for("blue", harness.COMMAND_SECONDS_MAX)
                self.check_output("first-watch", events.text())
                renewal = self.shell("\n".join(block("first-lease")))
                self.assertIn("keepalived with TTL(60)", renewal)
                self.check_output("first-lease", renewal)
                self.assertEqual(self.run_shown("first-lock"), ["only one at a time\n"])
                self.run_shown("first-txn")
                self.assertEqual(self.shell(*block("first-txn")).split()[0], "FAILURE")
                wait_until("the events", lambda: re.search("(?s)blue.*workers/a.*green", events.text()))
            finally:
                watch.kill()

    def test_concepts(self):
        self.start_alone()
        self.assertEqual(self.run_shown("concepts-history")[-1], "color\nblue\n")
        compact, get = block("concepts-compaction")
        self.check_output("concepts-compaction", self.shell(compact), self.attempt(get).stderr)

    def test_the_version_names_this_program(self):
        self.run_shown("differences-version")

    def test_choose_a_resource_to_split_off(self):
        """chart/split_test.py runs the rest of that page."""
        self.start_alone()
        for resource, size in (("pods", 9000), ("events", 3000), ("configmaps", 1000)):
            self.put(f"/registry/{resource}/shop/web", "x" * size)
        self.run_shown("split-choose")

    def test_the_checklist_has_the_notes_of_doctor(self):
        """The notes need a member that listens beyond the loopback."""
        self.values[f"--listen-client-urls http://{self.hosts[1].client}"] = \
            "--listen-client-urls http://" + self.hosts[1].client.replace("127.0.0.1", "0.0.0.0")
        self.start_alone()
        self.run_shown("production-doctor")
        notes = {note["check"] for note in json.loads(self.shell("etcdctl doctor -w json"))["notes"]}
        page = (harness.TOP / "man/production.md").read_text()
        self.assertEqual(set(re.findall(r"^\| `(\w+)` \|", page, re.MULTILINE)), notes)

    def test_gateway_and_grpc_proxy(self):
        self.start_cluster()
        self.start_proxy(*block("gateway-start"))
        self.once_accepted("etcdctl --endpoints 127.0.0.1:23790 get any -w json")
        self.run_shown("gateway-use")
        self.proxy.kill()
        self.start_proxy(*block("proxy-start"))
        self.once_accepted("etcdctl --endpoints 127.0.0.1:23790 get any -w json")
        self.run_shown("proxy-use")

    def test_benchmarking(self):
        self.values = {"127.0.0.1:24379": self.hosts[1].client, "127.0.0.1:24380": self.hosts[1].peer,
                       "--total 1000000": "--total 200", "--total 100000": "--total 200", "--total 300": "--total 2"}
        before = [f"SERVER={shlex.quote(harness.SERVER)}", "trap 'jobs -p | xargs -r kill' EXIT"]
        printed = self.shell("\n".join([*before, *block("bench-start"), *block("bench-speed"), *block("bench-memory"),
                                        *block("bench-stop")]))
        self.assertEqual([printed.count(text) for text in ("Requests/sec", "VmHWM", "Error distribution")], [4, 2, 0], printed)

    def test_users_and_audit_log(self):
        self.start_alone([*block("audit-settings"), "ETCD_BCRYPT_COST=4"])
        for command in block("users"):
            self.shell(command, stdin="secret\nsecret\n")
        self.shell("etcdctl --user app:secret put /app/a value")
        self.assertIn("permission denied", self.attempt("etcdctl --user app:secret put /other value").stderr)
        wait_until("the audit line", lambda: "/other" in (self.hosts[1].folder / "audit.log").read_text())

    def test_rest_commands_and_monitoring(self):
        self.start_alone()
        self.assertIn("etcd_server_has_leader 1", self.run_shown("health")[1])
        self.run_all(block("gateway"))
        self.assertIn("/v3/kv/range", json.loads((self.scratch / "rpc.swagger.json").read_text())["paths"])
        _, value, listing, *_ = self.run_all(block("rest"))
        self.assertEqual(value, "hello")
        self.assertIn("app/greeting", listing)

        with subprocess.Popen(shlex.split(self.localize(*block("rest-watch"))), stdout=subprocess.PIPE,
                              env=harness.clean_environment({"no_proxy": "*"})) as watch:
            try:
                events = harness.Output(watch.stdout)
                wait_until("an event", lambda: self.shell("etcdctl put app/watched 1") and "app/watched" in events.text())
            finally:
                watch.kill()

        _, folder, tree, history, difference, *_ = self.run_shown("commands")
        for output in (folder, tree, difference, (self.scratch / "app.jsonl").read_text()):
            self.assertIn("greeting", output)
        self.assertRegex(history, "(?s)hello.*goodbye")
        self.assertRegex(self.run_all(block("quotas"))[2], "(?s)/registry/events/.*enforce.*/registry/pods/.*observe")
        self.run_all(block("compact"))
        self.assertIn("compacted", self.attempt("etcdctl get app/greeting --rev 2").stderr)


if __name__ == "__main__":
    harness.main(at_a_time=3, only_ours="Manual and packages")
