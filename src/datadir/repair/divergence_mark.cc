#include "datadir/repair/divergence_mark.h"

#include "cluster/paths.h"

namespace datadir {

std::string divergence_mark_path(const std::string& member_dir) { return cluster::Paths{member_dir}.store() + "/DIVERGED"; }

std::string divergence_cause(base::Index index) {
  return "data diverged from the majority at log index " + std::to_string(index.value());
}

base::Status write_divergence_mark(io::Disk& disk, const std::string& member_dir, std::string_view cause) {
  return io::write_file_durably(disk, divergence_mark_path(member_dir), cause);
}

std::unique_ptr<Verdict> hold_divergence_mark(io::Disk& disk, base::Loop& loop, const std::string& member_dir,
                                              std::string_view cause) {
  auto mark = std::make_unique<Verdict>(disk, loop, divergence_mark_path(member_dir));
  mark->rewrite(std::string(cause));
  return mark;
}

std::optional<std::string> read_divergence_mark(io::Disk& disk, const std::string& member_dir) {
  const std::string path = divergence_mark_path(member_dir);
  // A passing I/O error must not make a sound store count as diverged. Markers::check_readable() fails the start for it.
  if (!disk.stat(path).ok()) return std::nullopt;
  std::optional<std::string> cause = read_verdict(disk, path);
  if (cause && cause->empty()) return "the store is marked as diverged by " + path;
  return cause;
}

base::Status remove_divergence_mark(io::Disk& disk, const std::string& member_dir) {
  return remove_verdict(disk, divergence_mark_path(member_dir));
}

}  // namespace datadir
