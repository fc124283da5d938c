#include "lib/control/outbox.h"

#include <gtest/gtest.h>

#include <vector>

namespace storpool::control {
namespace {

ToMetadata Ready(uint32_t chain, uint32_t epoch) {
  ToMetadata message;
  message.mutable_open_ready()->set_chain(chain);
  message.mutable_open_ready()->set_epoch(epoch);
  return message;
}

TEST(OutboxTest, WhatAChainRepeatsWaitsOnceAndAllElseEachTime) {
  Outbox outbox;
  ToMetadata beat;
  beat.mutable_heartbeat();
  for (const ToMetadata& message : {Ready(1, 5), beat, Ready(2, 6), Ready(1, 5), beat, Ready(1, 7)})
    outbox.Add(message);
  EXPECT_EQ(outbox.Take().open_ready().epoch(), 7u);
  outbox.Add(Ready(1, 7));
  std::vector<uint32_t> epochs;
  while (!outbox.empty()) epochs.push_back(outbox.Take().open_ready().epoch());
  EXPECT_EQ(epochs, (std::vector<uint32_t>{0, 6, 0, 7}));
}

}  // namespace
}  // namespace storpool::control
