#!/usr/bin/python3
"""The console's Overview, Cluster and History pages say only what they know."""

import harness
from harness.auth_client import User
from harness.browser import NARROW, BrowserTest, ConsoleTest
from harness.page_proxy import PageProxy
from harness.raw_grpc import Connection, field

OUTSIDE_OF_CARDS = """
return [...document.querySelectorAll('.card td')]
  .filter((cell) => cell.getBoundingClientRect().right > cell.closest('.card').getBoundingClientRect().right).length"""
# By address: a selector and a text that is there only while the page's data is current.
CURRENT = {"overview/": (".health", "Healthy"), "cluster/": ("main", "1 of 1 voter"), "history/": (".log", "started")}


class OneMember(ConsoleTest):
    def open_current(self, address):
        self.open(address)
        self.browser.wait_for(*CURRENT[address])

    def test_the_warning_of_old_data_moves_nothing(self):
        top = "return document.querySelector('main').getBoundingClientRect().top"
        self.open_current("cluster/")
        before = self.browser.run(top)
        with self.proxy.fail("browse/members"):
            self.browser.wait_for("#stale", "did not answer in time")
            self.browser.screenshot("old-data")
            self.assertEqual(self.browser.run(top), before)

    def wait_for_doubt(self, address):
        self.browser.wait_for("#stale", "What is shown is")
        if address != "history/":  # Past events stay true.
            self.browser.wait_for_no(*CURRENT[address])

    def wait_for_recovery(self, address):
        self.browser.wait_for(*CURRENT[address])
        self.browser.wait_until("no warning", lambda: self.browser.text("#stale") == "")

    def test_a_member_that_hangs_and_restarts(self):
        for address in CURRENT:
            with self.subTest(address):
                self.open_current(address)
                self.member.pause()
                self.wait_for_doubt(address)
                self.member.restart()
                self.wait_for_recovery(address)

    def test_requests_that_fail_from_the_start(self):
        self.open_current("history/")
        for address in CURRENT:
            with self.subTest(address):
                with self.proxy.fail("/ui/v3/browse/"), self.proxy.fail("/ui/history?"):
                    self.open(address)
                    self.browser.wait_for("#stale", "did not answer in time")
                    self.browser.wait_for_no("main", "Loading")
                self.wait_for_recovery(address)

    def test_another_clients_writes_appear_and_the_focus_stays(self):
        self.open_current("overview/")
        focused = self.browser.find("button", "Compact")
        self.browser.run("arguments[0].focus()", focused)
        self.member.ctl("put", "written/key", "x" * 50_000)
        self.browser.wait_until("the folder's size", lambda: "written/\t1\t50 kB" in self.browser.text("table"), seconds=25)
        self.browser.wait_for(".facts", "Revision" + self.member.status()["header"]["revision"])
        self.assertEqual(self.browser.driver.switch_to.active_element, focused)

    def test_another_clients_changes_reach_the_cluster_and_history_pages(self):
        self.open_current("cluster/")
        added = self.member.ctl("member", "add", "new", "--learner", f"--peer-urls=http://127.0.0.1:{harness.free_port()}")
        self.browser.wait_for(".tag", "learner")
        self.open_current("history/")
        self.member.ctl("member", "remove", added.stdout.split()[1])
        self.browser.wait_for(".log li", "removed")

    def test_compacting_takes_only_a_revision_that_exists(self):
        self.member.ctl("put", "key", "value")
        self.open_current("overview/")
        self.browser.click("Compact")
        self.browser.type("revision", "9" * 30)
        self.browser.click("Compact")
        self.assertEqual(self.browser.all("dialog input:invalid", "name"), ["revision"])
        self.browser.type("revision", "2e0\n")
        self.browser.wait_for(".notice", "Compacted up to revision 2.")
        self.browser.wait_for_no("[aria-busy]")
        self.browser.click("Compact")
        self.browser.type("revision", "1\n")
        self.browser.wait_for(".notice", "before revision 1 is already compacted")

    def test_quotas_stay_in_their_card_on_a_phone(self):
        self.member.ctl("quota", "set", "/registry/events/", "--bytes=2GB", "--keys=1000000", "--write-rate=5MB/s")
        self.open_current("overview/")
        self.browser.wait_for(".card", "of 1,000,000")
        self.browser.screenshot("overview-quotas")
        self.browser.set_size(NARROW)
        self.assertEqual(self.browser.run(OUTSIDE_OF_CARDS), 0)
        self.assertFalse(self.browser.overflows())

    def test_an_error_stays_while_the_health_does_not_change(self):
        self.open_current("overview/")
        with self.proxy.fail("maintenance/alarm"):
            self.browser.click("Disarm alarms")
            self.browser.wait_for(".notice.bad", "did not answer in time")
        self.proxy.slow("browse/members", seconds=0).wait(2)
        self.assertEqual(len(self.browser.all(".notice.bad")), 1)

    def test_the_error_of_a_full_store_ends_with_the_alarm(self):
        alarm = f'{{"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": "{self.member.status()["header"]["member_id"]}"}}'
        self.open_current("overview/")
        self.member.get("/v3/maintenance/alarm", "POST", alarm)
        with self.proxy.fail("maintenance/alarm", "etcdserver: mvcc: database space exceeded", code=8, status=429):
            self.browser.wait_for(".health", "NOSPACE")
            self.assertRegex(self.browser.text(".health"), "Compact discards the history")
            self.browser.click("Disarm alarms")
            self.browser.wait_for(".notice.bad", "The store is full")
        self.browser.click("Disarm alarms")
        self.browser.click("Disarm", within="dialog")
        self.browser.wait_for(".health", "Healthy")
        self.assertEqual(self.browser.all(".notice.bad"), [])

    def test_the_doubt_about_a_write_outlasts_the_outage(self):
        self.open_current("overview/")
        self.browser.click("Compact")
        self.browser.wait_for("dialog", "Compact the history?")  # It opens only after a request of its own.
        with self.proxy.drop("/ui/v3/"):
            self.browser.click("Compact", within="dialog")
            self.browser.wait_for(".notice.bad", "does not answer")
            self.browser.wait_for(".health", "Health unknown")
        self.wait_for_recovery("overview/")
        self.assertIn("may still take effect", self.browser.text("#notices"))

    def test_the_leader_is_moved_from_its_own_console(self):
        cluster = self.enterContext(harness.Cluster(harness.STEADY_3S))
        leader, (follower, _) = cluster.leader(), cluster.followers()
        self.browser.open(follower)
        self.browser.click("Move leader")
        self.browser.click("Open its console")
        self.browser.wait_until("the leader's console", lambda: self.browser.driver.current_url.startswith(leader.client_url))
        self.browser.click("Move leader")
        self.browser.find("select", "targetID").send_keys(follower.name)
        self.browser.click("Move", within="dialog")
        self.browser.wait_for(".facts", "Leader" + follower.name)
        self.assertIs(cluster.leader(), follower)

    def test_nothing_of_an_outage_stays_after_it(self):
        cluster = self.enterContext(harness.Cluster())
        serving, *others = cluster.members
        self.browser.open(self.enterContext(PageProxy(serving)), "cluster/")
        self.browser.wait_for("main", "3 of 3 voters")
        self.browser.screenshot("cluster")
        self.browser.click("Overview")
        for member in others:
            member.kill()
        self.browser.wait_for("#stale", "cannot reach a quorum")
        self.browser.click("Disarm alarms")
        self.browser.wait_for(".notice.bad", "cannot reach a quorum")
        self.browser.click("Compare data")
        self.browser.wait_for("dialog", "No data was compared")
        self.browser.screenshot("overview-outage")
        self.browser.click("Close")
        self.browser.click("Access")
        self.browser.wait_for("main", "could not be read")
        self.assertIn("cannot reach a quorum", self.browser.text("main"))
        self.browser.click("Overview")
        self.browser.wait_for(".health", "1 of 3 voters")
        cluster.start()
        self.wait_for_recovery("overview/")
        self.browser.wait_until("no error", lambda: self.browser.all(".health h1, .notice.bad") == ["Healthy"])
        self.browser.click("Compare data")
        self.browser.wait_for("dialog", "Data of 3 members compared")
        self.assertIn("Their data is equal.", self.browser.text("dialog"))
        self.browser.click("Close")
        others[0].pause()  # The member that serves the page still answers, and names the one that hangs.
        self.browser.wait_for(".health", "2 of 3 voters")


class Clients(BrowserTest):
    def test_the_heaviest_client_of_any_member_comes_first(self):
        cluster = self.enterContext(harness.Cluster())
        serving, other, _ = cluster.members
        for _ in range(30):
            self.enterContext(User(other).watch("quiet")).next()
        leaky = self.enterContext(Connection(other.client_url))
        for _ in range(500):
            leaky.start("/etcdserverpb.Lease/LeaseGrant", field(1, 600))
        self.browser.open(serving, "cluster/")
        self.browser.wait_for(".clients tr:nth-child(2) [data-title=Leases]", "500")
        self.assertEqual(self.browser.text(".clients tr:nth-child(2) [data-title=Member]"), other.name)
        self.assertEqual(len(self.browser.all(".clients [data-title=Member]")), 25)
        self.assertIn("These are the heaviest", self.browser.text(".clients"))
        self.browser.screenshot("cluster-clients")
        self.browser.set_size(NARROW)
        self.assertFalse(self.browser.overflows())


class BehindPlainProxy(BrowserTest):
    def test_the_page_shows_the_refusal_and_its_remedy_works(self):
        with harness.Member() as member, PageProxy(member, is_plain=True) as proxy:
            self.browser.open(proxy)
            self.browser.wait_for("main", f'add "{proxy.client_url}" to --cors')
            self.browser.screenshot("refused-origin")
            member.flags.append(f"--cors={proxy.client_url}")
            member.restart()
            self.browser.wait_for(*CURRENT["overview/"])


if __name__ == "__main__":
    harness.main()
