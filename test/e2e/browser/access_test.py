#!/usr/bin/python3
"""The console's logins and its Access page."""

import base64
import re
import tempfile
from pathlib import Path

from selenium.webdriver.common.keys import Keys

import harness
from harness.auth_client import User, enable, text
from harness.browser import NARROW, BrowserTest, ConsoleTest

FAST_BCRYPT = "--bcrypt-cost=4"
INVALID_TOKEN = "etcdserver: invalid auth token"
GAP_BETWEEN_SECTIONS = """
const texts = [...document.querySelectorAll('#sections a')].map((link) => {
  const range = new Range();
  range.selectNodeContents(link);
  return range.getBoundingClientRect();
});
return Math.min(...texts.slice(1).map((text, at) => text.left - texts[at].right));"""


def card(name):
    return f'.card[data-key="{name}"]'


def key_address(key):
    return "key/" + base64.urlsafe_b64encode(key.encode()).decode().rstrip("=")


def type_password(browser, password, repeated=None):
    browser.type("password", password)
    browser.type("repeated", repeated or password)


class WithAuth(ConsoleTest):
    FLAGS = (FAST_BCRYPT,)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        enable(cls.member)

    def setUp(self):
        super().setUp()
        self.root = User(self.member, "root", "root")

    def add_user(self, name):
        """With a role of that name, which may read and write NAME/."""
        self.root.call("auth/role/add", name=name)
        self.root.grant(name, "READWRITE", name + "/", name + "0")
        self.root.add_user(name, name)

    def enter(self, name, address="access/"):
        self.open(address)
        self.browser.log_in(name, name)
        self.browser.wait_for("#session", name + "Log out")

    def token(self):
        return self.browser.run("return sessionStorage.getItem('token')")

    def refusal(self, token):
        holder = User(self.member)
        holder.token = token
        return holder.refusal("browse/members", caller_only=True)

    def open_tab(self, address, token):
        """As a duplicated tab, which inherits sessionStorage."""
        browser = self.browser
        inherited = browser.run("return {...sessionStorage}") | {"token": token}
        browser.driver.switch_to.new_window("tab")
        browser.driver.get(self.proxy.client_url + "/version")
        browser.run("Object.assign(sessionStorage, arguments[0])", inherited)
        self.open(address)
        browser.wait_for("#session", "Log out")
        return browser.driver.current_window_handle


class SimpleTokens(WithAuth):
    def test_log_out_ends_the_login_in_every_tab_and_at_the_member(self):
        browser = self.browser
        self.add_user("ann")
        self.enter("ann")
        first, tokens = browser.driver.current_window_handle, [self.token(), User(self.member, "ann", "ann").token]
        tabs = [self.open_tab("access/", token) for token in tokens]
        browser.driver.switch_to.window(first)
        browser.click("Log out")
        for tab in [first, *tabs]:
            browser.driver.switch_to.window(tab)
            browser.wait_for(".login")
            self.assertNotIn("ann", browser.text())
        for token in tokens:
            browser.wait_until("the end of the token", lambda: self.refusal(token) == INVALID_TOKEN)
        self.assertIsNone(self.refusal(self.root.token))

    def test_back_shows_nothing_of_the_last_user(self):
        browser = self.browser
        self.add_user("bea")
        self.enter("bea")
        browser.wait_for("main", "from role bea")
        browser.click("Cluster")
        browser.click("Log out")
        browser.wait_for(".login")
        browser.driver.back()
        browser.wait_until("the earlier address", lambda: browser.driver.current_url.endswith("access/"))
        self.assertEqual((browser.all("#sections a"), "bea" in browser.text()), ([], False))
        browser.log_in("root", "root")
        browser.wait_for(card("bea"))

    def test_a_logout_that_the_member_did_not_confirm_is_reported(self):
        self.enter("root")
        with self.proxy.drop("logout"):
            self.browser.click("Log out")
            self.browser.wait_for(".login", "did not confirm")
        self.assertIsNone(self.token())

    def test_permissions_follow_and_a_failure_to_read_them_is_not_none(self):
        browser = self.browser
        self.add_user("cy")
        with self.proxy.fail("auth/role/get", "etcdserver: no leader"):
            self.enter("cy")
            browser.wait_for("main", "could not be read")
            self.assertNotIn("None", browser.text("main"))
        browser.wait_for("main", "cy/…")
        browser.click("Cluster")
        browser.run("window.changes = 0; addEventListener('rights-changed', () => ++window.changes)")
        self.root.add_user("unrelated")
        with self.proxy.slow("auth/status", 0) as polls:
            polls.wait(2)
        self.assertEqual(browser.run("return window.changes"), 0)
        self.root.grant("cy", "READ", "more")
        browser.wait_until("the event", lambda: browser.run("return window.changes") == 1)
        browser.click("Access")
        browser.wait_for("main", "read more")
        self.root.call("auth/user/grant", user="cy", role="root")
        browser.wait_for("button", "Add user")

    def test_only_what_is_shown_has_an_age(self):
        browser = self.browser
        self.root.add_user("gil", "root")
        self.open("overview/")
        browser.wait_for("#age", "Updated")
        self.assertEqual(browser.text("#age"), "")  # The login form shows no data.
        browser.log_in("gil", "gil")
        browser.wait_for("table", "Reads/s")
        self.root.call("auth/user/revoke", name="gil", role="root")
        browser.wait_for(".card", "Load on this memberYou do not have permission")
        browser.run("const now = Date.now; Date.now = () => now() + 3600000")
        self.proxy.slow("browse/members", 0, body="{}").wait(2)
        browser.wait_until("an age of seconds", lambda: re.match(r"Updated \d+ s ago", browser.text("#age")))

    def test_a_long_name_does_not_make_the_header_grow_on_a_phone(self):
        browser, name = self.browser, "system:serviceaccount:monitoring"
        self.root.add_user(name)
        self.enter(name)
        browser.wait_for("#age", "Updated")
        browser.set_size(NARROW)
        browser.screenshot("long-name")
        self.assertLessEqual(*browser.run(
            "return [document.querySelector('header').offsetHeight,"
            "Math.ceil(16 * parseFloat(getComputedStyle(document.body).getPropertyValue('--bar')))]"))
        self.assertFalse(browser.overflows())

    def test_a_password_is_typed_twice_and_root_cannot_be_deleted(self):
        browser = self.browser
        self.enter("root")
        browser.wait_for(card("root"), "Cannot be deleted")
        self.assertEqual(browser.all(card("root") + " button"), ["Grant role", "Change password"])
        self.root.add_user("dee")
        browser.click("Change password", within=card("dee"))
        type_password(browser, "secret", "secert")
        browser.click("Change password")
        browser.wait_for("dialog[open] input:invalid")
        browser.type("repeated", "secret")
        browser.click("Change password")
        browser.wait_for("#notices", "Done")
        User(self.member, "dee", "secret")

    def test_a_deletion_says_what_it_hits_and_asks_again_if_that_changes(self):
        browser = self.browser
        self.add_user("eve")
        self.enter("root")
        browser.screenshot("access")
        browser.click("Delete", within=f'[aria-label="Roles"] {card("eve")}')
        browser.wait_for("dialog", "1 permission:read and write eve/…This affects 1 user:eve")
        browser.screenshot("access-delete")
        self.root.add_user("eve2", "eve")
        browser.click("Delete")
        browser.wait_for("dialog[open]", "2 users:eveeve2")
        self.assertIn("eve", self.root.call("auth/role/list")["roles"])
        browser.click("Delete")
        browser.wait_for_no(f'[aria-label="Roles"] {card("eve")}')

    def test_enter_twice_deletes_nothing(self):
        browser = self.browser
        self.root.add_user("twice")
        self.enter("root")
        browser.run("arguments[0].focus()", browser.find("button", "Delete", within=card("twice")))
        browser.press(Keys.ENTER)
        browser.find("button", "Delete", within="dialog")
        browser.press(Keys.ENTER)
        browser.wait_for_no("dialog")
        browser.wait_for_no("[aria-busy]")
        self.assertIn("twice", self.root.call("auth/user/list")["users"])

    def test_a_grant_takes_nothing_away(self):
        browser = self.browser
        self.root.call("auth/role/add", name="readers")
        self.root.grant("readers", "READ", "app/", "app0")
        self.enter("root")
        browser.click("Grant permission", within=card("readers"))
        browser.find("select", "type").send_keys("write")
        browser.type("key", "app/\n")
        browser.wait_for(card("readers"), "read and write app/…")

    def test_the_name_of_a_quota_is_no_name_for_a_role(self):
        self.enter("root")
        self.browser.click("Add role")
        self.browser.type("name", "etcd-quota:x\n")
        self.browser.wait_for("dialog[open]", "hold the quotas")
        self.assertNotIn("etcd-quota:x", self.root.call("auth/role/list")["roles"])

    def test_a_pending_dialog_does_not_reach_the_login_form(self):
        browser = self.browser
        self.enter("root", "overview/")
        browser.wait_for(".health", "Healthy")
        with self.proxy.hold_answer("browse/members", body="{}") as held:
            browser.click("Compact")
            held.wait()
            browser.click("Log out")
            browser.wait_for(".login")
        self.proxy.slow("auth/status", 0).wait(2)
        self.assertEqual(browser.all("dialog"), [])

    def test_a_user_causes_no_stream_of_denials(self):
        browser = self.browser
        self.add_user("low")
        self.enter("low", "overview/")
        browser.wait_for(".card", "Space by folderYou do not have permission")
        self.open(key_address("other/key"))
        browser.wait_for(".key", "permission")
        self.proxy.slow("auth/status", 0).wait(3)
        asked = [path.rpartition("/")[2] for path, _ in self.proxy.requests]
        self.assertEqual([asked.count(call) for call in ("usage", "traffic", "history")], [0, 0, 1])
        self.root.put("other/key", "visible")
        self.root.grant("low", "READ", "other/key")
        browser.wait_for(".key pre", "visible")

    def test_only_root_sees_the_clients(self):
        self.add_user("leaky")
        leaky = User(self.member, "leaky", "leaky")
        self.enterContext(leaky.watch("leaky/key")).next()
        self.enter("leaky", "cluster/")
        self.browser.wait_for("main", "Only root sees the clients")
        self.browser.click("Log out")
        self.enter("root", "cluster/")
        self.browser.wait_for(".clients td[data-title=User]", "leaky")
        self.browser.screenshot("clients")

    def test_the_sections_stay_apart_with_large_text(self):
        browser = self.browser
        self.enter("root")
        browser.set_size(NARROW)
        browser.run("document.documentElement.style.fontSize = '200%'")
        self.assertGreater(browser.run(GAP_BETWEEN_SECTIONS), 8)
        self.assertLessEqual(*browser.run("return [document.querySelector('header').scrollWidth, innerWidth]"))

    def test_typed_text_survives_other_clients_and_failures(self):
        browser = self.browser
        self.enter("root")
        browser.type("Search users and roles", "fay")
        self.root.add_user("fay")
        browser.wait_for(card("fay"))
        self.assertEqual(browser.run("return document.activeElement.value"), "fay")
        browser.click("Add user")
        browser.type("name", "fay")
        type_password(browser, "secret")
        browser.click("Add user")
        browser.wait_for("dialog[open]", "exists already")
        browser.type("name", "fay2")
        with self.proxy.drop("user/add"):
            browser.click("Add user")
            browser.wait_for("dialog[open]", "may still have been made")
        browser.click("Add user")
        browser.wait_for(card("fay2"))
        User(self.member, "fay2", "secret")

    def test_a_hanging_member_is_shown_and_a_restart_asks_for_a_login(self):
        browser = self.browser
        self.enter("root")
        browser.wait_for(card("root"))
        self.member.pause()
        browser.wait_for("#stale", "does not answer")
        self.member.resume()
        self.member.restart()
        browser.wait_for(".login", "Your login has ended")
        browser.screenshot("login-ended")
        browser.log_in("root", "root")
        browser.wait_for(card("root"))
        browser.wait_for_no("#stale", "does not answer")


class Jwt(WithAuth):
    @classmethod
    def setUpClass(cls):
        secret = Path(cls.enterClassContext(tempfile.TemporaryDirectory()), "secret")
        secret.write_text("s" * 32)
        cls.FLAGS = (FAST_BCRYPT, f"--auth-token=jwt,priv-key={secret},sign-method=HS256")
        super().setUpClass()

    def test_a_new_password_leads_to_the_form_also_after_a_reload(self):
        browser = self.browser
        self.add_user("ann")
        self.enter("ann")
        old = self.token()
        self.root.call("auth/user/changepw", name="ann", password="new")
        browser.wait_for(".login", "Your login has ended")
        browser.run("sessionStorage.setItem('token', arguments[0])", old)
        browser.driver.refresh()
        browser.wait_for(".login", "Your login has ended")
        browser.log_in("ann", "new")
        browser.wait_for("main", "from role ann")

    def test_an_unsaved_edit_stays(self):
        browser = self.browser
        self.add_user("bea")
        self.root.put("bea/key", "old")
        self.enter("bea", key_address("bea/key"))
        browser.click("Edit")
        browser.type("Value", "typed")
        self.root.call("auth/user/changepw", name="bea", password="new")
        browser.log_in("bea", "bea")
        browser.wait_for("dialog", "Wrong user name or password")
        browser.screenshot("login-again")
        browser.click("Cancel")
        browser.click("Log in", within="#session")
        browser.log_in("bea", "new")
        browser.wait_for_no("dialog")
        browser.click("Review changes")
        browser.click("Save")
        browser.wait_until("the value", lambda: self.root.get("bea/key") == "typed")

    def test_another_user_gets_nothing_of_the_draft(self):
        browser = self.browser
        self.add_user("dan")
        self.root.add_user("admin", "root")
        self.root.put("secret/key", "old")
        self.enter("admin", key_address("secret/key"))
        browser.click("Edit")
        browser.type("Value", "typed")
        self.root.call("auth/user/changepw", name="admin", password="new")
        browser.log_in("dan", "dan")
        browser.wait_for("#session", "danLog out")
        browser.wait_for(".health")
        self.assertEqual((browser.all("textarea, dialog"), "secret" in browser.text()), ([], False))

    def test_a_tab_that_showed_another_page_is_logged_out_when_it_returns(self):
        browser = self.browser
        self.add_user("cy")
        self.enter("cy")
        first = browser.driver.current_window_handle
        away = self.open_tab("access/", self.token())
        browser.wait_for("main", "from role cy")
        browser.driver.get(self.proxy.client_url + "/version")
        browser.driver.switch_to.window(first)
        browser.click("Log out")
        browser.wait_for(".login", "JWT, which stays valid until it expires")
        browser.driver.switch_to.window(away)
        browser.driver.back()
        browser.wait_for(".login")
        self.assertEqual((self.token(), "from role" in browser.text()), (None, False))


class Enabling(BrowserTest):
    def start(self, *flags):
        member = self.enterContext(harness.Member(FAST_BCRYPT, *flags))
        self.browser.open(member, "access/")
        return member

    def enable_with(self, password):
        self.browser.click("Enable authentication")
        type_password(self.browser, password)
        self.browser.click("Enable authentication")
        self.browser.wait_for("#session", "rootLog out")
        self.browser.wait_for("main", "Authentication is on")

    def test_it_takes_one_dialog_and_changes_elsewhere_are_followed(self):
        browser, member = self.browser, self.start()
        self.enable_with("first")
        User(member, "root", "first").call("auth/disable")
        browser.wait_for("main", "Authentication is off")
        self.assertEqual(browser.text("#session"), "")
        self.enable_with("second")  # Nobody has to know the present password.
        User(member, "root", "second").call("auth/disable")
        browser.wait_for("main", "Authentication is off")
        User(member).call("auth/enable")
        browser.wait_for(".login", "Authentication has been turned on")
        User(member, "root", "second").call("auth/disable")
        browser.wait_for("main", "Authentication is off")

    def test_it_is_refused_if_no_password_could_log_in(self):
        for flags, no_password in ((), True), (("--auth-token=",), False):
            member = self.start(*flags)
            User(member).call("auth/user/add", name="root", password="", options={"no_password": no_password})
            self.browser.wait_for(card("root"))
            self.browser.click("Enable authentication")
            self.browser.wait_for("#notices", "locked out")
            self.assertIsNone(User(member).refusal("kv/put", key=text("open")))

    def test_many_users_take_one_request_and_few_cards(self):
        browser, anyone = self.browser, User(self.start())
        browser.driver.get("about:blank")
        total = harness.sized(100, 1000)
        for i in range(total):
            anyone.call("auth/role/add", name=f"role{i:04}")
            anyone.call("auth/user/add", name=f"user{i:04}", options={"no_password": True})
        browser.open(anyone.member, "access/")
        browser.wait_for("main", f"30 of {total:,} are shown")
        requests = browser.run("return performance.getEntriesByType('resource').map((one) => one.name)")
        self.assertEqual([url.split("/ui/")[1] for url in requests if url.endswith(("/access", "/get"))], ["access"])
        browser.click("Show more")
        browser.wait_for("main", f"60 of {total:,} are shown")
        browser.type("Search users and roles", "R0099")
        browser.wait_until("one card", lambda: browser.all(".card h3") == ["user0099"])


if __name__ == "__main__":
    harness.main()
