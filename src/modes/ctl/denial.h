// `permission denied` for a person. The server names neither the user nor the key, so they come from the command line.
#pragma once

#include <string>

#include "modes/ctl/session.h"

namespace ctl {

// What the command works on, such as `key "a"`; empty if its arguments name no key.
std::string keys_text(const Invocation& invocation);
// Empty if `failure` is another error. Reads the client's certificate file.
std::string denial_text(const Exit& failure, const GlobalFlags& flags);

}  // namespace ctl
