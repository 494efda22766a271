#!/usr/bin/python3
"""The console's list of leases, and the page of one lease."""

import json

import harness
from harness import auth_client
from harness.auth_client import User, text
from harness.browser import NARROW, ConsoleTest

SELECT = "getSelection().selectAllChildren(document.querySelector(arguments[0]))"


def hexadecimal(*leases):
    return [f"{lease % 2**64:016x}" for lease in leases]


class Leases(ConsoleTest):
    FLAGS = ("--bcrypt-cost=4",)

    def setUp(self):
        super().setUp()
        self.client = User(self.member)
        for lease in self.granted():
            self.client.call("lease/revoke", ID=lease)

    def granted(self):
        return sorted(int(lease["ID"]) for lease in self.client.call("lease/leases").get("leases", []))

    def attach(self, lease, *keys):
        self.client.call("kv/txn", success=[{"request_put": {"key": text(key), "lease": lease}} for key in keys])

    def grant(self, lease, *keys, ttl=1000):
        self.client.call("lease/grant", ID=lease, TTL=ttl)
        self.attach(lease, *keys)

    def wait_for_rows(self, *leases):
        self.browser.wait_until(f"the rows {leases}", lambda: self.browser.all(".lease a") == hexadecimal(*leases))

    def test_the_order_the_focus_and_a_selection_stay_while_clients_write(self):
        for lease, ttl in [(2, 3000), (3, 1000), (-5, 2000)]:
            self.grant(lease, f"/services/api/{lease}", ttl=ttl)
        self.open("leases/")
        self.wait_for_rows(2, 3, -5)
        self.browser.wait_for(".lease:first-child .remaining", "49 min")
        self.browser.screenshot("leases")
        self.browser.run("document.querySelectorAll('.lease a')[1].focus();" + SELECT, ".lease:nth-child(2) a")
        self.client.call("lease/keepalive", ID=3)
        self.grant(1)
        self.wait_for_rows(1, 2, 3, -5)
        self.assertEqual(self.browser.run("return [document.activeElement.textContent, String(getSelection())]"),
                         hexadecimal(3, 3))

    def test_search_pages_and_addresses(self):
        for lease in [*range(1, 103), -5]:
            self.grant(lease)
        self.open("leases/")
        self.browser.click("Next")
        self.wait_for_rows(101, 102, -5)
        self.browser.wait_for(".lease:last-child", " left")
        asked = {json.loads(body)["ID"] for path, body in self.proxy.requests if path.endswith("timetolive")}
        self.assertNotIn("60", asked)  # Its row has never been on the screen.
        self.browser.type("search", "FFFB")
        self.wait_for_rows(-5)
        self.browser.click("fffffffffffffffb")
        self.browser.wait_for(".facts", "Expires in")
        self.assertTrue(self.browser.driver.current_url.endswith("#/leases/fffffffffffffffb"))
        self.browser.click("All leases")
        self.wait_for_rows(-5)
        self.open("leases/abc")
        self.browser.wait_for("main", "This lease does not exist")
        self.open("leases/xyz")
        self.browser.wait_for("main", "hexadecimal digits")

    def test_a_page_begins_at_its_top_and_gives_way_when_it_is_empty(self):
        for lease in range(1, 161):
            self.grant(lease)
        self.open("leases/")
        self.browser.click("Next")
        self.wait_for_rows(*range(101, 161))
        self.browser.wait_until("the top", lambda: self.browser.run("return scrollY") == 0)
        for lease in range(100, 161):
            self.client.call("lease/revoke", ID=lease)
        self.wait_for_rows(*range(1, 100))

    def test_a_revocation_names_its_keys_and_is_refused_if_more_come(self):
        self.grant(1, "/other")
        self.grant(-5)
        self.open("leases/fffffffffffffffb")
        self.browser.click("Revoke")
        self.browser.wait_for("dialog", "Lease fffffffffffffffb has no keys.")
        self.attach(-5, *(f"/jobs/{at:03}" for at in range(110)))
        self.browser.click("Revoke")
        self.browser.wait_for(".notice.bad", "not revoked")
        self.assertEqual(self.granted(), [-5, 1])
        self.browser.click("Next")
        self.browser.wait_for(".lease-keys", "/jobs/109")
        self.browser.screenshot("lease")
        self.browser.click("Revoke")
        for part in ("110 keys will be deleted", "/jobs/000", "and 102 more"):
            self.browser.wait_for("dialog", part)
        self.browser.screenshot("lease-revoke")
        self.browser.click("Revoke")
        self.browser.wait_for("main", "This lease does not exist")
        self.assertEqual(self.granted(), [1])

    def test_a_lost_answer_leaves_the_outcome_open(self):
        self.grant(1, "k" * 300)
        self.browser.set_size(NARROW)
        self.open("leases/1")
        self.browser.click("Revoke")
        self.browser.wait_for("dialog", "kkk")
        self.assertFalse(self.browser.overflows())
        with self.proxy.lose_answer("digest="):
            self.browser.click("Revoke")
            self.browser.wait_for(".notice.bad", "may have been revoked")
        self.browser.wait_for("main", "This lease does not exist")

    def test_a_failing_hanging_and_restarted_member(self):
        self.grant(1)
        for address, key in [("leases/", "/b"), ("leases/1", "/a")]:
            with self.proxy.fail("/ui/leases?" if address == "leases/" else "/ui/leases/", "etcdserver: no leader"):
                self.open(address)
                self.browser.wait_for("#stale", "quorum")
                self.assertNotIn("Loading", self.browser.text("main"))
            self.browser.wait_for("main", "TTL")
            self.member.pause()
            self.browser.wait_for("#stale", "What is shown is")
            self.member.kill()
            self.member.start()
            self.attach(1, key)
            self.browser.wait_for("main", key)
            self.browser.wait_until("no warning", lambda: not self.browser.text("#stale"))

    def test_an_unreadable_key_hides_no_other_lease(self):
        self.grant(1, "a1")
        self.grant(2, "a2", "secret")
        self.grant(3, "secret3")
        self.client = auth_client.enable(self.member)
        self.addCleanup(self.client.call, "auth/disable")
        self.client.call("auth/role/add", name="app")
        self.client.grant("app", "READWRITE", "a", "b")
        self.client.add_user("app", "app")
        self.open("leases/")
        self.browser.log_in("app", "app")
        self.wait_for_rows(1, 2)
        self.browser.wait_for(".lease:last-child", " left")
        self.browser.click(hexadecimal(2)[0])
        self.browser.wait_for("main", "keys that you may not read")
        self.assertEqual((self.browser.all(".lease-keys a"), self.browser.all("main button")), (["a2"], []))


if __name__ == "__main__":
    harness.main()
