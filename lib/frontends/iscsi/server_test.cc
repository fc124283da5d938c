// What no real initiator shows at will: a device that stands still, and messages that are wrong.
// tests/integration/iscsi_test.py has libiscsi's suite for all else.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/escaping.h"
#include "lib/base/crc32c.h"
#include "lib/frontends/iscsi/testing/iscsi_fixture.h"

namespace storpool::iscsi {
namespace {

using testing::HasSubstr;
constexpr uint8_t kGo = TestInitiator::kToFullFeature, kSecure = TestInitiator::kInSecurity;
constexpr uint8_t kOrdered = 2;

TEST_F(IscsiTest, DataComeInAllThreeWaysAndLeaveInPieces) {
  target_.hub.set_piece([](size_t bytes) { return std::min<size_t>(bytes, 7); });
  one_.LogIn(
      "one",
      "InitialR2T=No FirstBurstLength=1024 MaxBurstLength=1024 MaxRecvDataSegmentLength=601");
  std::string all;
  for (char c = 'a'; c < 'f'; ++c) all.append(512, c);
  one_.Send(Sectors(1, kWrites, 5), all.substr(0, 512));
  EXPECT_TRUE(one_.heard.empty());
  one_.Send(DataOut(1, kNoTag, 512), all.substr(512, 512));
  for (const uint32_t at : {1024, 2048}) {
    const Header ready = one_.Take().header;
    ASSERT_EQ(ready.Get(Word::kOffset), at);
    EXPECT_EQ(target_.memory.stored_bytes(), 0u);
    one_.Send(DataOut(1, ready.Get(Word::kTransferTag), at),
              all.substr(at, ready.Get(Word::kDesiredBytes)));
  }
  EXPECT_EQ(one_.Take().header.bytes[1], kFinal);  // ESXi fails a write that has a residual.
  one_.Send(Sectors(2, kFinal | kReads, 5));
  std::string read;
  std::vector<int> flags;
  for (const Pdu& pdu : one_.heard) {
    read += pdu.data;
    flags.push_back(pdu.header.bytes[1]);
  }
  EXPECT_EQ(read, all);
  EXPECT_EQ(flags, (std::vector<int>{0, kFinal, 0, kFinal, kFinal | kHasStatus}));
}

TEST_F(IscsiTest, OnlyWhoSendsPromptlyAndOneAtATimeKeepsTheThreadAwake) {
  one_.LogIn("one");
  uint32_t tag = 0;
  const auto is_awake_after = [&](Duration pause, int commands) {
    target_.reactor.AdvanceBy(pause);
    const uint64_t before = target_.reactor.expectations();
    target_.delay.Hold();
    for (int i = 0; i < commands; ++i) one_.Send(Sectors(++tag, kFinal | kReads, 1));
    target_.delay.Release();
    for (int i = 0; i < commands; ++i) one_.Take();
    return target_.reactor.expectations() > before;
  };
  EXPECT_FALSE(is_awake_after(Duration::Seconds(1), 1));
  EXPECT_TRUE(is_awake_after(BusyPolling::kPrompt, 1));
  EXPECT_FALSE(is_awake_after(BusyPolling::kPrompt + Duration::Micros(1), 1));
  EXPECT_TRUE(is_awake_after(Duration(), 1));
  EXPECT_FALSE(is_awake_after(Duration(), 2));
}

TEST_F(IscsiTest, AnAbortWaitsForTheDeviceAndPingsDoNot) {
  WriteIntoAStandstill();
  one_.Send(Management(1, 1));
  one_.Send(Header::Of(Opcode::kNopOut, kFinal, 5), "hello");
  EXPECT_EQ(one_.Take().data, "hello");
  EXPECT_TRUE(one_.heard.empty());
  target_.delay.Release();
  const Header answer = one_.Take().header;
  EXPECT_EQ(answer.opcode(), Opcode::kManagementResponse);
  EXPECT_EQ(answer.bytes[2], 0);
  EXPECT_TRUE(one_.heard.empty());
}

TEST_F(IscsiTest, AResetWaitsForTheWritesOfOthers) {
  other_.LogIn("other");
  WriteIntoAStandstill();
  other_.Send(Management(5, 0));
  EXPECT_TRUE(other_.heard.empty());
  target_.delay.Release();
  EXPECT_EQ(other_.Take().header.opcode(), Opcode::kManagementResponse);
  one_.Send(CommandOf(2, kFinal, 0, "00"));
  EXPECT_EQ(OutcomeOf(one_.Take()), "02062903");
}

TEST_F(IscsiTest, ALogoutWaitsForTheDevice) {
  WriteIntoAStandstill();
  one_.Send(Header::Of(Opcode::kLogout, kFinal, 2));
  EXPECT_TRUE(one_.heard.empty());
  target_.delay.Release();
  EXPECT_EQ(one_.Take().header.opcode(), Opcode::kLogoutResponse);
  EXPECT_TRUE(one_.is_closed);
}

TEST_F(IscsiTest, ASessionBeginsAgainOnlyWhenItsOldWritesHaveEnded) {
  WriteIntoAStandstill();
  other_.SendLogin(kGo, "InitiatorName=ONE TargetName=disk");
  EXPECT_TRUE(one_.is_closed);
  Pass(3);
  EXPECT_EQ(StatusOfLogin(other_.Take()), 0x0301);
  TestInitiator again(target_);
  again.SendLogin(kGo, "InitiatorName=one TargetName=disk");
  EXPECT_TRUE(again.heard.empty());
  target_.delay.Release();
  EXPECT_EQ(StatusOfLogin(again.Take()), 0);
}

TEST_F(IscsiTest, AnOrderedCommandIsABarrier) {
  WriteIntoAStandstill();
  one_.Send(CommandOf(2, kFinal | kOrdered, 0, "00"));
  one_.Send(CommandOf(3, kFinal, 0, "00"));
  EXPECT_TRUE(one_.heard.empty());
  target_.delay.Release();
  for (const uint32_t tag : {1, 2, 3}) EXPECT_EQ(one_.Take().header.task_tag(), tag);
}

TEST_F(IscsiTest, NoMoreThanAWindowIsTaken) {
  WriteIntoAStandstill();
  for (uint32_t tag = 2; tag < 200; ++tag) one_.Send(Sectors(tag, kFinal | kReads, 1));
  target_.delay.Release();
  Pass(1);
  EXPECT_EQ(one_.heard.size(), CommandWindow::kSize);
}

TEST_F(IscsiTest, WhatHappensToTheDeviceIsSaidInTheWordsOfScsi) {
  one_.LogIn("one");
  const auto write = [this](const absl::Status& fault) {
    target_.fault = fault;
    one_.Send(Sectors(1, kFinal | kWrites, 1), sector_);
    return OutcomeOf(one_.Take());
  };
  EXPECT_EQ(write(absl::ResourceExhaustedError("")), "02072707");
  EXPECT_EQ(write(absl::AbortedError("")), "08");
  target_.memory.Resize(8 << 20);
  EXPECT_EQ(write(absl::OkStatus()), "02062a09");
  EXPECT_EQ(write(absl::OkStatus()), "00");
  target_.server.DismissFrom(*target_.unit);
  EXPECT_EQ(one_.Take().header.opcode(), Opcode::kAsync);
  EXPECT_TRUE(one_.is_closed);
}

TEST_F(IscsiTest, DataWithAWrongDigestAreNotWritten) {
  one_.LogIn("one");
  other_.SendLogin(
      kGo, "InitiatorName=other TargetName=disk HeaderDigest=CRC32C,None DataDigest=CRC32C");
  other_.heard.clear();
  other_.reader.Agree({true, true}, 1 << 20);
  const auto with_digest = [](const std::string& bytes, uint32_t error) {
    const uint32_t digest = Crc32c(bytes.data(), bytes.size()) ^ error;
    return bytes + std::string(reinterpret_cast<const char*>(&digest), sizeof digest);
  };
  for (const uint32_t error : {0, 1}) {
    const std::string header =
        other_.BytesOf(Sectors(1, kFinal | kWrites, 1), sector_).substr(0, 48);
    other_.SendBytes(with_digest(header, 0) + with_digest(sector_, error));
    EXPECT_EQ(OutcomeOf(other_.Take()), error == 0 ? "02062900" : "no response");
  }
  EXPECT_EQ(target_.memory.stored_bytes(), 0u);
  EXPECT_THAT(target_.log, HasSubstr("other at host is disconnected: data digest mismatch"));
  EXPECT_FALSE(one_.is_closed);
}

TEST_F(IscsiTest, WhoIsSilentIsPingedLateAndThenCutOff) {
  one_.LogIn("one");
  Pass(29);
  EXPECT_TRUE(other_.is_closed);  // It has never logged in.
  EXPECT_TRUE(one_.heard.empty());
  Pass(2);
  const Header ping = one_.Take().header;
  EXPECT_EQ(ping.opcode(), Opcode::kNopIn);
  EXPECT_NE(ping.Get(Word::kTransferTag), kNoTag);
  Pass(15);
  EXPECT_TRUE(one_.is_closed);
}

TEST_F(IscsiTest, LoginsThatNeverEndPushOutOnlyEachOther) {
  std::deque<TestInitiator> many;
  for (int i = 0; i < 10'000; ++i) many.emplace_back(target_, "noisy");
  EXPECT_EQ(std::ranges::count(many, false, &TestInitiator::is_closed), Server::kLoginsMax - 2);
  one_.LogIn("one");
}

TEST_F(IscsiTest, AThousandTargetsAreToldInPieces) {
  target_.listed.resize(1000, target_.listed.front());
  one_.SendLogin(kGo, "InitiatorName=one SessionType=Discovery");
  EXPECT_EQ(StatusOfLogin(one_.Take()), 0);
  std::string text;
  uint32_t tag = kNoTag;
  do {
    one_.Send(Header::Of(Opcode::kText, kFinal, 1).Set(Word::kTransferTag, tag),
              text.empty() ? "SendTargets=All" : "");
    const Pdu piece = one_.Take();
    ASSERT_TRUE(!piece.data.empty() && piece.data.size() <= 8192);
    text += piece.data;
    tag = piece.header.Get(Word::kTransferTag);
  } while (tag != kNoTag);
  EXPECT_EQ(text.size(), 1000 * sizeof "TargetName=disk TargetAddress=target:3260,1");
  one_.Send(Sectors(2, kFinal | kReads, 1));
  EXPECT_EQ(one_.Take().header.opcode(), Opcode::kReject);
}

TEST_F(IscsiTest, AWrongLoginIsToldWhy) {
  for (const auto& [keys, status] : {std::pair{"TargetName=disk", 0x0207},
                                     {"InitiatorName=a", 0x0207},
                                     {"InitiatorName=a InitiatorName=b", 0x0200},
                                     {"InitiatorName=a TargetName=none", 0x0203},
                                     {"InitiatorName=stranger TargetName=away", 0x0202},
                                     {"InitiatorName=a TargetName=later", 0x0301}}) {
    TestInitiator initiator(target_);
    initiator.SendLogin(kGo, keys);
    Pass(3);
    EXPECT_EQ(StatusOfLogin(initiator.Take()), status) << keys;
    EXPECT_TRUE(initiator.is_closed);
  }
}

TEST_F(IscsiTest, WhoAsksForATargetOfAnotherPortalIsSentOnForNow) {
  one_.SendLogin(kGo, "InitiatorName=one TargetName=away");
  const Pdu answer = one_.Take();
  EXPECT_EQ(StatusOfLogin(answer), 0x0101);
  EXPECT_EQ(answer.data, std::string("TargetAddress=elsewhere:3260") + '\0');
  EXPECT_TRUE(one_.is_closed);
}

TEST_F(IscsiTest, CommandsOfTwoConnectionsRunInTheOrderOfTheirNumbers) {
  one_.LogIn("one", "MaxConnections=2");
  other_.Join(one_, "one", 1);
  ASSERT_EQ(StatusOfLogin(other_.Take()), 0);
  ++other_.cmd_sn;
  other_.Send(Sectors(2, kFinal | kWrites, 1), std::string(512, 'b'));
  EXPECT_EQ(target_.memory.stored_bytes(), 0u);
  one_.Send(Sectors(1, kFinal | kWrites, 1), sector_);
  EXPECT_EQ(one_.Take().header.task_tag(), 1u);
  EXPECT_EQ(other_.Take().header.task_tag(), 2u);
  other_.Send(Sectors(3, kFinal | kReads, 1));
  EXPECT_EQ(other_.Take().data, std::string(512, 'b'));
}

TEST_F(IscsiTest, ASessionHasNoMoreConnectionsThanWereAgreedOn) {
  one_.LogIn("one");
  other_.Join(one_, "one", 1);
  EXPECT_EQ(StatusOfLogin(other_.Take()), 0x0206);
  TestInitiator late(target_);
  ++one_.handle;
  late.Join(one_, "one", 1);
  EXPECT_EQ(StatusOfLogin(late.Take()), 0x020a);
  EXPECT_FALSE(one_.is_closed);
}

TEST_F(IscsiTest, AConnectionLogsOutAloneAndBreaksWithItsSession) {
  one_.LogIn("one", "MaxConnections=3");
  TestInitiator third(target_);
  other_.Join(one_, "one", 1);
  third.Join(one_, "one", 2);
  Header logout = Header::Of(Opcode::kLogout, kFinal | 1, 7);
  logout.bytes[21] = 2;
  one_.Send(logout);
  EXPECT_EQ(one_.Take().header.opcode(), Opcode::kLogoutResponse);
  EXPECT_TRUE(third.is_closed);
  one_.Send(Sectors(1, kFinal | kWrites, 1), sector_);
  EXPECT_EQ(OutcomeOf(one_.Take()), "00");
  other_.SendBytes(std::string(48, '\xff') + std::string(1020, '\0'));  // Its length is too much.
  EXPECT_TRUE(one_.is_closed);
}

TEST(Chap, IsLeftToThePortalThatHasTheTargetAndHidesWhichThereAre) {
  TestTarget target({{"user", "own secret", "", ""}});
  for (const auto& [name, status] : {std::pair{"away", 0x0101}, {"disk", 0}, {"none", 0}}) {
    TestInitiator initiator(target);
    initiator.SendLogin(kSecure, std::string("InitiatorName=a AuthMethod=CHAP TargetName=") + name);
    EXPECT_EQ(StatusOfLogin(initiator.Take()), status) << name;
  }
}

TEST(Chap, CannotBeSkippedOrMirrored) {
  TestTarget target({{"user", "own secret", "target", "its secret"}});
  const std::string challenge(16, 'c'), names = "InitiatorName=a TargetName=disk ";
  const auto answer_to = [&](uint8_t flags, const std::string& keys) {
    TestInitiator initiator(target);
    initiator.SendLogin(kSecure, names + "AuthMethod=None,CHAP");
    initiator.SendLogin(kSecure, "CHAP_A=7,5");
    initiator.SendLogin(flags, keys);
    return initiator.heard.back();
  };
  const std::string right = "CHAP_N=user CHAP_R=" + ChapResponse('c', "own secret", challenge);
  EXPECT_EQ(answer_to(kSecure, right).header.bytes[1], kSecure);
  EXPECT_THAT(answer_to(kSecure, right + " CHAP_I=1 CHAP_C=0bYWJj").data,
              HasSubstr(ChapResponse(1, "its secret", "abc")));
  for (const std::string& wrong :
       {std::string(), right + "00", "CHAP_N=nobody CHAP_R=" + ChapResponse('c', "", challenge),
        right + " CHAP_I=1 CHAP_C=0x" + absl::BytesToHexString(challenge)}) {
    EXPECT_EQ(StatusOfLogin(answer_to(kSecure, wrong)), 0x0201) << wrong;
  }
  EXPECT_EQ(StatusOfLogin(answer_to(kGo, "")), 0x0200);
  for (const uint8_t flags : {kGo, kSecure}) {
    TestInitiator initiator(target);
    initiator.SendLogin(flags, names + "AuthMethod=None");
    EXPECT_EQ(StatusOfLogin(initiator.Take()), 0x0201);
  }
}

TEST(Chap, AccountsAreReadAsPeopleSaveThem) {
  const auto accounts = ParseAccounts("\xef\xbb\xbf# hosts\r\n\r\n esx\t0123456789ab\xc2\xa0\r\n");
  ASSERT_TRUE(accounts.ok());
  EXPECT_EQ(accounts->at(0).secret, "0123456789ab");
  EXPECT_EQ(ParseAccounts("\na short").status().message(),
            "line 2: a secret must have at least 12 characters");
  EXPECT_FALSE(ParseAccounts("a 0123456789ab b 0123456789ab").ok());
  EXPECT_FALSE(ParseAccounts("# nobody, which must not mean anybody").ok());
}

}  // namespace
}  // namespace storpool::iscsi
