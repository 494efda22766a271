// ls and tree share one walk. ls prints entries as they arrive; tree collects them first.
#include <fmt/format.h>

#include <algorithm>
#include <ostream>

#include "api/usage.h"
#include "base/json/writer.h"
#include "base/text/size_text.h"
#include "modes/ctl/browse/folder_walk.h"
#include "modes/ctl/own_commands.h"
#include "modes/ctl/print/readable.h"

namespace ctl {
namespace {

using base::Code;
using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitOk;

constexpr const char* kLsDetails =
    R"(Lists the keys and folders directly below a prefix; "/" ends a folder's name. Each line shows the number of keys and
the name. Folders are counted, not read, so a folder with millions of keys costs little.)";

constexpr const char* kTreeDetails =
    R"(Draws the keys below a prefix as a tree; "/" ends a folder's name. Each folder is followed by its number of keys.)";

constexpr uint64_t kDepthMax = 64;             // deeper keys are counted, not shown
constexpr size_t kTreeEntriesMax = 1'000'000;  // a tree is collected before it is drawn

struct LsOptions {
  bool sizes = false;
  uint64_t depth = 0;
};

// Validates the output format, then connects and walks.
Exit walk(const Invocation& invocation, LsOptions options, bool& is_json, const std::function<Status(FolderEntry)>& visit) {
  if (invocation.arguments.size() > 1) return fail(kExitBadArguments, invocation.command.name() + " takes one prefix");
  Setup setup;
  Connection connection;
  Exit exit = prepare(invocation, setup, {Format::kSimple, Format::kJson});
  if (exit.code != kExitOk) return exit;
  is_json = setup.printer->format() == Format::kJson;
  exit = connect(setup.config, connection);
  if (exit.code != kExitOk) return exit;
  const WalkOptions walk_options{invocation.arguments.empty() ? "" : invocation.arguments[0], options.depth, options.sizes};
  const Status status = walk_folders(walk_options, range_reader(connection, setup), visit);
  return status.ok() ? Exit() : failed(status);
}

// Leaves the object open, so that tree can add a folder's entries.
void begin_json_entry(std::string_view name, const FolderEntry& entry, bool sizes, base::JsonWriter& json) {
  json.begin_object().bytes_field("name", name).field("folder", entry.is_folder).field("keys", entry.keys);
  if (sizes) json.field("bytes", entry.bytes);
}

Exit run_ls(const Invocation& invocation, LsOptions options) {
  options.depth = 1;
  std::ostream& out = invocation.terminal.out;
  bool is_json = false;
  FolderEntry total;
  base::JsonWriter json(base::kTerminalJson);
  json.begin_object().key("entries").begin_array();
  const Exit exit = walk(invocation, options, is_json, [&](const FolderEntry& entry) {
    total.keys += entry.keys;
    total.bytes += entry.bytes;
    if (is_json) {
      begin_json_entry(entry.name, entry, options.sizes, json);
      out << json.end_object().take();
    } else {
      out << fmt::format("{:10}  ", entry.keys);
      if (options.sizes) out << fmt::format("{:>7}  ", base::size_text(entry.bytes));
      out << escape_name(entry.name) << "\n";
    }
    return Status();
  });
  if (exit.code != kExitOk || !is_json) return exit;
  json.end_array().field("keys", total.keys);
  if (options.sizes) json.field("bytes", total.bytes);
  out << json.end_object().take() << "\n";
  return exit;
}

// Draws entries that are sorted by name, so the entries of a folder are adjacent.
class Tree {
 public:
  Tree(const std::vector<FolderEntry>& entries, bool sizes, std::ostream& out) : entries_(entries), sizes_(sizes), out_(out) {}

  // Draws [begin, end), which share their first `prefix_size` bytes. Names are shown from offset `name_from`.
  void draw(size_t begin, size_t end, size_t prefix_size, size_t name_from, const std::string& indent) const {
    while (begin < end) {
      const Group group = group_at(begin, end, prefix_size);
      const bool top = name_from == 0, last = group.end == end;
      out_ << indent << (top ? "" : last ? "└── " : "├── ") << escape_name(group.sum.name.substr(name_from));
      if (group.sum.is_folder || sizes_) out_ << "  (";
      if (group.sum.is_folder) out_ << group.sum.keys << (sizes_ ? ", " : "");
      if (sizes_) out_ << base::size_text(group.sum.bytes);
      out_ << (group.sum.is_folder || sizes_ ? ")\n" : "\n");
      if (group.has_entries) {
        const size_t size = group.sum.name.size();
        draw(begin, group.end, size, size, top ? indent : indent + (last ? "    " : "│   "));
      }
      begin = group.end;
    }
  }

  void write_json(size_t begin, size_t end, size_t prefix_size, size_t name_from, base::JsonWriter& json) const {
    json.begin_array();
    while (begin < end) {
      const Group group = group_at(begin, end, prefix_size);
      begin_json_entry(std::string_view(group.sum.name).substr(name_from), group.sum, sizes_, json);
      if (group.has_entries) write_json(begin, group.end, group.sum.name.size(), group.sum.name.size(), json.key("entries"));
      out_ << json.end_object().take();
      begin = group.end;
    }
    json.end_array();
  }

 private:
  struct Group {
    FolderEntry sum;
    size_t end;
    bool has_entries;  // false for a key and for a skipped folder
  };

  Group group_at(size_t begin, size_t end, size_t prefix_size) const {
    const FolderEntry& first = entries_[begin];
    const size_t size = api::folder_size(first.name, prefix_size, 1);
    if (size == 0 || (first.is_folder && size == first.name.size())) return {first, begin + 1, false};
    Group group{{first.name.substr(0, size), true, 0, 0}, begin, true};
    for (; group.end < end && entries_[group.end].name.starts_with(group.sum.name); ++group.end) {
      group.sum.keys += entries_[group.end].keys;
      group.sum.bytes += entries_[group.end].bytes;
    }
    return group;
  }

  const std::vector<FolderEntry>& entries_;
  const bool sizes_;
  std::ostream& out_;
};

Exit run_tree(const Invocation& invocation, LsOptions options) {
  if (options.depth == 0 || options.depth > kDepthMax) options.depth = kDepthMax;
  std::vector<FolderEntry> entries;
  bool is_json = false;
  const Exit exit = walk(invocation, options, is_json, [&](FolderEntry entry) {
    if (entries.size() == kTreeEntriesMax) {
      return Status(Code::kResourceExhausted, "more than " + std::to_string(kTreeEntriesMax) +
                                                  " entries: name a longer prefix, or fewer levels with --depth");
    }
    entries.push_back(std::move(entry));
    return Status();
  });
  if (exit.code != kExitOk) return exit;
  const size_t prefix_size = invocation.arguments.empty() ? 0 : invocation.arguments[0].size();
  std::ostream& out = invocation.terminal.out;
  const Tree tree(entries, options.sizes, out);
  if (!is_json) {
    tree.draw(0, entries.size(), prefix_size, 0, "");
    return exit;
  }
  base::JsonWriter json(base::kTerminalJson);
  tree.write_json(0, entries.size(), prefix_size, 0, json.begin_object().key("entries"));
  out << json.end_object().take() << "\n";
  return exit;
}

}  // namespace

std::unique_ptr<Command> make_ls_command() {
  auto command = std::make_unique<Command>("ls [options] [prefix]", "Lists keys and folders of keys, one level deep");
  LsOptions& options = command->run_with(run_ls);
  command->flags().add("size", &options.sizes, "also show the size of keys and values, which reads all of them", 's');
  accept_prefix_flag(*command);
  command->details = kLsDetails;
  return command;
}

std::unique_ptr<Command> make_tree_command() {
  auto command = std::make_unique<Command>("tree [options] [prefix]", "Draws the keys below a prefix as a tree");
  LsOptions& options = command->run_with(run_tree);
  command->flags().add("size", &options.sizes, "also show the size of keys and values, which reads all of them", 's');
  command->flags().add("depth", &options.depth, "levels to show (0: all); deeper keys are only counted", 'L');
  accept_prefix_flag(*command);
  command->details = kTreeDetails;
  return command;
}

}  // namespace ctl
