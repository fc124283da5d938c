// A target with two initiators for tests, and the words in which these talk.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "absl/strings/escaping.h"
#include "lib/base/hex.h"
#include "lib/frontends/iscsi/testing/test_target.h"

namespace storpool::iscsi {

// `cdb` is in hexadecimal.
inline Header CommandOf(uint32_t tag, uint8_t flags, uint32_t bytes, const std::string& cdb) {
  Header header = Header::Of(Opcode::kCommand, flags, tag).Set(Word::kExpectedBytes, bytes);
  std::ranges::copy(ParseHex(cdb).value_or(""), &header.bytes[32]);
  return header;
}

// A read or a write, as `flags` say.
inline Header Sectors(uint32_t tag, uint8_t flags, uint16_t sectors, uint32_t first = 0) {
  Header header = CommandOf(tag, flags, sectors * 512u, (flags & kWrites) != 0 ? "2a" : "28");
  StoreBig(&header.bytes[34], first);
  StoreBig(&header.bytes[39], sectors);
  return header;
}

inline Header DataOut(uint32_t tag, uint32_t transfer, uint32_t offset) {
  return Header::Of(Opcode::kDataOut, kFinal, tag)
      .Set(Word::kTransferTag, transfer)
      .Set(Word::kOffset, offset);
}

inline Header Management(uint8_t function, uint32_t of_tag) {
  return Header::Of(Opcode::kManagement, kFinal | function, 99).Set(Word::kReferencedTag, of_tag);
}

inline int StatusOfLogin(const Pdu& pdu) {
  const bool is_one = pdu.header.opcode() == Opcode::kLoginResponse;
  return is_one ? LoadBig<uint16_t>(&pdu.header.bytes[36]) : -1;
}

// Status, key and code, in hexadecimal.
inline std::string OutcomeOf(const Pdu& pdu) {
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

}  // namespace storpool::iscsi
