// HMAC-SHA256 over a list of strings. Each is prefixed with its length, so that different lists give different inputs. Pure.
#pragma once

#include <initializer_list>
#include <string>
#include <string_view>

namespace auth {

std::string mac(std::string_view key, std::initializer_list<std::string_view> texts);

}  // namespace auth
