#include "lib/env/posix/io_ring.h"

#include <gtest/gtest.h>
#include <poll.h>
#include <sys/eventfd.h>

namespace storpool::env {
namespace {

TEST(IoRingTest, OneEnterBringsAllThatHasEnded) {
  constexpr int kRequests = 100;
  const auto ring = IoRing::Open(128);
  if (!ring.ok()) GTEST_SKIP() << ring.status();
  const Descriptor awaited(eventfd(0, EFD_CLOEXEC));
  for (int i = 0; i < kRequests; ++i) {
    io_uring_sqe& entry = (*ring)->Queue();
    entry.opcode = IORING_OP_POLL_ADD;
    entry.fd = awaited.fd();
    entry.poll32_events = POLLIN;
  }
  (*ring)->Enter(0);
  ASSERT_EQ(eventfd_write(awaited.fd(), 1), 0);
  (*ring)->Enter(0);
  int answers = 0;
  for (IoRing::Answer answer; (*ring)->Take(answer);) ++answers;
  EXPECT_EQ(answers, kRequests);
}

TEST(IoRingTest, ALargeRingIsMappedWhole) {
  constexpr uint32_t kEntries = 2048;
  const auto ring = IoRing::Open(kEntries);
  if (!ring.ok()) GTEST_SKIP() << ring.status();
  for (uint32_t i = 0; i < kEntries; ++i) (*ring)->Queue().user_data = i;
  (*ring)->Enter(kEntries);
  uint32_t answers = 0;
  for (IoRing::Answer answer; (*ring)->Take(answer);) ASSERT_EQ(answer.tag, answers++);
  EXPECT_EQ(answers, kEntries);
}

TEST(IoRingTest, WhatStandsBehindARefusedRequestAsksForAnotherEnter) {
  const auto ring = IoRing::Open(4);
  if (!ring.ok()) GTEST_SKIP() << ring.status();
  (*ring)->Silence();
  (*ring)->Queue().opcode = UINT8_MAX;
  (*ring)->Queue().opcode = IORING_OP_NOP;
  (*ring)->Enter(0);
  ASSERT_FALSE((*ring)->idle());
  eventfd_t events = 0;
  EXPECT_EQ(eventfd_read((*ring)->event_fd(), &events), 0);
  (*ring)->Enter(0);
  EXPECT_TRUE((*ring)->idle());
  EXPECT_EQ(eventfd_read((*ring)->event_fd(), &events), -1);
}

}  // namespace
}  // namespace storpool::env
