#include "sim/programs/program_checks.h"

#include <algorithm>
#include <map>

#include "client/key_requests.h"

namespace sim {

std::string check_lock_holds(std::vector<LockHold> holds) {
  std::erase_if(holds, [](const LockHold& hold) { return hold.until <= hold.from; });
  std::ranges::stable_sort(holds, {}, &LockHold::from);
  for (size_t i = 1; i < holds.size(); ++i) {
    const LockHold &earlier = holds[i - 1], &later = holds[i];
    const std::string pair = std::to_string(earlier.fencing_revision) + " and " + std::to_string(later.fencing_revision);
    if (later.from < earlier.until) return "lock: two holders at once, with the revisions " + pair;
    if (later.fencing_revision <= earlier.fencing_revision) return "lock: the fencing revisions " + pair + " do not rise";
  }
  return {};
}

std::string check_mirror_equal(const Oracle& source, const Oracle& destination, const std::string& prefix) {
  const View original(source.model(), source.revision()), copy(destination.model(), destination.revision());
  const std::string end = client::prefix_range_end(prefix);
  for (const Pair& pair : original.range(prefix, end)) {
    if (copy.get(pair.key).value_or(Pair()).value != pair.value) return "mirror: the latest " + pair.key + " is missing";
  }
  for (const Pair& pair : copy.range(prefix, end)) {
    if (!original.get(pair.key)) return "mirror: " + pair.key + " remains after its deletion";
  }
  return {};
}

std::string check_mirror_order(const Oracle& source, const Oracle* restored, const Oracle& destination) {
  struct Copy {
    int64_t age = 0;  // the source's revision; values from after the restore follow all others
    bool is_deleted = false;
  };
  std::map<std::string, Copy> copies;
  bool has_lost_value = false;
  for (const auto& [revision, transaction] : destination.log()) {
    for (const auto& [is_delete, pair] : transaction.changes) {
      Copy& copy = copies[pair.key];
      if (is_delete) {
        copy.is_deleted = true;
        continue;
      }
      const auto violation = [&key = pair.key, at = revision](const char* what) {
        return "mirror: at revision " + std::to_string(at) + " of the destination, " + key + " " + what;
      };
      const int64_t before = source.revision_of(pair.value), after = restored ? restored->revision_of(pair.value) : before;
      if (before == 0 && after == 0) return violation("got a value that the source never had");
      if (before == 0 && has_lost_value) return violation("got a value of the restored source over newer data");
      has_lost_value = has_lost_value || after == 0;
      const int64_t age = before != 0 ? before : source.revision() + after;
      if (age < copy.age) return violation("went back to an older value");
      if (age == copy.age && copy.is_deleted) return violation("came back after its deletion");
      copy = {age, false};
    }
  }
  return {};
}

}  // namespace sim
