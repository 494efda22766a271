#include "cli/arguments.h"

#include <doctest/doctest.h>

#include <utility>
#include <vector>

#include "base/text/split.h"

namespace cli {

namespace {

// The flags as name=value, the positional arguments in brackets, and what is wrong.
std::string arguments_outline(const char* line, Dashes dashes, Positionals positionals) {
  const std::vector<KnownFlag> flags{{"name", 'n', false}, {"all", 'a', true}};
  const Arguments read = read_arguments(flags, base::split(line, ' '), dashes, positionals);
  std::string text;
  for (const Arguments::Value& value : read.values) text += flags[value.flag].name + "=" + value.text + ";";
  for (const std::string& word : read.positional) text += "[" + word + "]";
  return text + (read.unknown.empty() ? "" : "unknown " + read.unknown) + (read.lacks_value ? "no value" : "");
}

using ArgumentsRow = std::pair<const char*, const char*>;

}  // namespace

TEST_CASE("arguments: the syntax of spf13/pflag") {
  for (const ArgumentsRow& row : std::vector<ArgumentsRow>{{"--name x --name=y=z --name=", "name=x;name=y=z;name=;"},
                                                           {"-n x -ny -n=z -nk=v", "name=x;name=y;name=z;name=k=v;"},
                                                           {"-an x -any", "all=true;name=x;all=true;name=y;"},
                                                           {"--all false --all=false -a=0", "all=true;all=false;all=0;[false]"},
                                                           {"--name --all --name --", "name=--all;name=--;"},
                                                           {"x --all - -- --name", "all=true;[x][-][--name]"},
                                                           {"-n=", "name==;"},
                                                           {"--nam=1", "unknown --nam=1"},
                                                           {"-ax", "all=true;unknown -x"},
                                                           {"---all", "unknown ---all"},
                                                           {"-an", "all=true;no value"}}) {
    CHECK(arguments_outline(row.first, Dashes::kPosix, Positionals::kAnywhere) == row.second);
  }
}

TEST_CASE("arguments: the syntax of Go's flag package") {
  for (const ArgumentsRow& row : std::vector<ArgumentsRow>{{"-name x --name=y -name= -all", "name=x;name=y;name=;all=true;"},
                                                           {"-all x -name y", "all=true;[x][-name][y]"},
                                                           {"-- -all", "[-all]"},
                                                           {"-a", "unknown -a"},
                                                           {"-name", "no value"}}) {
    CHECK(arguments_outline(row.first, Dashes::kGo, Positionals::kLast) == row.second);
  }
}

}  // namespace cli
