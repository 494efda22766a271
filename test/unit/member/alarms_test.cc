#include "member/alarms.h"

#include <doctest/doctest.h>

#include "storage/memory_engine.h"

using base::NodeId;

TEST_CASE("alarms: raised once, listed by type, cleared and persisted") {
  storage::MemoryEngine engine;
  storage::Backend backend(engine);
  member::Alarms alarms(backend);
  using member::AlarmType;
  CHECK(alarms.activate({NodeId(1), AlarmType::kNoSpace}));
  CHECK_FALSE(alarms.activate({NodeId(1), AlarmType::kNoSpace}));
  CHECK_FALSE(alarms.activate({NodeId(1), AlarmType::kNone}));
  CHECK(alarms.activate({NodeId(2), AlarmType::kCorrupt}));
  CHECK(alarms.list(AlarmType::kNone).size() == 2);
  CHECK(alarms.list(AlarmType::kCorrupt).size() == 1);
  member::Alarms again(backend);
  REQUIRE(again.recover().ok());
  CHECK(again.all() == alarms.all());
  CHECK(again.deactivate({NodeId(1), AlarmType::kNoSpace}));
  CHECK_FALSE(again.deactivate({NodeId(1), AlarmType::kNoSpace}));
  CHECK_FALSE(again.any(AlarmType::kNoSpace));
  REQUIRE(alarms.recover().ok());
  CHECK(alarms.all() == again.all());
}
