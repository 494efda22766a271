#include "modes/snapshot/snapshot_main.h"

#include <cstdio>
#include <string_view>

#include "modes/ctl/ctl_main.h"
#include "modes/utl/utl_main.h"

namespace cli {

int snapshot_main(int argc, char** argv) {
  const int position = std::string_view(argv[1]) == "snapshot" ? 2 : 3;
  const std::string_view command = argc > position ? argv[position] : "--help";
  if (command == "--help" || command == "-h") {
    std::printf(
        "usage: etcd snapshot save FILE      save a snapshot of a running member\n"
        "       etcd snapshot restore FILE   create a data directory from a snapshot\n"
        "       etcd snapshot status FILE    print the hash, revision and size of a snapshot\n"
        "Each command lists its flags with --help.\n");
    return 0;
  }
  return command == "restore" || command == "status" ? utl_main(argc, argv) : ctl::ctl_main(argc, argv);
}

}  // namespace cli
