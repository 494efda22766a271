// Makes the store of a stopped member differ from what its log says: the value of one key, as silent damage would.
//
//   alter_store_client STORE_DIR KEY VALUE     every row of KEY gets VALUE, revisions and versions stay; prints how many
//   alter_store_client STORE_DIR KEY --erase | --garble
//                                              the rows are erased, or become bytes of the same size that do not parse; the
//                                              saved index stays valid, so a start does not read them
#include <cstdio>
#include <string>
#include <string_view>
#include <vector>

#include "io/real_disk.h"
#include "storage/keyspace.h"
#include "storage/leveldb/leveldb_engine.h"
#include "storage/leveldb/seal.h"
#include "wire/codec.h"

namespace {

int fail(const base::Status& status) {
  std::fprintf(stderr, "%s\n", status.to_string().c_str());
  return 1;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 4) return 2;
  io::RealDisk disk;
  base::Result<std::unique_ptr<storage::LevelDbEngine>> engine = storage::LevelDbEngine::open(disk, argv[1]);
  if (!engine.ok()) return fail(engine.status());
  storage::WriteBatch batch;
  const std::string_view value = argv[3];
  std::string seal;
  const base::Result<bool> is_sealed = (*engine)->get(storage::kSealKey, &seal);
  if (!is_sealed.ok()) return fail(is_sealed.status());
  int altered = 0;
  const std::string end = storage::bucket_end(storage::Bucket::kKey);
  const std::unique_ptr<storage::EngineIterator> row = (*engine)->iterate();
  for (row->seek(storage::row_key(storage::Bucket::kKey, "")); row->valid() && row->key() < end; row->next()) {
    wire::KeyValue pair;
    if (!wire::parse(row->value(), pair) || pair.key != argv[2] || pair.version == 0) continue;
    pair.value = value;
    if (value == "--erase") {
      batch.erase(row->key());
    } else {
      batch.put(row->key(), value == "--garble" ? std::string(row->value().size(), '\xff') : wire::encode(pair));
    }
    ++altered;
  }
  if (!row->status().ok()) return fail(row->status());
  if (*is_sealed && value.starts_with("--")) batch.put(storage::kSealKey, seal);
  if (base::Status written = (*engine)->write(batch, /*sync=*/true); !written.ok()) return fail(written);
  if (value == "--erase") {  // Until the tables are merged, a read still finds the row in an older one.
    const base::Status merged = (*engine)->compact(storage::row_key(storage::Bucket::kKey, ""), end);
    if (!merged.ok()) return fail(merged);
  }
  std::printf("%d\n", altered);
  return altered > 0 ? 0 : 1;
}
