"""A real browser for the tests of the console. It needs Debian's Selenium, so such tests start with #!/usr/bin/python3.

  BROWSER      chromium (the default) or firefox, which needs geckodriver on the PATH
  SCREENSHOTS  a folder for the pictures of screenshot(); without it none are taken
"""

import base64
import contextlib
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from selenium import webdriver
from selenium.common import exceptions
from selenium.webdriver.chrome.service import Service as ChromiumService
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.firefox.service import Service as FirefoxService

import harness
from harness.certificates import openssl
from harness.page_proxy import PageProxy

WAIT_SECONDS = 60
WIDE, NARROW, HEIGHT = 1280, 390, 900
CLICKABLE = "a, button, summary, label"
# The page may redraw, cover or disable an element between the search for it and its use.
NOT_READY = (exceptions.StaleElementReferenceException, exceptions.ElementClickInterceptedException,
             exceptions.ElementNotInteractableException)
# The visible, enabled element with a label: an exact match before a partial one, and only in the dialog if one is open.
FIND = """
const [selector, label, within] = arguments;
const roots = within ? [...document.querySelectorAll(within)] : [document.querySelector('dialog[open]') ?? document];
const usable = roots.flatMap((root) => [...root.querySelectorAll(selector)])
  .filter((one) => one.checkVisibility() && !one.disabled);
const names = (one) => [one.matches('textarea, select') ? '' : one.textContent, one.getAttribute('aria-label'), one.name,
  one.placeholder, one.labels?.[0]?.textContent].filter(Boolean).map((name) => name.trim());
const found = usable.find((one) => names(one).includes(label)) ??
  usable.find((one) => label === '' || names(one).some((name) => name.includes(label)));
found?.scrollIntoView({ block: 'nearest' });
return found;
"""


def address(view, name):
    """Of a key or folder, for open(). `view` is "key", "keys", "new" or "watch"."""
    return f"{view}/{base64.urlsafe_b64encode(name.encode()).decode().rstrip('=')}"


def import_certificates(database, authority, pair):
    """Makes the NSS database that both browsers read."""
    database.mkdir(parents=True, exist_ok=True)
    bundle = database / "user.p12"
    openssl("pkcs12", "-export", "-in", pair[0], "-inkey", pair[1], "-passout", "pass:secret", "-out", bundle)
    for command in (["certutil", "-N", "--empty-password"],
                    ["certutil", "-A", "-n", "ca", "-t", "C,,", "-i", authority.file],
                    ["pk12util", "-i", bundle, "-W", "secret"]):
        subprocess.run([*command, "-d", f"sql:{database}"], check=True, capture_output=True)


class Chromium:
    """What each browser does in its own way."""

    CERTIFICATES = ".pki/nssdb"

    def __init__(self, home, accepts_any_server):
        options = webdriver.ChromeOptions()
        options.accept_insecure_certs = accepts_any_server
        for argument in ("--headless", f"--window-size={WIDE},{HEIGHT + 200}", f"--user-data-dir={home}/profile",
                         "--no-proxy-server", "--disable-background-networking", "--disable-component-update", "--disable-gpu",
                         "--disable-dev-shm-usage", "--hide-scrollbars",
                         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"):
            options.add_argument(argument)
        if os.geteuid() == 0:
            options.add_argument("--no-sandbox")  # Chromium does not start as root otherwise.
        options.set_capability("goog:loggingPrefs", {"browser": "SEVERE"})
        any_certificate = {"https://127.0.0.1:*,*": {"setting": {"filters": [{}]}}}  # instead of the dialog that asks for one
        options.add_experimental_option("prefs", {
            "profile.content_settings.exceptions.auto_select_certificate": any_certificate,
            "profile.default_content_setting_values.automatic_downloads": 1,
            "download.default_directory": f"{home}/downloads"})
        service = ChromiumService(shutil.which("chromedriver"), env={**os.environ, "HOME": str(home)})
        self.driver = webdriver.Chrome(service=service, options=options)

    def new_errors(self):
        return [entry["message"] for entry in self.driver.get_log("browser") if entry["source"] != "network"]

    def set_size(self, width, height):
        metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", metrics)

    def set_color_scheme(self, scheme):
        features = [{"name": "prefers-color-scheme", "value": scheme}]
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": features})

    def picture(self):
        return base64.b64decode(self.driver.execute_cdp_cmd("Page.captureScreenshot", {"captureBeyondViewport": True})["data"])


class Firefox:
    CERTIFICATES = "profile"

    def __init__(self, home, accepts_any_server):
        (home / "profile").mkdir(exist_ok=True)
        options = webdriver.FirefoxOptions()
        options.binary_location = shutil.which("firefox-esr") or shutil.which("firefox")
        options.accept_insecure_certs = accepts_any_server
        options.set_capability("unhandledPromptBehavior", "dismiss")  # It shows an alert for a download that fails early.
        for argument in ("-headless", "-profile", f"{home}/profile"):
            options.add_argument(argument)
        for name, value in {"security.default_personal_cert": "Select Automatically", "network.proxy.type": 0,
                            "network.dns.disabled": True, "devtools.jsonview.enabled": False, "browser.download.folderList": 2,
                            "browser.download.dir": f"{home}/downloads", "browser.download.alwaysOpenPanel": False}.items():
            options.set_preference(name, value)
        service = FirefoxService(shutil.which("geckodriver"), service_args=["--allow-system-access"], log_path=f"{home}/log",
                                 env={**os.environ, "HOME": str(home)})
        self.driver = webdriver.Firefox(service=service, options=options)

    def in_window(self, script, *arguments):
        """Runs a script in the browser's own window, outside of the page."""
        with self.driver.context(self.driver.CONTEXT_CHROME):
            return self.driver.execute_script(script, *arguments)

    def new_errors(self):
        return self.in_window("""
            const errors = Services.console.getMessageArray().filter((one) => one instanceof Ci.nsIScriptError &&
              one.flags === Ci.nsIScriptError.errorFlag && /^https?:/.test(one.sourceName));
            Services.console.reset();
            return errors.map((one) => one.message);""")

    def set_size(self, width, height):
        self.in_window("gBrowser.selectedBrowser.style.cssText = arguments[0]",
                       f"min-width: {width}px; max-width: {width}px; min-height: {height}px; max-height: {height}px")

    def set_color_scheme(self, scheme):
        self.in_window("Services.prefs.setIntPref('layout.css.prefers-color-scheme.content-override', arguments[0])",
                       ("dark", "light").index(scheme))

    def picture(self):
        return self.driver.get_full_page_screenshot_as_png()


class Browser:
    """A browser with a profile of its own. It trusts `authority` and presents the certificate `pair` to 127.0.0.1."""

    def __init__(self, authority=None, pair=None, accepts_any_server=False):
        kind = {"chromium": Chromium, "firefox": Firefox}[os.environ.get("BROWSER") or "chromium"]
        self.home = Path(tempfile.mkdtemp(prefix="etcd-browser-"))
        self.downloads = self.home / "downloads"
        self.downloads.mkdir()
        if authority:
            import_certificates(self.home / kind.CERTIFICATES, authority, pair)
        self.engine = kind(self.home, accepts_any_server)
        self.driver = self.engine.driver
        self.driver.set_page_load_timeout(WAIT_SECONDS)
        self.seen_errors = []
        self.size = None
        self.set_size(WIDE)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.driver.quit()
        shutil.rmtree(self.home, ignore_errors=True)

    def reset(self):
        """Leaves one empty tab, without a login and without downloads."""
        for handle in self.driver.window_handles[1:]:
            self.driver.switch_to.window(handle)
            self.driver.close()
        self.driver.switch_to.window(self.driver.window_handles[0])
        self.run("try { sessionStorage.clear(); localStorage.clear(); } catch {}")  # An empty tab has no storage.
        self.driver.delete_all_cookies()
        self.driver.get("about:blank")
        self.set_size(WIDE)
        for file in self.downloads.iterdir():
            file.unlink()

    # --- reading the page
    def run(self, script, *arguments):
        return self.driver.execute_script(script, *arguments)

    def all(self, selector, attribute=None):
        """The text, or an attribute, of each matching element."""
        return self.run("return [...document.querySelectorAll(arguments[0])]"
                        ".map((one) => arguments[1] ? one.getAttribute(arguments[1]) : one.textContent)", selector, attribute)

    def text(self, selector="body"):
        """What the user sees in the matching elements: without hidden parts, and with plain spaces."""
        return self.run("return [...document.querySelectorAll(arguments[0])].filter((one) => one.checkVisibility())"
                        ".map((one) => one.innerText).join('\\n')", selector).replace("\u00a0", " ")

    def overflows(self):
        return self.run("return document.documentElement.scrollWidth > innerWidth")

    def errors(self):
        """Those of scripts and of the content security policy so far; refused calls do not count."""
        self.seen_errors += self.engine.new_errors()
        return self.seen_errors

    def take_errors(self):
        errors, self.seen_errors = self.errors(), []
        return errors

    # --- waiting
    def wait_until(self, what, condition, seconds=WAIT_SECONDS):
        """As harness.wait_until; a failure shows the page."""
        try:
            return harness.wait_until(what, condition, seconds)
        except AssertionError as error:
            raise AssertionError(f"{error}\nthe page: {self.text()[:3000]!r}\nerrors: {self.errors()}") from None

    def wait_for(self, selector, text="", seconds=WAIT_SECONDS):
        self.wait_until(f"{text!r} in {selector}", lambda: any(text in found for found in self.all(selector)), seconds)

    def wait_for_no(self, selector, text="", seconds=WAIT_SECONDS):
        self.wait_until(f"no {text!r} in {selector}", lambda: not any(text in found for found in self.all(selector)), seconds)

    def downloaded(self, pattern="*"):
        """The path of a complete download whose name matches."""
        def look():
            if any(file.suffix in (".crdownload", ".part") or file.name.startswith(".") for file in self.downloads.iterdir()):
                return None
            return next((file for file in self.downloads.glob(pattern) if file.stat().st_size), None)
        return self.wait_until(f"the download of {pattern}", look)

    # --- acting
    def open(self, server, address=""):
        """`server` is a member or a PageProxy. If the console is open there, only the address changes, as with a link."""
        self.driver.get(f"{server.client_url}/ui/#/{address}")

    def find(self, selector, label="", within=None):
        """Waits for a visible element by its text, label, name or placeholder. `within` is a selector of its ancestor."""
        return self.wait_until(f"{label!r} in {selector}", lambda: self.run(FIND, selector, label, within))

    def use(self, selector, label, within, act):
        def attempt():
            with contextlib.suppress(*NOT_READY):
                if element := self.run(FIND, selector, label, within):
                    act(element)
                    return True
            return False
        self.wait_until(f"a usable {label!r} in {selector}", attempt)

    def click(self, label, within=None):
        """A link, button, summary or checkbox; see find()."""
        self.use(CLICKABLE, label, within, lambda element: element.click())

    def point_at(self, selector):
        webdriver.ActionChains(self.driver).move_to_element(self.find(selector)).perform()

    def press(self, *keys):
        """Sends keys to whatever has the focus."""
        webdriver.ActionChains(self.driver).send_keys(*keys).perform()

    def is_in_sight(self, selector):
        return self.run("const { top, left } = document.querySelector(arguments[0]).getBoundingClientRect();"
                        "return Boolean(document.elementFromPoint(left + 4, top + 4)?.closest(arguments[0]))", selector)

    def watch_new_buttons(self):
        """From now on, new_buttons() gives the label of each button that appears, and whether it is disabled at first."""
        self.run("""
            window.new_buttons = [];
            const added = (records) => records.flatMap((record) => [...record.addedNodes])
              .filter((node) => node.querySelectorAll)
              .flatMap((node) => (node.matches('button') ? [node] : [...node.querySelectorAll('button')]));
            new MutationObserver((records) => new_buttons.push(...added(records).map((one) => [one.textContent, one.disabled])))
              .observe(document.body, { childList: true, subtree: true });""")

    def new_buttons(self):
        return {(label, is_disabled) for label, is_disabled in self.run("return new_buttons")}

    def type(self, label, text, within=None):
        """Replaces the text of a field by typing; see find(). A "\\n" presses Enter."""
        def replace(field):
            field.send_keys(Keys.CONTROL, "a")  # In Firefox, only the end of a call releases Control.
            field.send_keys(text.replace("\n", Keys.ENTER) or Keys.BACKSPACE)
        self.use("input, textarea", label, within, replace)

    def log_in(self, name, password):
        self.type("name", name, within=".login")
        self.type("password", password, within=".login")
        self.click("Log in", within=".login")

    # --- looks
    def set_size(self, width, height=HEIGHT):
        """Of the page, without the browser's own bars."""
        if self.size != (width, height):
            self.engine.set_size(width, height)
            harness.wait_until("the new width", lambda: self.run("return innerWidth") == width)
            self.size = (width, height)

    def set_color_scheme(self, scheme):
        self.engine.set_color_scheme(scheme)
        harness.wait_until(scheme, lambda: self.run(f"return matchMedia('(prefers-color-scheme: {scheme})').matches"))

    def screenshot(self, name):
        """Saves the whole page as NAME-WIDTH-SCHEME.png: narrow and wide, dark and light."""
        if not os.environ.get("SCREENSHOTS"):
            return
        folder, size = Path(os.environ["SCREENSHOTS"]), self.size
        folder.mkdir(parents=True, exist_ok=True)
        for width in (NARROW, WIDE):
            self.set_size(width)
            for scheme in ("dark", "light"):
                self.set_color_scheme(scheme)
                (folder / f"{name}-{width}-{scheme}.png").write_bytes(self.engine.picture())
        self.set_size(*size)


class BrowserTest(unittest.TestCase):
    """The tests of a class share `browser`. Each starts in an empty tab, and fails if a script had an error."""

    @classmethod
    def start_browser(cls):
        return Browser()

    @classmethod
    def setUpClass(cls):
        cls.browser = cls.enterClassContext(cls.start_browser())

    def setUp(self):
        self.addCleanup(self.leave_page)

    def leave_page(self):
        errors = self.browser.take_errors()
        self.browser.reset()
        self.browser.take_errors()  # Leaving a page cuts its requests.
        self.assertEqual(errors, [])


class ConsoleTest(BrowserTest):
    """They also share `member`, which has the flags FLAGS. Each test has its own `proxy` to it, which open() goes through."""

    FLAGS = ()

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.member = cls.enterClassContext(harness.Member(*cls.FLAGS))

    def setUp(self):
        self.proxy = self.enterContext(PageProxy(self.member))
        self.addCleanup(self.revive_member)
        super().setUp()

    def revive_member(self):
        if self.member.runs():
            self.member.resume()
        else:
            self.member.start()

    def open(self, address=""):
        self.browser.open(self.proxy, address)
