#include <ostream>

#include "cluster/config.h"
#include "cluster/version.h"
#include "modes/utl/commands.h"

namespace cli::utl {

std::unique_ptr<Command> make_version_command() {
  auto command = std::make_unique<Command>("version", "Shows the version of this program");
  command->run = [](const Invocation& invocation) {
    invocation.terminal.out << "etcdutl version: " << cluster::kVersion << "\nAPI version: " << cluster::kMinorVersion << "\n"
                            << cluster::release_line();
    return Exit();
  };
  return command;
}

}  // namespace cli::utl
