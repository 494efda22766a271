#include "base/json/document.h"

#include <utility>

namespace base {

nlohmann::json parse_json(std::string_view text, nlohmann::json::parser_callback_t keep) {
  return nlohmann::json::parse(text, std::move(keep), /*allow_exceptions=*/false);
}

bool is_json(std::string_view text) { return nlohmann::json::accept(text); }

std::string string_field(const nlohmann::json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_string() ? found->get<std::string>() : std::string();
}

std::string dump_json(const nlohmann::json& value, int indent) {
  return value.dump(indent, ' ', false, nlohmann::json::error_handler_t::replace);
}

}  // namespace base
