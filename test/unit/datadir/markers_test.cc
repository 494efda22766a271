#include "datadir/markers.h"

#include <doctest/doctest.h>

#include "io/disk_wrappers.h"
#include "io/mem_disk.h"

namespace markers_test {
namespace {

using datadir::Exclusion;
using Kind = Exclusion::Kind;

struct Directory {
  const datadir::Markers& with(const std::string& name, const std::string& text) {
    REQUIRE(io::make_dirs(disk, "/d/member").ok());
    REQUIRE(io::write_file_durably(disk, "/d/member/" + name, text).ok());
    return markers;
  }

  io::MemDisk disk;
  const datadir::Markers markers{disk, "/d/member"};
};

TEST_CASE("markers: an exclusion is read back, and can be removed") {
  Directory directory;
  for (const Exclusion& exclusion :
       {Exclusion{Kind::kCopy, "why"}, Exclusion{Kind::kRolledBack, "why", base::Index(77)},
        Exclusion{Kind::kOtherLineage, "why", base::Index(0), {{"http://a:1", "http://a:2"}, {"https://b:1"}}}}) {
    REQUIRE(directory.markers.set_exclusion(exclusion).ok());
    CHECK((directory.markers.read().exclusion == exclusion));
  }
  REQUIRE(directory.markers.set_exclusion(std::nullopt).ok());
  CHECK_FALSE(directory.markers.read().exclusion.has_value());
}

TEST_CASE("markers: an I/O error at any of them is reported, and their absence is not") {
  struct FailingDisk : io::ForwardingDisk {
    using ForwardingDisk::ForwardingDisk;
    base::Result<io::FileInfo> stat(const std::string& path) override {
      if (path.ends_with(name)) return base::Status(base::Code::kInternal, "input/output error", base::Cause::kIoError);
      return ForwardingDisk::stat(path);
    }
    std::unique_ptr<io::File> wrap(std::unique_ptr<io::File> file) override { return file; }
    std::string name = "none";
  };
  Directory directory;
  FailingDisk disk(directory.disk);
  const datadir::Markers markers(disk, "/d/member");
  CHECK(markers.read().error.ok());
  for (const char* name : {"LINEAGE", "EXCLUDED", "DIVERGED", "DIFFERS"}) {
    disk.name = name;
    CHECK(markers.read().error.cause() == base::Cause::kIoError);
    CHECK_FALSE(markers.read().store.divergence.has_value());
  }
}

TEST_CASE("markers: an exclusion with any text refuses a start") {
  Directory directory;
  CHECK(directory.with("EXCLUDED", "removed\na member's report\nhttp://10.0.0.1:2380\n").read().exclusion.has_value());
  CHECK((directory.with("EXCLUDED", "superseded\r\nwhy\r\n").read().exclusion == Exclusion{Kind::kOtherLineage, "why"}));
  for (const char* text : {"", "removed", "log\nwhy\n"}) {
    CHECK(directory.with("EXCLUDED", text).read().exclusion.has_value());
  }
}

TEST_CASE("markers: a mark of divergence with any text counts") {
  Directory directory;
  CHECK_FALSE(directory.markers.read().store.divergence.has_value());
  REQUIRE(io::make_dirs(directory.disk, "/d/member/store").ok());
  CHECK(directory.with("store/DIVERGED", "any text").read().store.divergence == "any text");
  CHECK(directory.with("store/DIVERGED", "").read().store.divergence.has_value());
}

TEST_CASE("markers: a saved first start either founds or joins") {
  Directory directory;
  const auto accepts = [&directory](const std::string& founders, const std::string& existing) {
    const std::string text = R"({"id":"1","clusterID":"2","founders":[)" + founders + R"(],"existing":[)" + existing + "]}";
    return directory.with("first-start.json", text).read().first_start.has_value();
  };
  const std::string member = R"({"id":1,"peerURLs":["http://a:1"]})";
  CHECK(accepts(member, ""));
  CHECK(accepts("", member));
  CHECK_FALSE(accepts(member, member));
  CHECK_FALSE(accepts("", ""));
  CHECK_FALSE(accepts(R"({"id":1})", ""));
  CHECK_FALSE(accepts(std::string(50000, '[') + std::string(50000, ']'), ""));
}

}  // namespace
}  // namespace markers_test
