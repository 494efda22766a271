// Runs operations on the backup's ObjectStore, one for each line of standard input, and prints one line for each result.
//
//   object_store_client URL     lines: put NAME FILE [EXPECTED_BYTES] | replace NAME FILE | get NAME FILE | list | clean
#include <fstream>
#include <iostream>
#include <sstream>
#include <string>

#include "backup/object_store.h"
#include "base/log.h"

namespace {

using base::Result;
using base::Status;

constexpr size_t kSliceBytes = 1'000'003;  // does not divide the size of a part

std::string contents(const std::string& path) {
  std::ostringstream text;
  text << std::ifstream(path, std::ios::binary).rdbuf();
  return text.str();
}

Status put(backup::ObjectStore& store, const std::string& name, const std::string& bytes, uint64_t expected_bytes) {
  const Result<std::unique_ptr<backup::Sink>> sink = store.create(name, true);
  if (!sink.ok()) return sink.status();
  if (expected_bytes > 0) (*sink)->expect(expected_bytes);
  for (size_t at = 0; at < bytes.size(); at += kSliceBytes) {
    if (Status added = (*sink)->append(std::string_view(bytes).substr(at, kSliceBytes)); !added.ok()) return added;
  }
  return (*sink)->finish();
}

Status get(backup::ObjectStore& store, const std::string& name, const std::string& path) {
  const Result<std::unique_ptr<backup::Source>> source = store.open(name);
  if (!source.ok()) return source.status();
  std::ofstream file(path, std::ios::binary);
  for (;;) {
    const Result<std::string> bytes = (*source)->read(kSliceBytes);
    if (!bytes.ok() || bytes->empty()) return bytes.status();
    file << *bytes;
  }
}

std::string run(backup::ObjectStore& store, const std::string& line) {
  std::string operation, name, path, text = "OK";
  uint64_t expected_bytes = 0;
  std::istringstream(line) >> operation >> name >> path >> expected_bytes;
  Status status;
  if (operation == "put") status = put(store, name, contents(path), expected_bytes);
  if (operation == "replace") status = store.replace(name, contents(path));
  if (operation == "get") status = get(store, name, path);
  if (operation == "clean") status = store.remove_unfinished();
  if (operation == "list") {
    const Result<std::vector<backup::StoredFile>> files = store.list();
    if (!files.ok()) return files.status().to_string();
    for (const backup::StoredFile& file : *files) text += " " + file.name + "=" + file.version;
  }
  return status.ok() ? text : status.to_string();
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2) return 2;
  const Result<std::unique_ptr<backup::ObjectStore>> store = backup::open_object_store(argv[1], "test");
  for (std::string line; std::getline(std::cin, line);) {
    std::cout << (store.ok() ? run(**store, line) : store.status().to_string()) << '\n' << std::flush;
  }
  base::log::flush();
  return 0;
}
