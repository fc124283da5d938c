// What hosts that share a disk rely on, at the moments that no real initiator hits at will: atomic
// commands, copies, and reservations that metadata is slow to keep.
#include <gtest/gtest.h>

#include <string>

#include "absl/strings/str_format.h"
#include "lib/base/hex.h"
#include "lib/block/memory_budget.h"
#include "lib/frontends/iscsi/testing/iscsi_fixture.h"

namespace storpool::iscsi {
namespace {

enum Change { kRegister = 0, kReserve = 1, kPreempt = 4, kPreemptAndAbort = 5, kRegisterAnyway };
constexpr int kExclusive = 3, kAllTargetPorts = 0x04;

class SharedDiskTest : public IscsiTest {
 protected:
  void SetUp() override {
    one_.LogIn("one");
    other_.LogIn("other");
  }
  static std::string Do(TestInitiator& by, const std::string& cdb, const std::string& data = "") {
    const auto bytes = static_cast<uint32_t>(data.size());
    by.Send(CommandOf(by.cmd_sn & 0xffff, bytes == 0 ? kFinal : kFinal | kWrites, bytes, cdb),
            data);
    return OutcomeOf(by.Take());
  }
  static std::string Write(TestInitiator& by, uint32_t sector, char letter) {
    return Do(by, absl::StrFormat("2a00%08x000001", sector), std::string(512, letter));
  }
  // The first byte of each.
  static std::string Read(TestInitiator& by, uint32_t first, uint16_t sectors) {
    by.Send(Sectors(1, kFinal | kReads, sectors, first));
    const std::string data = by.Take().data;
    std::string letters;
    for (size_t at = 0; at < data.size(); at += 512) letters += data[at] == 0 ? '.' : data[at];
    return letters;
  }
  // Metadata does not answer yet.
  static std::string Ask(TestInitiator& by, Change change, int key, int other_key, int flags = 0) {
    return Do(
        by, absl::StrFormat("5f%02x%02x000000000018", change, kExclusive),
        ParseHex(absl::StrFormat("%016x%016x%010x000000", key, other_key, flags)).value_or(""));
  }
  std::string Keep(TestInitiator& by, bool is_kept = true) {
    target_.unit->OnKept(is_kept);
    return OutcomeOf(by.Take());
  }
  // "PORT:KEY" of each registration.
  std::string Registered() const {
    std::string all;
    for (const scsi::Registration& one : target_.unit->reservations().registrations) {
      absl::StrAppendFormat(&all, "%d:%d ", one.nexus.port, one.key);
    }
    return all;
  }
  // One has the key 1 and an exclusive reservation, the other has the key 2.
  void Reserve() {
    Ask(other_, kRegister, 0, 2);
    ASSERT_EQ(Keep(other_), "00");
    Ask(one_, kRegister, 0, 1);
    ASSERT_EQ(Keep(one_), "00");
    Ask(one_, kReserve, 1, 0);
    ASSERT_EQ(Keep(one_), "00");
  }
  // Disks are named by the byte of which their names consist.
  std::string Copy(char from, uint32_t from_sector, char to, uint32_t to_sector, int sectors) {
    std::string list = ParseHex("00000040000000000000001c00000000").value_or("");
    for (const char name : {from, to}) {
      list += ParseHex("e400000001030010").value_or("") + std::string(16, name) +
              ParseHex("0000000000000200").value_or("");
    }
    list += ParseHex(absl::StrFormat("02000018000000010000%04x%016x%016x", sectors, from_sector,
                                     to_sector))
                .value_or("");
    return Do(one_, absl::StrFormat("83%018x%08x", 0, list.size()), list);
  }
};

TEST_F(SharedDiskTest, AMiscompareNamesTheFirstByteThatDiffersAndWritesNothing) {
  const std::string cdb = "8900000000000000000300000001";
  std::string expected(512, '\0');
  EXPECT_EQ(Do(one_, cdb, expected + sector_), "00");
  expected = sector_;
  expected[300] = 'x';
  other_.Send(CommandOf(1, kFinal | kWrites, 1024, cdb), expected + std::string(512, 'n'));
  const Pdu answer = other_.Take();
  EXPECT_EQ(OutcomeOf(answer), "020e1d00");
  EXPECT_EQ(absl::BytesToHexString(answer.data.substr(2, 7)), "f0000e0000012c");
  EXPECT_EQ(Read(one_, 2, 3), ".s.");
  target_.fault = absl::AbortedError("");
  EXPECT_EQ(Do(one_, cdb, expected + sector_), "08") << "ESXi gives a datastore up for a lie";
}

TEST_F(SharedDiskTest, OfTwoOrWritesAtOnceNoBitIsLost) {
  const std::string cdb = "8b00000000000000000700000002";
  target_.delay.Hold();
  Do(one_, cdb, std::string(1024, 0x41));
  Do(other_, cdb, std::string(1024, 0x02));
  target_.delay.Release();
  EXPECT_EQ(OutcomeOf(one_.Take()), "00");
  EXPECT_EQ(OutcomeOf(other_.Take()), "00");
  EXPECT_EQ(Read(one_, 6, 4), ".CC.");
}

TEST_F(SharedDiskTest, WhatHasToHoldAmongMachinesIsNotOfferedBeforeItDoes) {
  TestInitiator early(target_);
  early.LogIn("one", "", "second");
  EXPECT_EQ(Do(early, "8900000000000000000000000001", sector_ + sector_), "02052000");
  EXPECT_EQ(Ask(early, kRegister, 0, 1), "02052000");
}

TEST_F(SharedDiskTest, ACopyOverItselfMovesWhatWasThere) {
  for (const uint32_t sector : {0, 2047, 2048, 4095}) {
    Write(one_, sector, static_cast<char>('a' + sector % 26));
  }
  EXPECT_EQ(Copy(1, 0, 1, 1, 4096), "00");
  EXPECT_EQ(Read(one_, 0, 3) + Read(one_, 2047, 4) + Read(one_, 4095, 2), "aa..tu..n");
  EXPECT_EQ(Copy(1, 1, 1, 0, 4096), "00");
  EXPECT_EQ(Read(one_, 0, 3) + Read(one_, 2047, 4) + Read(one_, 4095, 2), "a..tu..nn");
}

TEST_F(SharedDiskTest, ACopyReachesOnlyWhatItsInitiatorMayWriteHimself) {
  Write(one_, 5, 'a');
  TestInitiator same(target_), another(target_);
  another.LogIn("other", "", "second");
  EXPECT_EQ(Copy(1, 0, 2, 0, 4096), "020a0d02");
  same.LogIn("one", "", "second");
  EXPECT_EQ(Do(another, "16"), "00");
  EXPECT_EQ(Copy(1, 0, 2, 0, 4096), "18");
  EXPECT_EQ(Do(another, "17"), "00");
  EXPECT_EQ(Copy(1, 0, 2, 0, 4096), "00");
  EXPECT_EQ(Read(same, 4, 3), ".a.");
  EXPECT_EQ(target_.second.stored_bytes(), 1u << 20) << "a MiB of zeroes stays a hole";
}

TEST_F(SharedDiskTest, AReservationCountsOnlyWhenItIsKept) {
  Ask(one_, kRegister, 0, 1);
  Keep(one_);
  EXPECT_EQ(Ask(one_, kReserve, 1, 0), "no response");
  EXPECT_EQ(Write(other_, 0, 'a'), "00");
  EXPECT_EQ(Keep(one_, false), "02044400");
  target_.can_keep = false;
  EXPECT_EQ(Ask(one_, kReserve, 1, 0), "08");
  EXPECT_EQ(Write(other_, 0, 'a'), "00");
  target_.can_keep = true;
  Ask(one_, kReserve, 1, 0);
  EXPECT_EQ(Keep(one_), "00");
  EXPECT_EQ(Write(other_, 0, 'a'), "18");
}

TEST_F(SharedDiskTest, OfTwoWhoPreemptEachOtherAtOnceOneWins) {
  Reserve();
  Ask(other_, kPreempt, 2, 1);
  Ask(one_, kPreempt, 1, 2);
  EXPECT_EQ(Keep(other_), "00");
  EXPECT_EQ(OutcomeOf(one_.Take()), "18");
  EXPECT_EQ(Write(one_, 0, 'a'), "02062a05");
  EXPECT_EQ(Write(one_, 0, 'a'), "18");
  EXPECT_EQ(Write(other_, 0, 'b'), "00");
}

TEST_F(SharedDiskTest, WhoPreemptsAndAbortsIsAnsweredWhenTheWritesOfTheOtherHaveEnded) {
  Reserve();
  target_.delay.Hold();
  Write(one_, 0, 'a');
  Ask(other_, kPreemptAndAbort, 2, 1);
  EXPECT_EQ(Keep(other_), "no response");
  target_.delay.Release();
  EXPECT_EQ(OutcomeOf(other_.Take()), "00");
  EXPECT_TRUE(one_.heard.empty());
}

TEST_F(SharedDiskTest, ALoginDoesNotWaitForMetadataAndFindsItsReservation) {
  Reserve();
  Ask(one_, kRegister, 1, 7);
  TestInitiator again(target_);
  again.LogIn("one");
  EXPECT_EQ(Keep(again), "no response");
  EXPECT_EQ(target_.unit->reservations().registrations.back().key, 7u);
  EXPECT_EQ(Write(again, 0, 'a'), "00");
}

TEST_F(SharedDiskTest, TheTwoKindsOfReservationsExcludeEachOther) {
  EXPECT_EQ(Do(one_, "16"), "00");
  EXPECT_EQ(Ask(other_, kRegister, 0, 2), "18");
  EXPECT_EQ(Do(other_, "8900000000000000000000000001", sector_ + sector_), "18");
  EXPECT_EQ(Do(one_, "17"), "00");
  Ask(other_, kRegister, 0, 2);
  EXPECT_EQ(Do(one_, "16"), "18") << "also while that is being kept";
}

TEST_F(SharedDiskTest, OneCommandRegistersAndUnregistersAllTargetPorts) {
  target_.unit->identity().ports = {1, 3};
  one_.Send(CommandOf(1, kFinal | kReads, 8, "5e020000000000000800"));
  EXPECT_EQ(one_.Take().data.at(2) & 0x04, 0x04) << "ATP_C";
  Ask(other_, kRegister, 0, 2);
  Keep(other_);
  Ask(one_, kRegister, 0, 7, kAllTargetPorts);
  EXPECT_EQ(Keep(one_), "00");
  EXPECT_EQ(Registered(), "1:2 1:7 3:7 ");
  EXPECT_EQ(target_.unit->reservations().generation, 2u);
  Ask(one_, kRegister, 7, 8);
  Keep(one_);
  EXPECT_EQ(Ask(one_, kRegister, 8, 9, kAllTargetPorts), "18") << "port 3 has another key";
  EXPECT_EQ(Registered(), "1:2 1:8 3:7 ");
  Ask(one_, kRegisterAnyway, 0, 9, kAllTargetPorts);
  Keep(one_);
  EXPECT_EQ(Registered(), "1:2 1:9 3:9 ");
  Ask(one_, kReserve, 9, 0);
  Keep(one_);
  target_.unit->identity().ports.insert(4);
  Ask(one_, kRegister, 9, 0, kAllTargetPorts);
  EXPECT_EQ(Keep(one_), "00");
  EXPECT_EQ(Registered(), "1:2 ");
  EXPECT_EQ(Write(other_, 0, 'a'), "00");
}

TEST_F(SharedDiskTest, EachSessionIsWarnedOnceEachTimeSpaceGetsLow) {
  for (int round = 0; round < 2; ++round) {
    target_.unit->SetSpaceLow(true);
    EXPECT_EQ(Write(one_, 0, 'a'), "02063807");
    target_.unit->SetSpaceLow(true);
    EXPECT_EQ(Write(one_, 0, 'a'), "00");
    target_.unit->SetSpaceLow(false);
    EXPECT_EQ(Write(other_, 0, 'a'), "00") << "a warning that is no longer true is dropped";
  }
  target_.unit->SetSpaceLow(true);
  TestInitiator late(target_);
  late.LogIn("late");
  EXPECT_EQ(Write(late, 0, 'a'), "02063807");
}

TEST_F(IscsiTest, ADeepQueueIsRefusedFirstWhenMemoryIsShort) {
  other_.LogIn("other");
  WriteIntoAStandstill();
  const Buffer others =
      target_.memory.pool().Allocate(block::kMemoryBudgetBytes - block::kMemoryReserveBytes);
  one_.Send(Sectors(2, kFinal | kWrites, 1), sector_);
  EXPECT_EQ(OutcomeOf(one_.Take()), "28");
  other_.Send(Sectors(1, kFinal | kWrites, 1), sector_);
  target_.delay.Release();
  EXPECT_EQ(OutcomeOf(one_.Take()), "00");
  EXPECT_EQ(OutcomeOf(other_.Take()), "00");
}

TEST_F(IscsiTest, AWriteRefusedForMemoryIsAnsweredAfterItsUnsolicitedData) {
  one_.LogIn("one", "InitialR2T=No");
  Buffer others = target_.memory.pool().Allocate(block::kMemoryBudgetBytes);
  for (const char* outcome : {"08", "00"}) {
    one_.Send(Sectors(1, kWrites, 2), sector_);
    EXPECT_EQ(OutcomeOf(one_.Take()), "no response");
    one_.Send(DataOut(1, kNoTag, 512), sector_);
    EXPECT_EQ(OutcomeOf(one_.Take()), outcome);
    others = {};
  }
}

}  // namespace
}  // namespace storpool::iscsi
