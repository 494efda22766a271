"""A client of a whole cluster over the JSON gateway: asks one member, and when that does not answer well the next, until one
does. Standard library only; one thread at a time."""

import http.client
import json
import time

import harness

DENIED = "etcdserver: permission denied"
REFUSED = (DENIED, "etcdserver: permission is not granted to the role")
PAUSE_SECONDS = 0.01  # after a failure; a port that refuses does so at once


class RetryingClient:
    """`endpoints()` gives the members' client URLs; `first` which of them is asked first. `user`: name and password; it logs in
    again when a member does not take its token, and does not ask again for what is refused to it."""

    def __init__(self, endpoints, first=0, try_seconds=8, request_seconds=30, credentials=None, user=None):
        self.endpoints, self.turn, self.credentials = endpoints, first, credentials
        self.try_seconds, self.request_seconds = try_seconds, request_seconds
        self.tries = self.failed = 0
        self.longest = 0.0  # seconds a request took that was answered
        self.connection = None
        self.user, self.token = user, None

    def ask(self, path, body):
        """The answer as an object; None: none in `request_seconds`. A request may have been done more than once by then."""
        began = time.monotonic()
        while time.monotonic() - began < self.request_seconds:
            self.tries += 1
            try:
                if self.connection is None:
                    urls = self.endpoints()
                    url = urls[self.turn % len(urls)]
                    self.connection = harness.http_connection(url, self.try_seconds, self.credentials)
                if self.user and not self.token:
                    name, password = self.user
                    self.token = self.post("/v3/auth/authenticate", {"name": name, "password": password})[1].get("token")
                status, answer = self.post(path, body)
                if status == 200 or answer.get("message") in REFUSED:
                    self.longest = max(self.longest, time.monotonic() - began)
                    return answer
                self.token = None
            except (OSError, http.client.HTTPException, ValueError):
                time.sleep(PAUSE_SECONDS)
            self.close()
            self.turn += 1
        self.failed += 1
        return None

    def post(self, path, body):
        self.connection.request("POST", path, json.dumps(body), {"Authorization": self.token} if self.token else {})
        response = self.connection.getresponse()
        return response.status, json.loads(response.read())

    def close(self):
        if self.connection is not None:
            self.connection.close()
        self.connection = None
