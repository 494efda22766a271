"""A member with TLS on its client port, and a client that asks it over a socket of its own."""

import http.client
import ssl

import harness

LOCAL = "DNS:localhost,IP:127.0.0.1"
REQUEST_SECONDS_MAX = 20


class TlsMember(harness.Member):
    def __init__(self, *flags):
        super().__init__(*flags, client_url=f"https://127.0.0.1:{harness.free_port()}")


def context_for(authority, pair=None, version=None):
    context = ssl.create_default_context(cafile=str(authority.file)) if authority else ssl._create_unverified_context()
    if pair:
        context.load_cert_chain(str(pair[0]), str(pair[1]))
    if version:
        context.minimum_version = context.maximum_version = version
    return context


def version_page(url, context):
    connection = http.client.HTTPSConnection(url.split("//")[1], context=context, timeout=REQUEST_SECONDS_MAX)
    try:
        connection.request("GET", "/version")
        return connection.getresponse().status
    finally:
        connection.close()
