// The file that marks a store as diverged.
#include "datadir/repair/divergence_mark.h"

#include <doctest/doctest.h>

#include "io/disk_wrappers.h"
#include "io/mem_disk.h"

namespace {

class FailingStatDisk final : public io::ForwardingDisk {
 public:
  using ForwardingDisk::ForwardingDisk;
  base::Result<io::FileInfo> stat(const std::string&) override {
    return base::Status(base::Code::kInternal, "input/output error");
  }

 private:
  std::unique_ptr<io::File> wrap(std::unique_ptr<io::File> file) override { return file; }
};

}  // namespace

TEST_CASE("divergence mark: any text counts, and an I/O error is no mark") {
  io::MemDisk disk;
  CHECK_FALSE(datadir::read_divergence_mark(disk, "/member").has_value());
  CHECK(datadir::write_divergence_mark(disk, "/member", "no store").code() == base::Code::kNotFound);
  REQUIRE(io::make_dirs(disk, "/member/store").ok());
  REQUIRE(datadir::write_divergence_mark(disk, "/member", "any text").ok());
  CHECK(datadir::read_divergence_mark(disk, "/member").value() == "any text");
  REQUIRE(datadir::write_divergence_mark(disk, "/member", "").ok());
  CHECK(datadir::read_divergence_mark(disk, "/member").has_value());
  REQUIRE(datadir::remove_divergence_mark(disk, "/member").ok());
  CHECK_FALSE(datadir::read_divergence_mark(disk, "/member").has_value());
  FailingStatDisk failing(disk);
  CHECK_FALSE(datadir::read_divergence_mark(failing, "/member").has_value());
}
