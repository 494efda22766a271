// Prints a store image as text, for comparisons.
#pragma once

#include <string>

#include "mvcc/index/store_image.h"

namespace mvcc_test {

inline std::string text(const mvcc::StoreImage& image) {
  std::string out = std::to_string(image.newest) + " " + std::to_string(image.finished_compact) + " " +
                    std::to_string(image.scheduled_compact) + "\n";
  for (auto at = image.index.begin(); at.valid(); at.next()) {
    const mvcc::KeyRecord& record = at.record();
    out += record.key();
    for (size_t i = 0; i < record.versions(); ++i) {
      const mvcc::Version& version = record.version(i);
      out += " " + std::to_string(version.main) + "/" + std::to_string(version.sub) + (version.tombstone ? "t" : "") +
             (version.has_lease ? "l" : "") + ":" + std::to_string(version.size);
      if (const auto found = record.find(version.main)) {
        out += "(" + std::to_string(found->create_revision) + "," + std::to_string(found->key_version) + ")";
      }
    }
    out += " lease " + std::to_string(record.lease) + "\n";
  }
  return out;
}

}  // namespace mvcc_test
