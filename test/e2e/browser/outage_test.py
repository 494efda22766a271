#!/usr/bin/python3
"""The console while the member that serves it fails, waits for a quorum, or is a learner."""

import datetime
import re
import tempfile
import time

import harness
from harness import auth_client, certificates
from harness.browser import Browser, BrowserTest, ConsoleTest
from harness.store_damage import wait_for_line

EVENTS = "return [...document.querySelector('.log').children].map((e) => [e.firstChild.textContent, e.lastChild.textContent])"


def consoles(members):
    return [f"{member.client_url}/ui/" for member in members]


class ThreeMembers(BrowserTest):
    def setUp(self):
        super().setUp()
        self.cluster = self.enterContext(harness.Cluster("--bcrypt-cost=4"))
        self.serving = self.cluster.followers()[0]
        self.others = [member for member in self.cluster.members if member is not self.serving]

    def test_a_frozen_member_is_named_and_every_page_leads_to_the_others(self):
        browser = self.browser
        browser.open(self.serving)
        browser.wait_for(".health", "Healthy")
        self.serving.pause()
        browser.wait_for(".health", f"served by {self.serving.name} at 127.0.0.1")
        self.assertIn("check that member's process", browser.text(".health"))
        self.assertEqual(browser.all(".health a", "href"), consoles(self.others))
        self.assertIn("Leaderunknown", browser.all(".facts div"))
        browser.screenshot("own-member-frozen")
        self.serving.kill()
        for section, title in (("Cluster", "Cluster"), ("Access", "Users and roles"), ("Leases", "Leases"),
                               ("History", "History"), ("Keys", "All keys")):
            browser.click(section, within="#sections")
            browser.wait_for("main h1", title)
            browser.wait_until("the links", lambda: browser.all("#stale a", "href") == consoles(self.others))
        browser.click(self.others[0].name, within="#stale")
        browser.wait_for(".health", "2 of 3 voters")

    def test_the_error_of_a_missing_leader_ends_on_any_page(self):
        browser = self.browser
        browser.open(self.serving, "new/")
        for member in self.others:
            member.kill()
        harness.wait_until("no leader", lambda: "leader" not in self.serving.status())
        browser.type("key", "key", within=".detail")
        browser.click("Save")
        browser.wait_for(".notice.bad", "cannot reach a quorum")
        self.cluster.start()
        browser.wait_for_no(".notice.bad")

    def test_a_snapshot_without_a_quorum_may_be_old(self):
        browser = self.browser
        browser.open(self.serving)
        browser.click("Download snapshot")
        browser.wait_for(".notice.done", "Snapshot downloaded")
        for member in self.others:
            member.kill()
        harness.wait_until("no leader", lambda: "leader" not in self.serving.status())
        browser.click("Download snapshot")
        browser.wait_for(".notice.bad", "may lack the latest writes")

    def test_a_learner_says_so_and_leads_to_the_voters(self):
        browser, voters = self.browser, list(self.cluster.members)
        learner = self.cluster.add(learner=True).start()
        browser.open(learner)
        browser.wait_for("#stale", "This member is a learner")
        self.assertEqual(browser.all("#stale a", "href"), consoles(voters))
        self.assertNotIn("quorum", browser.text("#stale"))
        browser.click("Leases")
        browser.wait_for("main", "0 leases")
        self.assertIn("This member is a learner", browser.text("#stale"))
        auth_client.enable(self.serving)
        browser.wait_for(".login")
        browser.wait_for("main .warning", "This member is a learner")
        self.assertEqual(browser.all("main .warning a", "href"), consoles(voters))
        browser.screenshot("learner")
        self.assertEqual(self.serving.get("/health/report")[0], 401)

    def test_the_history_dates_a_freeze_at_its_beginning(self):
        browser, name = self.browser, self.serving.name
        self.cluster.wait_for_streams()
        browser.open(self.cluster.leader(), "history/")
        browser.wait_for(".log", "started")
        began = datetime.datetime.now()
        self.serving.pause()
        browser.wait_for(".log", f"{name} is unreachable")
        time.sleep(6)  # The end must be far from the beginning.
        self.serving.resume()
        browser.wait_for(".log", f"{name} is reachable again")
        browser.wait_for(".log", f"{name} did not run for")
        events = browser.run(EVENTS)
        paused_at, = (datetime.datetime.fromisoformat(when) for when, text in events if "did not run" in text)
        self.assertLess(abs(paused_at - began), datetime.timedelta(seconds=4))
        self.assertEqual({text.split()[0] for _, text in events if "reachable" in text}, {name})

    def test_the_history_has_the_peers_that_died_during_a_freeze(self):
        self.cluster.wait_for_streams()
        self.browser.open(self.serving, "history/")
        self.browser.wait_for(".log", "started")
        self.serving.pause()
        for member in self.others:
            member.kill()
        time.sleep(6)  # Its streams must time out.
        self.serving.resume()
        for member in self.others:
            self.browser.wait_for(".log", f"{member.name} is unreachable")


class WaitingMember(BrowserTest):
    def check_waiting(self, browser, cluster):
        for member in cluster.members:
            member.kill()
        first = cluster.members[0].launch()
        wait_for_line(first, "now serving peer/client/metrics")
        browser.driver.get(first.client_url)
        for other in cluster.members[1:]:
            browser.wait_for(".health", f"{other.name} at {other.peer_url} is unreachable")
        browser.screenshot("waiting")
        cluster.start()
        browser.wait_for(".health", "Healthy")

    def test_the_page_says_whom_it_waits_for(self):
        self.check_waiting(self.browser, self.enterContext(harness.Cluster()))

    def test_with_tls_too(self):
        authority = certificates.Authority(self.enterContext(tempfile.TemporaryDirectory()))
        pair = authority.sign("member", "member", "IP:127.0.0.1")
        cluster = self.enterContext(harness.Cluster(f"--cert-file={pair[0]}", f"--key-file={pair[1]}",
                                                    credentials=harness.Credentials(authority.file, pair)))
        self.check_waiting(self.enterContext(Browser(authority, pair)), cluster)


class AutoTls(BrowserTest):
    @classmethod
    def start_browser(cls):
        return Browser(accepts_any_server=True)

    def test_the_browser_connects(self):
        url = f"https://127.0.0.1:{harness.free_port()}"
        self.browser.open(self.enterContext(harness.Member("--auto-tls", client_url=url)))
        self.browser.wait_for(".health", "1 of 1 voter")


class OneMember(ConsoleTest):
    def test_the_age_is_that_of_current_data_after_one_slow_answer(self):
        self.open()
        self.browser.wait_for("table", "History")
        with self.proxy.slow("browse/usage", seconds=3, times=1) as slow:
            slow.wait()
            self.proxy.slow("browse/usage", seconds=0).wait(2)  # It would wait a minute for each.
        self.browser.wait_until("an age of seconds", lambda: re.fullmatch(r"Updated \d s ago", self.browser.text("#age")))

    def test_an_error_ends_when_its_action_is_repeated_or_its_page_is_left(self):
        browser = self.browser
        self.open()
        for go_on in (lambda: browser.click("Disarm alarms"), lambda: browser.click("Leases")):
            with self.proxy.fail("maintenance/alarm", "etcdserver: planted"):
                browser.click("Disarm alarms")
                browser.wait_for(".notice.bad", "planted")
            go_on()
            browser.wait_for_no(".notice.bad")


if __name__ == "__main__":
    harness.main()
