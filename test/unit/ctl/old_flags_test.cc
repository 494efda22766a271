#include "ctl/commands/old_flags.h"

#include <doctest/doctest.h>

#include <utility>
#include <vector>

#include "base/text/split.h"

namespace ctl {

TEST_CASE("old flags: only a whole flag of etcdctl 2 before -- counts") {
  using Row = std::pair<const char*, bool>;
  for (const Row& row :
       {Row{"--peers a get k", true}, Row{"get --ca-file=f k", true}, Row{"-C a", true}, Row{"-u=root", true},
        Row{"--no-sync", true}, Row{"--endpoint=a", true}, Row{"--endpoints=a", false}, Row{"put peers -", false},
        Row{"put k -- --peers", false}, Row{"--user=--peers", false}, Row{"-w json", false}}) {
    std::vector<std::string> words = base::split(row.first, ' ');
    std::vector<char*> arguments;
    for (std::string& word : words) arguments.push_back(word.data());
    CHECK_MESSAGE(has_old_flag(arguments) == row.second, row.first);
  }
}

}  // namespace ctl
