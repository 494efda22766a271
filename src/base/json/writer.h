// The one JSON writer: it escapes strings, and places commas, colons and brackets. By default the output has no white space.
// Pure; any thread. To read JSON, see document.h.
#pragma once

#include <concepts>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace base {

// How strings are escaped. Any parser reads all of these, but scripts and hashes see the bytes, and Go's encoders differ.
// Quotes, backslashes and the codes below 0x20 are always escaped.
struct JsonEscaping {
  enum class Extra : uint8_t {
    kNone,
    kHtml,      // < > & U+2028 U+2029
    kControls,  // what is_control() in base/text/utf8.h reports
  };
  enum class InvalidUtf8 : uint8_t {
    kReplaceSequences,  // U+FFFD for each stray byte or truncated sequence
    kReplaceBytes,      // U+FFFD for each byte
    kEscapeBytes,       // the escape sequence of U+FFFD for each byte
  };

  Extra extra = Extra::kNone;
  InvalidUtf8 invalid = InvalidUtf8::kReplaceSequences;
  std::string_view by_letter = "\b\f\n\r\t";  // the codes that are written as \n and not by number
};

// Go's encoding/json.
inline constexpr JsonEscaping kGoJson{JsonEscaping::Extra::kHtml, JsonEscaping::InvalidUtf8::kEscapeBytes};
// zap, the logger of Go etcd.
inline constexpr JsonEscaping kZapJson{JsonEscaping::Extra::kNone, JsonEscaping::InvalidUtf8::kEscapeBytes, "\n\r\t"};
// For user data that may be printed to a terminal.
inline constexpr JsonEscaping kTerminalJson{JsonEscaping::Extra::kControls, JsonEscaping::InvalidUtf8::kEscapeBytes, "\n\t"};

// Appends `text` in quotes.
void append_json_string(std::string& out, std::string_view text, const JsonEscaping& escaping = {});

// The caller makes the calls in the order of the text, and closes what it opens:
//   JsonWriter json;
//   json.begin_object().field("name", name).key("ids").begin_array();
//   for (const uint64_t id : ids) json.value(id);
//   return json.end_array().end_object().take();
class JsonWriter {
 public:
  // The output starts with `text`, which need not be JSON.
  explicit JsonWriter(const JsonEscaping& escaping = {}, std::string text = {}) : escaping_(escaping), out_(std::move(text)) {}

  // Puts each member and element on its own line, indented by `spaces` for each level, and a space after each colon.
  JsonWriter& indent(size_t spaces);

  JsonWriter& begin_object();
  JsonWriter& end_object();
  JsonWriter& begin_array();
  JsonWriter& end_array();
  // The name of the next value in an object.
  JsonWriter& key(std::string_view name);

  JsonWriter& value(std::string_view text);
  JsonWriter& value(const char* text) { return value(std::string_view(text)); }
  template <std::integral Number>
  JsonWriter& value(Number number) {
    if constexpr (std::same_as<Number, bool>) {
      return raw(number ? "true" : "false");
    } else {
      return raw(std::to_string(number));
    }
  }
  JsonWriter& base64(std::string_view bytes);
  JsonWriter& null() { return raw("null"); }
  // A value that is JSON already, such as a formatted fraction.
  JsonWriter& raw(std::string_view json);
  // An array of strings or integers.
  template <class Values>
  JsonWriter& array(const Values& values) {
    begin_array();
    for (const auto& item : values) value(item);
    return end_array();
  }

  template <class Value>
  JsonWriter& field(std::string_view name, const Value& content) {
    return key(name).value(content);
  }
  // `"name":"text"`, or `"name_base64":"AP8="` if the bytes are not UTF-8.
  JsonWriter& bytes_field(std::string_view name, std::string_view bytes);

  // Puts the next value or closing bracket on a new line.
  JsonWriter& new_line();
  size_t size() const { return out_.size(); }  // of what take() would return
  // Returns the text since the last take(). Writing may continue, so a long document can be sent in parts.
  std::string take() { return std::exchange(out_, {}); }

 private:
  void begin_value();
  void break_line();
  JsonWriter& open(char bracket);
  JsonWriter& close(char bracket);

  JsonEscaping escaping_;
  std::string out_;
  std::optional<size_t> indent_;
  size_t depth_ = 0;
  bool follows_key_ = false;
  bool needs_comma_ = false;
  bool needs_new_line_ = false;
};

// One string, integer or boolean field of flat_json().
class JsonMember {
 public:
  template <class Value>
  JsonMember(std::string_view name, const Value& value) : json_(JsonWriter().field(name, value).take()) {}
  const std::string& json() const { return json_; }

 private:
  std::string json_;
};

// An object without nested values: flat_json({{"revision", 5}, {"more", false}}).
std::string flat_json(std::initializer_list<JsonMember> members);

}  // namespace base
