"""Reads prefix quotas and their refusals through etcdctl."""

import json

from harness.auth_client import User, text


def quotas(server, *arguments):
    listed = json.loads(server.ctl("quota", "list", "-w", "json", *arguments).stdout)["quotas"]
    return {quota["prefix"]: quota for quota in listed}


def exceeded(prefix):
    return f'etcdserver: quota exceeded for prefix "{prefix}"'


def refusal(member, key, value="v"):
    """The error text of a put; empty on success."""
    return User(member).refusal("kv/put", key=text(key), value=text(value)) or ""
