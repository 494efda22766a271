// POST /ui/import: checks or imports one piece of a file, by the rules of `etcdctl import` (client/transfer/records.h). The
// member keeps nothing between requests, so a file of any size costs the memory of one piece. The page sends the whole file
// twice: first to check it, then with `write`. Owner: core loop.
//
//   body      the file from the start of a line on, cut anywhere
//   query     prefix (base64), encoding, line (the number of the first), and the switches leased, write and last (the body
//             reaches the end of the file); checked_at: keys that were written after this revision are left alone
//   response  {"bytes": how many were done, "line": the number of the next, "next_bytes": how many to send from there,
//              "keys": {"new": {"count": 2, "names": [some, in base64]}, ...}, "error": why it stopped, if it did,
//              "revision": of its first read, "selected": [[line, key, effect], ...] for the records that a check compared}
//
// The counts are of lines. By `selected`, the page finds the keys that a file repeats, and blanks their earlier lines.
// The counts are valid with an error too. They leave out the transaction that failed, whose outcome may be unknown.
#pragma once

#include <memory>

#include "rpc/server.h"
#include "web/http_access.h"
#include "web/transfer/transfer.h"

namespace web {

// `headers` are added to the response.
void serve_import(const TransferParts& parts, std::shared_ptr<rpc::HttpCall> call, const Target& target, rpc::Metadata headers);

}  // namespace web
