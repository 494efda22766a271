// How the program was called, and so whether it prints for a person or in Go etcd's formats.
#pragma once

#include <string>
#include <string_view>

namespace cli {

// Records the word after `etcd`, such as "ctl". main() calls it at most once, before any thread starts.
void set_typed_mode(std::string_view mode);
bool is_mode_typed();

// Returns `text` with its commands in the spelling that the user chose. After `etcd MODE`, "etcdctl get" becomes "etcd ctl
// get", and likewise for etcdutl and benchmark. After `etcd snapshot`, "etcdutl snapshot status" becomes "etcd snapshot
// status". A name in the middle of a sentence or a path is no command.
std::string as_typed(std::string_view text);

// True if the program was called as `etcd MODE` and `descriptor` is a terminal. An explicit format takes precedence, so callers
// check their own flag and its variable first.
bool prints_for_reading(int descriptor);

}  // namespace cli
