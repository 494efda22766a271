"""Stands in for a member that does not run: it answers for that member's proof at its peer URL."""

import hmac
import http.server
import threading


class StandIn(http.server.ThreadingHTTPServer):
    """A context manager. `headers` make a request to another member's peer port count as one of `member_id`, in hex.
    With `opens_streams` it also accepts Raft streams, as a peer that does not announce proofs, and sends nothing on them."""

    def __init__(self, member, member_id, opens_streams=False):
        proof = f"{member_id}.secret"
        digest = f"{member_id}.{hmac.digest(b'/members/proof/', proof.encode(), 'sha256').hex()}".encode()
        self.headers = {"X-Etcd-Member-Proof": proof, "X-Server-From": member_id}

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                if opens_streams and self.path.startswith("/raft/stream/"):
                    self.send_response(200)
                    for name in "X-Etcd-Cluster-ID", "X-Server-Version", "X-Etcd-Lineage":
                        self.send_header(name, self.headers[name])
                    self.end_headers()
                    self.rfile.read()
                    return
                self.send_response(200 if self.path.startswith("/members/proof/") else 503)
                self.send_header("Content-Length", str(len(digest)))
                self.end_headers()
                self.wfile.write(digest)

            def log_message(self, *_):
                pass
        super().__init__(("127.0.0.1", int(member.peer_url.rsplit(":", 1)[1])), Handler)
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
