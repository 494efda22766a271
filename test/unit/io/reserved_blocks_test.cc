// Whose the reserved blocks are, from recorded lines of /proc.
#include "io/reserved_blocks.h"

#include <doctest/doctest.h>
#include <sys/sysmacros.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>

TEST_CASE("reserved blocks: only the host's root has them, on an ext file system that names no other user") {
  struct Row {
    const char *rule, *uid_map, *mount;
    bool is_reserved;
  };
  constexpr const char* kHost = "         0          0 4294967295";
  std::string root = (std::filesystem::temp_directory_path() / "etcd-reserved-XXXXXX").string();
  REQUIRE(::mkdtemp(root.data()) != nullptr);
  std::filesystem::create_directories(root + "/proc/self");
  for (const Row& row : {
           Row{"ext4", kHost, "7:1 / /data rw,relatime shared:1 - ext4 /dev/loop1 rw", true},
           Row{"reserved for root by name", kHost, "7:1 / /data rw - ext3 /dev/loop1 rw,resuid=0", true},
           Row{"reserved for another user", kHost, "7:1 / /data rw - ext4 /dev/loop1 rw,resuid=65534,resgid=65534", false},
           Row{"a rootless container", "0 1000 1\n1 100000 65536", "7:1 / /data rw - ext4 /dev/loop1 rw", false},
           Row{"no map", "", "7:1 / /data rw - ext4 /dev/loop1 rw", false},
           Row{"btrfs", kHost, "7:1 / /data rw - btrfs /dev/loop1 rw,space_cache=v2", false},
           Row{"not listed", kHost, "7:11 / /data rw - ext4 /dev/loop11 rw", false},
       }) {
    const std::string rule = row.rule;
    CAPTURE(rule);
    std::ofstream(root + "/proc/self/uid_map") << row.uid_map << "\n";
    std::ofstream(root + "/proc/self/mountinfo") << "32 2 254:0 / / rw - ext4 /dev/vda rw\n40 32 " << row.mount << "\n";
    CHECK(io::is_reserved_for_root(makedev(7, 1), root) == row.is_reserved);
  }
  std::filesystem::remove_all(root);
}
