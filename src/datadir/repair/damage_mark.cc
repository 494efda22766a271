#include "datadir/repair/damage_mark.h"

#include "storage/recovery_advice.h"

namespace datadir {
namespace {

constexpr size_t kCauseBytesMax = 2048;
constexpr std::string_view kDivergedCause = "data diverged from the majority";

std::string damage_mark_path(const std::string& member_dir) { return member_dir + "/store/DAMAGED"; }

}  // namespace

std::string divergence_cause(base::Index index) {
  return std::string(kDivergedCause) + " at log index " + std::to_string(index.value());
}

base::Status write_damage_mark(io::Disk& disk, const std::string& member_dir, std::string_view cause) {
  return io::write_file_durably(disk, damage_mark_path(member_dir), cause.substr(0, kCauseBytesMax));
}

std::unique_ptr<Verdict> hold_damage_mark(io::Disk& disk, base::Loop& loop, const std::string& member_dir,
                                          std::string_view cause) {
  auto mark = std::make_unique<Verdict>(disk, loop, damage_mark_path(member_dir));
  mark->rewrite(std::string(cause.substr(0, kCauseBytesMax)));
  return mark;
}

std::optional<DamageMark> read_damage_mark(io::Disk& disk, const std::string& member_dir) {
  const std::string path = damage_mark_path(member_dir);
  const std::optional<std::string> cause = read_verdict(disk, path);
  if (!cause) return std::nullopt;
  if (cause->empty()) return DamageMark{"the store is marked as damaged by " + path};
  return DamageMark{*cause, cause->starts_with(kDivergedCause)};
}

std::optional<DamageMark> read_divergence_mark(io::Disk& disk, const std::string& member_dir) {
  const std::optional<DamageMark> mark = read_damage_mark(disk, member_dir);
  return mark && mark->is_divergence ? mark : std::nullopt;
}

base::Status remove_damage_mark(io::Disk& disk, const std::string& member_dir) {
  return remove_verdict(disk, damage_mark_path(member_dir));
}

bool holds_only_damage_mark(io::Disk& disk, const std::string& member_dir) {
  const auto holds_only = [&disk](const std::string& path) {
    const base::Result<std::vector<std::string>> names = disk.list(io::parent(path));
    return names.ok() && names->size() == 1 && names->front() == io::base_name(path);
  };
  const std::string mark = damage_mark_path(member_dir);
  return holds_only(mark) && holds_only(io::parent(mark));
}

std::string cause_of(const base::Status& damage) {
  return std::string(storage::without_recovery_advice(damage.text()).substr(0, kCauseBytesMax));
}

}  // namespace datadir
