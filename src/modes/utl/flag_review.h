// Reviews the command line or configuration file of a Go member for `etcdutl rehearse`: what this program would refuse or
// ignore. Reads only the configuration file, and not the files that the flags name. Reconfigures the log to print nothing.
#pragma once

#include <string>
#include <vector>

#include "modes/server/flags.h"

namespace cli::utl {

struct FlagReview {
  std::vector<std::string> variables, arguments;  // as given, without the program
  std::string config_file;
  std::vector<std::string> refused;    // an error message each
  std::vector<std::string> no_effect;  // "--name", or a key of the file
  std::string name, data_dir;
  bool enable_v2 = false;
  // Its set_explicitly lacks the flags of the command line: Go etcd refuses those that it does not know, so none is a leftover.
  cluster::Config config;
};

// `words`: as in a shell, optional NAME=value assignments, then the optional program, then its flags.
FlagReview review_flags(const std::vector<std::string>& words, const ReadFile& read_file = read_config_file);

}  // namespace cli::utl
