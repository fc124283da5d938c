// What no real initiator shows at will: a device that stands still, and messages that are wrong.
// tests/integration/iscsi_test.py has libiscsi's suite for all else.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/escaping.h"
#include "lib/base/crc32c.h"
#include "lib/frontends/iscsi/testing/test_target.h"

namespace storpool::iscsi {
namespace {

using testing::HasSubstr;
constexpr uint8_t kGo = TestInitiator::kToFullFeature, kSecure = TestInitiator::kInSecurity;
constexpr uint8_t kOrdered = 2;

Header CommandOf(uint32_t tag, uint8_t flags, uint32_t bytes, const char* cdb) {
  Header header = Header::Of(Opcode::kCommand, flags, tag).Set(Word::kExpectedBytes, bytes);
  std::ranges::copy(absl::HexStringToBytes(cdb), &header.bytes[32]);
  return header;
}
Header Sectors(uint32_t tag, uint8_t flags, uint16_t sectors) {
  Header header = CommandOf(tag, flags, sectors * 512u, (flags & kWrites) != 0 ? "2a" : "28");
  StoreBig(&header.bytes[39], sectors);
  return header;
}
Header DataOut(uint32_t tag, uint32_t transfer, uint32_t offset) {
  return Header::Of(Opcode::kDataOut, kFinal, tag)
      .Set(Word::kTransferTag, transfer)
      .Set(Word::kOffset, offset);
}
Header Management(uint8_t function, uint32_t of_tag) {
  return Header::Of(Opcode::kManagement, kFinal | function, 99).Set(Word::kReferencedTag, of_tag);
}
int StatusOfLogin(const Pdu& pdu) {
  return pdu.header.opcode() == Opcode::kLoginResponse ? LoadBig<uint16_t>(&pdu.header.bytes[36])
                                                       : -1;
}
// "status key code".
std::string OutcomeOf(const Pdu& pdu) {
  if (pdu.header.opcode() != Opcode::kResponse) return "no response";
  const std::string status(1, static_cast<char>(pdu.header.bytes[3]));
  return absl::BytesToHexString(pdu.data.empty() ? status
                                                 : status + pdu.data[4] + pdu.data.substr(14, 2));
}

class IscsiTest : public testing::Test {
 protected:
  void WriteIntoAStandstill() {
    one_.LogIn("one");
    target_.delay.Hold();
    one_.Send(Sectors(1, kFinal | kWrites, 1), sector_);
  }
  void Pass(int seconds) { target_.reactor.AdvanceBy(Duration::Seconds(seconds)); }

  const std::string sector_ = std::string(512, 's');
  TestTarget target_;
  TestInitiator one_{target_}, other_{target_};
};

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
  EXPECT_EQ(one_.heard.size(), Sender::kWindow);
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
  target_.server.CloseDevice(target_.device, [] {});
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
  EXPECT_THAT(target_.log, HasSubstr("other at host is cut off: the digest of data is wrong"));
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
  target_.listed.assign(1000, "disk");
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
                                     {"InitiatorName=a TargetName=later", 0x0301}}) {
    TestInitiator initiator(target_);
    initiator.SendLogin(kGo, keys);
    EXPECT_EQ(StatusOfLogin(initiator.Take()), status) << keys;
    EXPECT_TRUE(initiator.is_closed);
  }
}

TEST(Chap, CannotBeSkippedOrMirrored) {
  TestTarget target({{"user", "his secret", "target", "its secret"}});
  const std::string challenge(16, 'c'), names = "InitiatorName=a TargetName=disk ";
  const auto answer_to = [&](uint8_t flags, const std::string& keys) {
    TestInitiator initiator(target);
    initiator.SendLogin(kSecure, names + "AuthMethod=None,CHAP");
    initiator.SendLogin(kSecure, "CHAP_A=7,5");
    initiator.SendLogin(flags, keys);
    return initiator.heard.back();
  };
  const std::string right = "CHAP_N=user CHAP_R=" + ChapResponse('c', "his secret", challenge);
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
            "line 2: a secret has at least 12 characters");
  EXPECT_FALSE(ParseAccounts("a 0123456789ab b 0123456789ab").ok());
  EXPECT_FALSE(ParseAccounts("# nobody, which must not mean anybody").ok());
}

TEST(NameOfVolume, NeverChanges) {
  const std::array<uint8_t, 16> cluster = {0x12, 0x34, 0x56, 0x78, 0x9a, 0xbc};
  const scsi::UnitName name = scsi::NameOfVolume(cluster, 0x102);
  EXPECT_EQ(absl::BytesToHexString(std::string(name.begin(), name.end())),
            "65e53501234567890000000000000102");
}

}  // namespace
}  // namespace storpool::iscsi
