"""Fills a member's saved index, and finds and damages its files."""

import base64
import json
import re

KEYS = 10_500  # enough for a stopping member to save its index


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def count(member):
    return int(re.search(r'"Count" : (\d+)', member.ctl("get", "", "--from-key", "--count-only", "-w", "fields").stdout)[1])


def transact(member, operations):
    code, _, body = member.get("/v3/kv/txn", "POST", json.dumps({"success": operations}))
    assert code == 200, body
    return int(json.loads(body)["header"]["revision"])


def put(key):
    return {"request_put": {"key": encoded(key), "value": encoded("v")}}


def index_files(member):
    return sorted((member.data_dir / "member").glob("index-*"))


def flip_a_byte(path):
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 1
    path.write_bytes(data)
