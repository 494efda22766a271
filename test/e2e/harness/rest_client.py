"""A client of the REST API."""

import http.client
import json

import harness


class Client:
    """One keep-alive connection; responses are (status, headers, body)."""

    def __init__(self, member):
        self.connection = http.client.HTTPConnection(member.client_url.split("//")[1], timeout=harness.COMMAND_SECONDS_MAX)

    def request(self, method, path, body=None, **headers):
        self.connection.request(method, path, body, {name.replace("_", "-"): value for name, value in headers.items()})
        response = self.connection.getresponse()
        return response.status, response.headers, response.read()

    def get(self, path, **headers):
        return self.request("GET", path, **headers)

    def put(self, path, body, **headers):
        return self.request("PUT", path, body, **headers)

    def json(self, path, **headers):
        status, _, body = self.get(path, **headers)
        assert status == 200, (path, status, body)
        return json.loads(body)
