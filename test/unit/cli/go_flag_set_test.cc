#include "cli/go_flag_set.h"

#include <doctest/doctest.h>

#include "base/flags.h"

namespace cli {
namespace {

using base::Status;

// One string flag and one boolean flag, with their parsed values.
struct Probe {
  std::string name;
  bool on = false;
  GoFlagSet flags;

  Probe() {
    flags.add({"name", false, [this](std::string_view value) {
                 name = value;
                 return Status();
               }});
    flags.add({"on", true, [this](std::string_view value) {
                 const base::Result<bool> parsed = base::flags::parse_bool(value);
                 if (parsed.ok()) on = *parsed;
                 return parsed.status();
               }});
  }
  GoFlagSet::Parsed parse(std::vector<std::string> args) { return flags.parse(args); }
};

TEST_CASE("one-dash flags: the forms that Go accepts") {
  struct Row {
    const char* rule;
    std::vector<std::string> args;
    const char* name;
    bool on;
    std::vector<std::string> rest;
  };
  for (const Row& row :
       {Row{"two dashes, two words", {"--name", "a"}, "a", false, {}}, Row{"one dash, equals", {"-name=a"}, "a", false, {}},
        Row{"empty value", {"--name="}, "", false, {}}, Row{"value with equals", {"--name=a=b"}, "a=b", false, {}},
        Row{"a value may look like a flag", {"--name", "--on"}, "--on", false, {}},
        Row{"of either spelling", {"-name", "-on"}, "-on", false, {}},
        Row{"even both dashes", {"-name=--", "--on=t"}, "--", true, {}},
        Row{"empty value, then a switch", {"-name=", "-on"}, "", true, {}},
        Row{"last wins", {"--name=a", "--name=b"}, "b", false, {}}, Row{"switch alone", {"--on"}, "", true, {}},
        Row{"switch off", {"--on", "--on=F"}, "", false, {}},
        Row{"a switch takes no second word", {"--on", "false"}, "", true, {"false"}},
        Row{"plain word ends", {"x", "--on"}, "", false, {"x", "--on"}},
        Row{"dash alone is a word", {"-", "--on"}, "", false, {"-", "--on"}},
        Row{"two dashes end", {"--on", "--", "--name=a"}, "", true, {"--name=a"}}}) {
    CAPTURE(row.rule);
    Probe probe;
    const GoFlagSet::Parsed parsed = probe.parse(row.args);
    CHECK(parsed.outcome == GoFlagSet::Outcome::kOk);
    CHECK(probe.name == row.name);
    CHECK(probe.on == row.on);
    CHECK(parsed.rest == row.rest);
  }
}

TEST_CASE("one-dash flags: errors and their texts") {
  struct Row {
    std::vector<std::string> args;
    const char* error;
  };
  for (const Row& row :
       {Row{{"--foo"}, "flag provided but not defined: -foo"}, Row{{"-foo=1"}, "flag provided but not defined: -foo"},
        Row{{"--name"}, "flag needs an argument: -name"}, Row{{"---name=a"}, "bad flag syntax: ---name=a"},
        Row{{"--=a"}, "bad flag syntax: --=a"}, Row{{"-=a"}, "bad flag syntax: -=a"},
        Row{{"-1"}, "flag provided but not defined: -1"}, Row{{"--name=a", "-name"}, "flag needs an argument: -name"},
        Row{{"--on=maybe"}, "invalid boolean value \"maybe\" for -on: parse error"}}) {
    Probe probe;
    const GoFlagSet::Parsed parsed = probe.parse(row.args);
    CHECK(parsed.outcome == GoFlagSet::Outcome::kError);
    CHECK(parsed.error == row.error);
  }
  for (const char* help : {"-h", "--help", "-h=1"}) CHECK(Probe().parse({help}).outcome == GoFlagSet::Outcome::kHelp);
}

TEST_CASE("one-dash flags: reports which flags were set") {
  Probe probe;
  CHECK(probe.parse({"--on=false"}).outcome == GoFlagSet::Outcome::kOk);
  CHECK(probe.flags.is_set("on"));
  CHECK(!probe.flags.is_set("name"));
  CHECK(!probe.flags.set("on", "x").ok());
}

}  // namespace
}  // namespace cli
