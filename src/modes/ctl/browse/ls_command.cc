// ls and tree share one walk. ls prints entries as they arrive; tree holds back a bounded number.

#include <algorithm>
#include <deque>
#include <format>
#include <ostream>

#include "api/usage.h"
#include "base/json/writer.h"
#include "base/text/size_text.h"
#include "client/key_requests.h"
#include "client/stamp_text.h"
#include "client/undo/history.h"
#include "modes/ctl/browse/folder_walk.h"
#include "modes/ctl/own_commands.h"
#include "modes/ctl/past/remote_cluster.h"
#include "modes/ctl/print/readable.h"
#include "modes/ctl/print/stamps.h"

namespace ctl {
namespace {

using base::Result;
using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitOk;

constexpr const char* kLsDetails =
    R"(Lists the keys and folders directly below a prefix; "/" ends a folder's name. Each line shows the number of keys and
the name. Folders are counted, not read, so a folder with millions of keys costs little.)";

constexpr const char* kTreeDetails =
    R"(Draws the keys below a prefix as a tree; "/" ends a folder's name. Each folder is followed by its number of keys.)";

constexpr uint64_t kDepthMax = 64;  // deeper keys are counted, not shown
constexpr size_t kTreeWindowBytes = 4 << 20, kStampWindowBytes = 512 << 10;

struct LsOptions {
  bool sizes = false, stamps = false;
  uint64_t depth = 0;
};

using VisitEntry = std::function<Status(FolderEntry, const RangeReader&)>;

// Holds entries back until one call can get the stamps of their keys.
Status walk_with_stamps(Connection& connection, const Setup& setup, const WalkOptions& options, const VisitEntry& visit) {
  const RangeReader read_range = range_reader(connection, setup);
  RemoteCluster cluster(connection, setup);
  client::LiveHistory history(cluster);
  std::vector<FolderEntry> held;
  size_t held_bytes = 0;
  const auto release = [&] {
    std::vector<client::KeyAt> keys;
    for (const FolderEntry& entry : held) {
      if (!entry.is_folder) keys.push_back({entry.name, entry.mod_revision});
    }
    Result<stamppb::StampsResponse> found = cluster.run(client::read_stamps(history, std::move(keys)));
    Status status = found.status();
    for (int next = 0; FolderEntry & entry : std::exchange(held, {})) {
      if (status.ok() && !entry.is_folder) entry.stamp = found->stamps(next++);
      if (status.ok()) status = visit(std::move(entry), read_range);
    }
    held_bytes = 0;
    return status;
  };
  const Status walked = walk_folders(options, read_range, [&](FolderEntry entry) {
    held_bytes += sizeof entry + entry.name.size();
    held.push_back(std::move(entry));
    return held_bytes < kStampWindowBytes ? Status() : release();
  });
  return walked.ok() ? release() : walked;
}

// Validates the output format, then connects and walks.
Exit walk(const Invocation& invocation, LsOptions options, bool& is_json, const VisitEntry& visit) {
  if (invocation.arguments.size() > 1) return fail(kExitBadArguments, invocation.command.name() + " takes one prefix");
  Setup setup;
  Connection connection;
  Exit exit = prepare(invocation, setup, {Format::kSimple, Format::kJson});
  if (exit.code != kExitOk) return exit;
  is_json = setup.printer->format() == Format::kJson;
  exit = connect(setup.config, connection);
  if (exit.code != kExitOk) return exit;
  const WalkOptions walk_options{invocation.arguments.empty() ? "" : invocation.arguments[0], options.depth, options.sizes};
  const RangeReader read_range = range_reader(connection, setup);
  const Status status = options.stamps ? walk_with_stamps(connection, setup, walk_options, visit)
                                       : walk_folders(walk_options, read_range,
                                                      [&](FolderEntry entry) { return visit(std::move(entry), read_range); });
  return status.ok() ? Exit() : failed(status);
}

void add_totals(const FolderEntry& entry, FolderEntry& sum) {
  sum.keys += entry.keys;
  sum.bytes += entry.bytes;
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
  const Exit exit = walk(invocation, options, is_json, [&](const FolderEntry& entry, const RangeReader&) {
    add_totals(entry, total);
    if (is_json) {
      begin_json_entry(entry.name, entry, options.sizes, json);
      if (options.stamps && !entry.is_folder) client::write_stamp(entry.stamp, json.field("revision", entry.mod_revision));
      out << json.end_object().take();
    } else {
      out << std::format("{:10}  ", entry.keys);
      if (options.sizes) out << std::format("{:>7}  ", base::size_text(entry.bytes));
      if (options.stamps) {
        out << std::format("{:>10}  {:15}  {:15}  ", entry.is_folder ? "-" : std::to_string(entry.mod_revision),
                           readable_time(entry.stamp), readable_author(entry.stamp));
      }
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

// Draws entries that arrive in name order. A folder's line has its totals and shows whether it is the last in its parent, so
// entries wait in a window. For a folder that does not end there, the cluster is asked.
class Tree {
 public:
  // `is_json` must be set before the first call.
  Tree(size_t prefix_size, bool sizes, const bool& is_json, std::ostream& out)
      : prefix_size_(prefix_size), sizes_(sizes), is_json_(is_json), out_(out) {
    json_.begin_object().key("entries").begin_array();
  }

  Status add(FolderEntry entry, const RangeReader& read_range) {
    window_bytes_ += sizeof entry + entry.name.size();
    window_.push_back(std::move(entry));
    while (window_bytes_ > kTreeWindowBytes && window_.size() > 1) {
      if (Status status = draw_first(&read_range); !status.ok()) return status;
    }
    return Status();
  }

  void finish() {
    while (!window_.empty()) (void)draw_first(nullptr);  // Only a request can fail.
    close_folders_without("");
    if (is_json_) out_ << json_.end_array().end_object().take() << "\n";
  }

 private:
  struct Line {
    FolderEntry entry;
    bool is_last = false;  // in its parent
  };
  struct OpenFolder {
    std::string name;
    std::string indent;  // of its entries
  };

  // Draws the first entry of the window, below the folders that begin with it. `read_range` is null if no more will arrive.
  Status draw_first(const RangeReader* read_range) {
    FolderEntry& first = window_.front();
    close_folders_without(first.name);
    for (;;) {
      const size_t size = api::folder_size(first.name, open_.empty() ? prefix_size_ : open_.back().name.size(), 1);
      if (size == 0 || (first.is_folder && size == first.name.size())) break;
      Result<Line> folder = folder_line(first.name.substr(0, size), read_range);
      if (!folder.ok()) return folder.status();
      draw(*folder, /*has_entries=*/true);
    }
    window_bytes_ -= sizeof first + first.name.size();
    draw({std::move(first), !is_in_open_folder(window_.begin() + 1)}, /*has_entries=*/false);
    window_.pop_front();
    return Status();
  }

  bool is_in_open_folder(const std::deque<FolderEntry>::const_iterator& entry) const {
    return entry != window_.end() && (open_.empty() || entry->name.starts_with(open_.back().name));
  }

  // REQUIRES: the window begins with the folder's first entry.
  Result<Line> folder_line(std::string name, const RangeReader* read_range) const {
    FolderEntry sum{std::move(name), true, 0, 0};
    auto entry = window_.begin();
    for (; entry != window_.end() && entry->name.starts_with(sum.name); ++entry) add_totals(*entry, sum);
    if (entry == window_.end() && read_range != nullptr) return ask_for_folder_line(sum.name, *read_range);
    return Line{std::move(sum), !is_in_open_folder(entry)};
  }

  Result<Line> ask_for_folder_line(const std::string& name, const RangeReader& read_range) const {
    Line line{{name, true, 0, 0}};
    if (sizes_) {
      const Status walked = walk_folders({name, 1, true}, read_range, [&line](const FolderEntry& entry) {
        add_totals(entry, line.entry);
        return Status();
      });
      if (!walked.ok()) return walked;
    } else {
      const Result<uint64_t> keys = count_keys(read_range, name);
      if (!keys.ok()) return keys.status();
      line.entry.keys = *keys;
    }
    if (open_.empty()) return line;  // The top level has no branches.
    etcdserverpb::RangeRequest siblings;
    siblings.set_key(client::prefix_range_end(name));
    siblings.set_range_end(client::prefix_range_end(open_.back().name));
    siblings.set_count_only(true);
    etcdserverpb::RangeResponse counted;
    if (Status status = read_range(siblings, counted); !status.ok()) return status;
    line.is_last = counted.count() == 0;
    return line;
  }

  void draw(const Line& line, bool has_entries) {
    const FolderEntry& entry = line.entry;
    const bool is_top = open_.empty();
    const std::string_view name = std::string_view(entry.name).substr(is_top ? 0 : open_.back().name.size());
    if (is_json_) {
      begin_json_entry(name, entry, sizes_, json_);
      out_ << (has_entries ? json_.key("entries").begin_array() : json_.end_object()).take();
    } else {
      if (!is_top) out_ << open_.back().indent << (line.is_last ? "└── " : "├── ");
      out_ << escape_name(name);
      if (entry.is_folder || sizes_) out_ << "  (";
      if (entry.is_folder) out_ << entry.keys << (sizes_ ? ", " : "");
      if (sizes_) out_ << base::size_text(entry.bytes);
      out_ << (entry.is_folder || sizes_ ? ")\n" : "\n");
    }
    if (has_entries) open_.push_back({entry.name, is_top ? "" : open_.back().indent + (line.is_last ? "    " : "│   ")});
  }

  void close_folders_without(std::string_view name) {
    for (; !open_.empty() && !name.starts_with(open_.back().name); open_.pop_back()) {
      if (is_json_) json_.end_array().end_object();
    }
  }

  const size_t prefix_size_;
  const bool sizes_;
  const bool& is_json_;
  std::ostream& out_;
  base::JsonWriter json_{base::kTerminalJson};
  std::deque<FolderEntry> window_;
  size_t window_bytes_ = 0;
  std::vector<OpenFolder> open_;  // outermost first
};

Exit run_tree(const Invocation& invocation, LsOptions options) {
  if (options.depth == 0 || options.depth > kDepthMax) options.depth = kDepthMax;
  bool is_json = false;
  Tree tree(invocation.arguments.empty() ? 0 : invocation.arguments[0].size(), options.sizes, is_json, invocation.terminal.out);
  const Exit exit = walk(invocation, options, is_json, std::bind_front(&Tree::add, &tree));
  if (exit.code == kExitOk) tree.finish();
  return exit;
}

}  // namespace

std::unique_ptr<Command> make_ls_command() {
  auto command = std::make_unique<Command>("ls [options] [prefix]", "Lists keys and folders of keys, one level deep");
  LsOptions& options = command->run_with(run_ls);
  command->flags().add("size", &options.sizes, "also show the size of keys and values, which reads all of them", 's');
  command->flags().add("long", &options.stamps, "also show the revision, time and author of each key's last write", 'l');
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
