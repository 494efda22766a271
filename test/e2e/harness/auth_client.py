"""Users, roles and tokens over the JSON gateway, which real etcd has too."""

import base64
import json

import harness


def text(key):
    return base64.b64encode(key.encode()).decode()


class Refused(Exception):
    """An error response and its text."""


class User:
    """Calls to one member as one user; unauthenticated if no name is given."""

    def __init__(self, member, name=None, password=None):
        self.member, self.name, self.password = member, name, password
        self.token = None
        if name:
            self.log_in()

    def log_in(self):
        self.token = None
        self.token = self.call("auth/authenticate", name=self.name, password=self.password)["token"]

    def at(self, member):
        """The same token at another member."""
        other = User(member)
        other.token = self.token
        return other

    def headers(self):
        return {"Authorization": self.token} if self.token else {}

    def call(self, path, **body):
        code, _, answer = self.member.get("/v3/" + path, "POST", json.dumps(body), self.headers())
        answer = json.loads(answer)
        if code != 200:
            raise Refused(answer["message"])
        return answer

    def refusal(self, path, **body):
        """The error text, or None on success."""
        try:
            self.call(path, **body)
        except Refused as refused:
            return str(refused)
        return None

    def put(self, key, value="v"):
        return self.call("kv/put", key=text(key), value=text(value))

    def get(self, key):
        pairs = self.call("kv/range", key=text(key)).get("kvs", [])
        return base64.b64decode(pairs[0]["value"]).decode() if pairs else None

    def add_user(self, name, *roles, password=None):
        self.call("auth/user/add", name=name, password=password or name)
        for role in roles:
            self.call("auth/user/grant", user=name, role=role)

    def grant(self, role, permission, key, range_end=""):
        self.call("auth/role/grant", name=role, perm={"permType": permission, "key": text(key), "range_end": text(range_end)})

    def revoke(self, role, key, range_end=""):
        self.call("auth/role/revoke", role=role, key=text(key), range_end=text(range_end))

    def watch(self, key, range_end=""):
        return Watch(self, {"create_request": {"key": text(key), "range_end": text(range_end)}})


class Watch:
    """The responses of one watch, in order of arrival."""

    def __init__(self, user, request):
        self.connection = harness.http_connection(user.member.client_url, 20, user.member.credentials)
        self.connection.request("POST", "/v3/watch", json.dumps(request), user.headers())
        self.response = self.connection.getresponse()

    def next(self):
        return json.loads(self.response.readline())["result"]

    def close(self):
        self.connection.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


def enable(member):
    """Creates user root with password root and enables authentication. Returns root."""
    anonymous = User(member)
    anonymous.add_user("root")
    anonymous.call("auth/role/add", name="root")
    anonymous.call("auth/user/grant", user="root", role="root")
    anonymous.call("auth/enable")
    return User(member, "root", "root")
