#include "lib/env/posix/host_slot.h"

#include <optional>
#include <string>

#include "gtest/gtest.h"

namespace storpool::env {
namespace {

TEST(HostSlot, IsInheritedByASuccessorAndNeverShared) {
  const std::string name = testing::TempDir() + std::to_string(getpid());
  std::optional<HostSlot> first(name);
  const uint64_t number = first->number();
  const HostSlot second(name);
  EXPECT_NE(number, 0u);
  EXPECT_NE(second.number(), 0u);
  EXPECT_NE(second.number(), number);
  first.reset();
  EXPECT_EQ(HostSlot(name).number(), number);
}

}  // namespace
}  // namespace storpool::env
