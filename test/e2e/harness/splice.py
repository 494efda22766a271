"""The byte copying of the tests' TCP relays and tunnels."""

import contextlib
import socket
import threading


def shut(connection):
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


def splice(client, server, may_pass=lambda: True):
    """Copies in both directions until either side ends, then ends the other. `may_pass` is called before each piece is sent
    on. It may block, and False ends both connections."""
    def copy(source, sink):
        with contextlib.suppress(OSError):
            while (data := source.recv(1 << 20)) and may_pass():
                sink.sendall(data)
        shut(sink)
    threading.Thread(target=copy, args=(client, server), daemon=True).start()
    copy(server, client)
