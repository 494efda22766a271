#include "modes/ctl/commands/old_flags.h"

#include <doctest/doctest.h>

#include <utility>
#include <vector>

#include "base/text/split.h"

namespace ctl {

TEST_CASE("old flags: only a whole flag of etcdctl 2 before -- counts") {
  using Case = std::pair<const char*, bool>;
  for (const Case& row :
       {Case{"--peers a get k", true}, Case{"get --ca-file=f k", true}, Case{"-C a", true}, Case{"-u=root", true},
        Case{"--no-sync", true}, Case{"--endpoint=a", true}, Case{"--endpoints=a", false}, Case{"put peers -", false},
        Case{"put k -- --peers", false}, Case{"--user=--peers", false}, Case{"-w json", false}}) {
    std::vector<std::string> words = base::split(row.first, ' ');
    std::vector<char*> arguments;
    for (std::string& word : words) arguments.push_back(word.data());
    CHECK_MESSAGE(has_old_flag(arguments) == row.second, row.first);
  }
}

}  // namespace ctl
