"""Keys, transactions and leases over the JSON gateway, with the revision of each write."""

import base64

from harness.auth_client import User, text


def plain(encoded):
    return base64.b64decode(encoded).decode()


def span_of(prefix):
    end = prefix[:-1] + chr(ord(prefix[-1]) + 1) if prefix else "\0"
    return {"key": text(prefix or "\0"), "range_end": text(end)}


def put_of(key, value, lease=0):
    return {"request_put": {"key": text(key), "value": text(value), "lease": lease}}


def delete_of(key):
    return {"request_delete_range": {"key": text(key)}}


class KeyStore:
    def __init__(self, member, user=None):
        self.call = (user or User(member)).call

    def revision(self):
        return int(self.call("kv/range", key=text("a"))["header"]["revision"])

    def txn(self, *operations):
        return int(self.call("kv/txn", success=operations)["header"]["revision"])

    def put(self, key, value="v", lease=0):
        return self.txn(put_of(key, value, lease))

    def put_all(self, values, per_txn=128):
        puts = [put_of(key, value) for key, value in values.items()]
        return [self.txn(*puts[at:at + per_txn]) for at in range(0, len(puts), per_txn)][-1]

    def delete(self, key):
        return self.txn(delete_of(key))

    def delete_prefix(self, prefix):
        return self.txn({"request_delete_range": span_of(prefix)})

    def grant(self):
        return int(self.call("lease/grant", TTL=3600)["ID"])

    def revoke(self, lease):
        return int(self.call("lease/revoke", ID=lease)["header"]["revision"])

    def compact(self, revision):
        self.call("kv/compaction", revision=revision, physical=True)

    def pairs(self, prefix=""):
        """key -> (value, lease)"""
        found = self.call("kv/range", **span_of(prefix)).get("kvs", [])
        return {plain(pair["key"]): (plain(pair.get("value", "")), int(pair.get("lease", 0))) for pair in found}

    def values(self, prefix=""):
        return {key: value for key, (value, _) in self.pairs(prefix).items()}
