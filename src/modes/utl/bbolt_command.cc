// etcdutl bbolt: the read-only commands of bbolt's tool, with the same output, for snapshot files and the databases of Go
// members. Source: bbolt cmd/bbolt/command.
#include <openssl/sha.h>

#include <algorithm>
#include <optional>
#include <ostream>

#include "base/bytes.h"
#include "base/text/quote.h"
#include "cli/text.h"
#include "datadir/locked_file.h"
#include "io/real_disk.h"
#include "modes/utl/commands.h"
#include "modes/utl/lock_wait.h"
#include "storage/bolt/reader.h"

namespace cli::utl {
namespace {

using base::Code;
using base::Result;
using base::Status;
using storage::bolt::Reader;

constexpr const char* kFormatUsage = "output format: auto|ascii-encoded|hex|bytes|redacted";

// The reader holds the lock as long as it lives.
Result<std::unique_ptr<Reader>> open(const Invocation& invocation) {
  const std::string& path = invocation.arguments[0];
  if (Status present = refuse_missing_database(path); !present.ok()) return present;
  io::RealDisk disk;
  const Result<io::FileInfo> info = disk.stat(path);
  if (info.status().code() == Code::kNotFound) {
    return Status(Code::kNotFound, "source database file " + base::flags::quote(path) + " doesn't exist");
  }
  if (!info.ok()) return info.status();
  if (info->is_dir) {
    return Status(Code::kInvalidArgument,
                  path + " is a folder; of a stopped member's store 'etcdutl snapshot save --data-dir' makes such a file");
  }
  Result<std::unique_ptr<io::File>> file =
      datadir::open_locked(disk, path, io::OpenMode::kRead, wait_for_lock(lock_timeout(invocation.command)));
  if (!file.ok()) return file.status();
  return Reader::open(std::move(*file));
}

Exit to_exit(const Status& status) { return status.ok() ? Exit() : fail(kExitError, std::string(status.text())); }

bool is_printable(const std::string& text) {
  std::string plain = text;  // without the printable characters that quote() escapes
  std::erase_if(plain, [](char c) { return c == '"' || c == '\\'; });
  return base::flags::quote(plain).size() == plain.size() + 2;
}

Result<std::string> formatted_bytes(std::string_view bytes, const std::string& format) {
  const std::string text(bytes);
  if (format == "ascii-encoded") return base::flags::quote(text);
  if (format == "bytes" || (format == "auto" && is_printable(text))) return text;
  if (format == "hex" || format == "auto") return base::hex_bytes(text);
  if (format != "redacted") return Status(Code::kInvalidArgument, "formatBytes: unsupported format: " + format);
  std::string digest(SHA256_DIGEST_LENGTH, '\0');
  SHA256(reinterpret_cast<const unsigned char*>(text.data()), text.size(), reinterpret_cast<unsigned char*>(digest.data()));
  return "<redacted len:" + std::to_string(text.size()) + " sha256:" + base::hex_bytes(digest) + ">";
}

Result<std::string> parse_hex_bytes(const std::string& digits) {
  std::string out;
  for (size_t at = 0; at < digits.size(); at += 2) {
    const std::optional<uint64_t> byte = base::parse_hex(std::string_view(digits).substr(at, 2));
    if (!byte) return Status(Code::kInvalidArgument, "encoding/hex: invalid byte in " + base::flags::quote(digits));
    out += static_cast<char>(*byte);
  }
  if (digits.size() % 2 != 0) return Status(Code::kInvalidArgument, "encoding/hex: odd length hex string");
  return out;
}

// --- commands ---

Exit check(const Invocation& invocation) {
  const Result<std::unique_ptr<Reader>> database = open(invocation);
  if (!database.ok() && database.status().code() != Code::kDataLoss) return to_exit(database.status());
  if (database.ok()) {
    while ((*database)->next()) {
    }
  }
  const Status status = database.ok() ? (*database)->status() : database.status();
  if (status.ok()) {
    invocation.terminal.out << "OK\n";
    return Exit();
  }
  // Reading stops at the first corruption, so at most one error is reported.
  invocation.terminal.out << status.text() << "\n1 errors found\n";
  return fail(kExitError, "invalid value");
}

Exit list_buckets(const Invocation& invocation) {
  const Result<std::unique_ptr<Reader>> database = open(invocation);
  if (!database.ok()) return to_exit(database.status());
  for (const std::string& name : (*database)->buckets()) invocation.terminal.out << name << "\n";
  return Exit();
}

// Returns a reader at the first row of the bucket that the arguments name. `names` is the number of bucket names given.
Result<std::unique_ptr<Reader>> open_bucket(const Invocation& invocation, size_t names) {
  Result<std::unique_ptr<Reader>> database = open(invocation);
  if (!database.ok()) return database;
  const std::vector<std::string>& buckets = (*database)->buckets();
  const std::string& name = invocation.arguments[1];
  // etcd has no buckets inside of buckets.
  if (names != 1 || !std::binary_search(buckets.begin(), buckets.end(), name))
    return Status(Code::kNotFound, "bucket not found");
  (*database)->skip_to(name);
  return database;
}

Exit list_keys(const Invocation& invocation, const std::string& format) {
  const std::vector<std::string>& arguments = invocation.arguments;
  const Result<std::unique_ptr<Reader>> database = open_bucket(invocation, arguments.size() - 1);
  if (!database.ok()) return to_exit(database.status());
  while ((*database)->next() && (*database)->bucket() == arguments[1]) {
    const Result<std::string> text = formatted_bytes((*database)->key(), format);
    if (!text.ok()) return to_exit(text.status());
    invocation.terminal.out << *text << "\n";
  }
  return to_exit((*database)->status());
}

struct GetFlags {
  std::string parse_format = "ascii-encoded", format = "auto";
};

Exit get(const Invocation& invocation, const GetFlags& flags) {
  const std::vector<std::string>& arguments = invocation.arguments;
  std::string key = arguments.back();
  if (flags.parse_format == "hex") {
    const Result<std::string> bytes = parse_hex_bytes(key);
    if (!bytes.ok()) return to_exit(bytes.status());
    key = *bytes;
  } else if (flags.parse_format != "ascii-encoded") {
    return fail(kExitError, "parseBytes: unsupported format: " + flags.parse_format);
  }
  if (key.empty()) return fail(kExitError, "key is required: key required");
  const Result<std::unique_ptr<Reader>> database = open_bucket(invocation, arguments.size() - 2);
  if (!database.ok()) return to_exit(database.status());
  while ((*database)->next() && (*database)->bucket() == arguments[1] && (*database)->key() <= key) {
    if ((*database)->key() != key) continue;
    const Result<std::string> text = formatted_bytes((*database)->value(), flags.format);
    if (text.ok()) invocation.terminal.out << *text << "\n";
    return to_exit(text.status());
  }
  if (!(*database)->status().ok()) return to_exit((*database)->status());
  return fail(kExitError, "Error key not found for key: " + base::flags::quote(key) + " hex: \"" + base::hex_bytes(key) + "\"");
}

// --- stats ---

struct Stats {
  uint64_t buckets = 0, inline_buckets = 0, inline_used = 0;
  uint64_t branches = 0, branch_overflow = 0, branch_used = 0;
  uint64_t leaves = 0, leaf_overflow = 0, leaf_used = 0;
  uint64_t keys = 0, depth = 0;

  void add(const Reader::PageUse& use) {
    if (use.is_leaf) keys += use.elements;
    depth = std::max<uint64_t>(depth, use.depth);
    if (use.is_inline) {
      ++inline_buckets;
      inline_used += use.used_bytes;
      return;
    }
    ++(use.is_leaf ? leaves : branches);
    (use.is_leaf ? leaf_overflow : branch_overflow) += use.overflow_pages;
    (use.is_leaf ? leaf_used : branch_used) += use.used_bytes;
  }
};

std::string with_percentage(uint64_t part, uint64_t total) {
  return std::to_string(part) + " (" + std::to_string(total == 0 ? 0 : part * 100 / total) + "%)";
}

void print(const Stats& stats, uint64_t page_bytes, std::ostream& out) {
  const uint64_t branch_bytes = (stats.branches + stats.branch_overflow) * page_bytes;
  const uint64_t leaf_bytes = (stats.leaves + stats.leaf_overflow) * page_bytes;
  out << "Aggregate statistics for " << stats.buckets << " buckets\n\nPage count statistics\n"
      << "\tNumber of logical branch pages: " << stats.branches << "\n"
      << "\tNumber of physical branch overflow pages: " << stats.branch_overflow << "\n"
      << "\tNumber of logical leaf pages: " << stats.leaves << "\n"
      << "\tNumber of physical leaf overflow pages: " << stats.leaf_overflow << "\n"
      << "Tree statistics\n"
      << "\tNumber of keys/value pairs: " << stats.keys << "\n"
      << "\tNumber of levels in B+tree: " << stats.depth << "\n"
      << "Page size utilization\n"
      << "\tBytes allocated for physical branch pages: " << branch_bytes << "\n"
      << "\tBytes actually used for branch data: " << with_percentage(stats.branch_used, branch_bytes) << "\n"
      << "\tBytes allocated for physical leaf pages: " << leaf_bytes << "\n"
      << "\tBytes actually used for leaf data: " << with_percentage(stats.leaf_used, leaf_bytes) << "\n"
      << "Bucket statistics\n"
      << "\tTotal number of buckets: " << stats.buckets << "\n"
      << "\tTotal number on inlined buckets: " << with_percentage(stats.inline_buckets, stats.buckets) << "\n"
      << "\tBytes used for inlined buckets: " << with_percentage(stats.inline_used, stats.leaf_used) << "\n";
}

Exit show_stats(const Invocation& invocation) {
  const Result<std::unique_ptr<Reader>> database = open(invocation);
  if (!database.ok()) return to_exit(database.status());
  const std::string prefix = invocation.arguments.size() > 1 ? invocation.arguments[1] : "";
  Reader& rows = **database;
  Stats stats;
  stats.buckets = static_cast<uint64_t>(std::count_if(rows.buckets().begin(), rows.buckets().end(),
                                                      [&](const std::string& name) { return name.starts_with(prefix); }));
  rows.visit_pages([&](std::string_view bucket, const Reader::PageUse& use) {
    if (bucket.starts_with(prefix)) stats.add(use);
  });
  while (rows.next()) {
  }
  if (!rows.status().ok()) return to_exit(rows.status());
  print(stats, rows.page_bytes(), invocation.terminal.out);
  return Exit();
}

// --- the command tree ---

std::function<std::string(const Command&, const std::vector<std::string>&)> argument_count_check(size_t count_min,
                                                                                                 size_t count_max) {
  return [count_min, count_max](const Command&, const std::vector<std::string>& arguments) -> std::string {
    const std::string received = std::to_string(arguments.size());
    if (arguments.size() >= count_min && arguments.size() <= count_max) return "";
    if (count_min == count_max) return "accepts " + std::to_string(count_min) + " arg(s), received " + received;
    if (count_max == SIZE_MAX) return "requires at least " + std::to_string(count_min) + " arg(s), only received " + received;
    return "accepts between " + std::to_string(count_min) + " and " + std::to_string(count_max) + " arg(s), received " +
           received;
  };
}

Command& add(Command& parent, const char* use, const char* brief, size_t count_min, size_t count_max) {
  auto command = std::make_unique<Command>(use, brief);
  command->check_arguments = argument_count_check(count_min, count_max);
  return parent.add(std::move(command));
}

}  // namespace

std::unique_ptr<Command> make_bbolt_command() {
  auto bbolt = std::make_unique<Command>("bbolt <subcommand>", "Inspects snapshot files and the databases of Go members");
  bbolt->is_strict = true;
  add(*bbolt, "check <bbolt-file>", "Checks the whole file for corruption", 1, 1).run = check;
  add(*bbolt, "buckets <bbolt-file>", "Lists the buckets", 1, 1).run = list_buckets;
  Command& keys = add(*bbolt, "keys <bbolt-file> <bucket>", "Lists the keys of a bucket", 2, SIZE_MAX);
  auto format = std::make_shared<std::string>("auto");
  keys.flags().add("format", format.get(), kFormatUsage, 'f');
  keys.state = format;
  keys.run = [format = format.get()](const Invocation& invocation) { return list_keys(invocation, *format); };
  Command& get_one = add(*bbolt, "get <bbolt-file> <bucket> <key>", "Shows the value of a key", 3, SIZE_MAX);
  auto flags = std::make_shared<GetFlags>();
  get_one.flags().add("parse-format", &flags->parse_format, "key format: ascii-encoded|hex");
  get_one.flags().add("format", &flags->format, kFormatUsage);
  get_one.state = flags;
  get_one.run = [flags = flags.get()](const Invocation& invocation) { return get(invocation, *flags); };
  add(*bbolt, "stats <bbolt-file> [bucket prefix]", "Counts pages, keys and bytes", 1, 2).run = show_stats;
  return bbolt;
}

}  // namespace cli::utl
