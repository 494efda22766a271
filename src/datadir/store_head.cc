#include "datadir/store_head.h"

#include <functional>
#include <memory>
#include <optional>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/config.h"
#include "datadir/received_database.h"
#include "discovery/bootstrap.h"
#include "storage/keyspace.h"

namespace datadir {
namespace {

using base::Code;
using base::Result;
using base::Status;
using storage::Bucket;

constexpr discovery::MinorVersion kOldestStorage{3, 5};

using RowVisitor = std::function<void(std::string_view key, std::string_view value)>;

Status for_each_row(storage::EngineIterator& row, Bucket bucket, const RowVisitor& visit) {
  for (row.seek(storage::row_key(bucket, "")); row.valid() && row.key()[0] == static_cast<char>(bucket); row.next()) {
    visit(row.key().substr(1), row.value());
  }
  return row.valid() ? Status() : row.status();
}

uint64_t load_number(std::string_view value) { return value.size() == sizeof(uint64_t) ? base::load_be64(value.data()) : 0; }

RowVisitor collect_ids(std::set<base::NodeId>& into) {
  return [&into](std::string_view key, std::string_view) {
    if (const std::optional<uint64_t> id = base::parse_hex(key)) into.insert(base::NodeId(*id));
  };
}

Status unsupported_store(std::string text) { return Status(Code::kFailedPrecondition, std::move(text)); }

}  // namespace

Result<StoreHead> read_store_head(const storage::Engine& engine) {
  StoreHead head;
  std::string last_request;
  // Outlines, because the row after a bucket may have a damaged value. None of the values that count here is long.
  const std::unique_ptr<storage::EngineIterator> row = engine.iterate_outlines();
  // In bucket order, because a database can only be iterated forward.
  const std::pair<Bucket, RowVisitor> buckets[] = {
      {Bucket::kCluster,
       [&](std::string_view key, std::string_view value) {
         if (key == "clusterVersion") head.cluster_version = value;
       }},
      {Bucket::kMembers, collect_ids(head.members)},
      {Bucket::kMembersRemoved, collect_ids(head.removed)},
      {Bucket::kMeta,
       [&](std::string_view key, std::string_view value) {
         if (key == "consistent_index") head.index = base::Index(load_number(value));
         if (key == "confState") head.has_conf_state = true;
         if (key == "term") head.term = base::Term(load_number(value));
         if (key == "storageVersion") head.storage_version = value;
         if (key == storage::kLastRequestKey.substr(1)) last_request = value;
         if (key == kInstallingRow) head.is_installing = true;
       }},
  };
  for (const auto& [bucket, visit] : buckets) {
    if (Status read = for_each_row(*row, bucket, visit); !read.ok()) return read;
  }
  head.last_request = parse_last_request(last_request, head.index, head.term);
  return head;
}

Status check_versions(const StoreHead& head) {
  const discovery::MinorVersion ours = *discovery::parse_minor_version(cluster::kVersion);
  const std::optional<discovery::MinorVersion> storage = discovery::parse_minor_version(head.storage_version);
  if (!head.storage_version.empty() && !storage) {
    return unsupported_store("the storage version \"" + head.storage_version + "\" is no version");
  }
  Status unsupported;
  if (storage && storage->major != ours.major) {
    base::log::error("Changing major storage version is not supported",
                     {{"storage-version", storage->text()}, {"target-storage-version", ours.text()}});
    unsupported = unsupported_store("changing major storage version is not supported");
  } else if (storage && (*storage > ours || *storage < kOldestStorage)) {
    const discovery::MinorVersion unknown =
        *storage > ours ? *storage : discovery::MinorVersion{storage->major, storage->minor + 1};
    unsupported = unsupported_store("version \"" + unknown.text() + "\" is not supported");
  }
  if (!unsupported.ok()) {
    base::log::error("Failed to validate schema", {{"error", unsupported}});
    return unsupported;
  }
  const std::optional<discovery::MinorVersion> cluster = discovery::parse_minor_version(head.cluster_version);
  if (!cluster || *cluster <= ours) return {};
  constexpr const char* kTooLow = "invalid downgrade; server version is lower than determined cluster version";
  base::log::write(base::log::Level::kPanic, kTooLow,
                   {{"current-server-version", ours.text()},
                    {"determined-cluster-version", cluster->text().substr(0, cluster->text().rfind('.'))}});
  return unsupported_store(kTooLow);
}

}  // namespace datadir
