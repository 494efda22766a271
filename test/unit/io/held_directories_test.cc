#include "io/held_directories.h"

#include <doctest/doctest.h>

#include <filesystem>

#include "io/real_disk.h"
#include "io/tree.h"
#include "unit/backup/temporary_folder.h"

namespace held_directories_test {
namespace {

namespace fs = std::filesystem;
using Names = std::vector<std::string>;

struct HeldTree {
  HeldTree() {
    REQUIRE(io::make_dirs(disk, store).ok());
    REQUIRE(io::write_file_durably(disk, store + "/a", "ours").ok());
  }

  const backup::TemporaryFolder folder;
  const std::string data = folder.path + "/data", store = data + "/store", old = folder.path + "/old";
  const std::shared_ptr<io::HeldDirectories> held =
      std::make_shared<io::HeldDirectories>(Names{data + "/", data + "//./store"});
  io::RealDisk disk{held}, by_path;
};

TEST_CASE("held directories: calls follow a moved directory, and leave its replacement alone") {
  HeldTree tree;
  CHECK(tree.held->check_in_place().ok());
  fs::rename(tree.data, tree.old);
  CHECK_FALSE(tree.held->is_replaced(tree.store));
  CHECK(tree.held->check_in_place().text() == tree.data + " was moved or deleted");
  fs::copy(tree.old, tree.data, fs::copy_options::recursive);
  CHECK(tree.held->is_replaced(tree.store));

  CHECK(io::write_file_durably(tree.disk, tree.store + "/b", "later").ok());
  CHECK(io::make_dirs(tree.disk, tree.store + "/c/d").ok());
  CHECK(tree.disk.remove_dir(tree.store + "/c/d").ok());
  CHECK(tree.disk.unlink(tree.store + "/a").ok());
  CHECK(tree.disk.free_bytes(tree.store + "/c").ok());
  CHECK(*tree.disk.list(tree.store) == Names{"b", "c"});
  CHECK(*tree.by_path.list(tree.old + "/store") == Names{"b", "c"});
  CHECK(*tree.by_path.list(tree.store) == Names{"a"});
}

TEST_CASE("held directories: a deleted one is not created again") {
  for (const bool is_whole : {false, true}) {
    HeldTree tree;
    const std::string& deleted = is_whole ? tree.data : tree.store;
    fs::remove_all(deleted);
    CHECK_FALSE(tree.disk.make_dir(deleted).ok());
    CHECK_FALSE(io::make_dirs(tree.disk, tree.store + "/inner").ok());
    CHECK(io::write_file_durably(tree.disk, tree.store + "/b", "").code() == base::Code::kNotFound);
    CHECK_FALSE(fs::exists(deleted));
  }
}

TEST_CASE("held directories: the disk's own rename or removal frees the path") {
  HeldTree tree;
  REQUIRE(tree.disk.rename(tree.store, tree.store + ".aside").ok());
  for (int round = 0; round < 2; ++round) {
    CHECK(tree.disk.stat(tree.store).status().code() == base::Code::kNotFound);
    REQUIRE(io::make_dirs(tree.disk, tree.store).ok());
    REQUIRE(io::write_file_durably(tree.disk, tree.store + "/b", "").ok());
    CHECK(tree.held->holds(tree.store));
    CHECK(tree.held->check_in_place().ok());
    CHECK(*tree.by_path.list(tree.store) == Names{"b"});
    REQUIRE(io::remove_tree(tree.disk, tree.data).ok());
  }
}

TEST_CASE("held directories: another directory under the name is neither renamed nor removed") {
  HeldTree tree;
  fs::rename(tree.store, tree.old);
  fs::create_directory(tree.store);
  CHECK_FALSE(tree.disk.rename(tree.store, tree.store + ".aside").ok());
  CHECK_FALSE(tree.disk.remove_dir(tree.store).ok());
  CHECK(fs::exists(tree.store));
}

}  // namespace
}  // namespace held_directories_test
