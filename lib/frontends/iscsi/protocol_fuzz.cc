// Anything may arrive on a socket: a whole server under arbitrary bytes, before a login or in two
// sessions at one disk, or two connections of one. The device's contract is checked; nothing may
// leak or hang.
#include <cstring>

#include "lib/frontends/iscsi/testing/test_target.h"

namespace storpool::iscsi {
namespace {

// Headers, whose numbers and lengths are made right so that they get far. The byte that would count
// extensions says who sends, and what the device and metadata do.
void SendHeaders(TestTarget& target, TestInitiator& one, TestInitiator& other,
                 std::string_view input) {
  Header header;
  while (input.size() >= header.bytes.size()) {
    std::memcpy(header.bytes.data(), input.data(), header.bytes.size());
    input.remove_prefix(header.bytes.size());
    const uint8_t choice = header.bytes[4];
    std::string data(input.substr(0, header.bytes[7]));
    input.remove_prefix(data.size());
    data.resize(header.data_bytes() & 0xfff, 'x');
    (choice & 2) != 0 ? target.delay.Hold() : target.delay.Release();
    if ((choice & 4) != 0) target.unit->OnKept((choice & 8) == 0);
    TestInitiator& sender = (choice & 1) != 0 ? other : one;
    if (one.handle == other.handle && (choice & 16) == 0) {  // They share their numbers.
      sender.cmd_sn = IsBefore(one.cmd_sn, other.cmd_sn) ? other.cmd_sn : one.cmd_sn;
    }
    sender.Send(header, data);
  }
}

void Feed(std::string_view input) {
  if (input.empty()) return;
  const auto choice = static_cast<uint8_t>(input[0]);
  input.remove_prefix(1);
  const bool is_logged_in = (choice & 1) != 0, is_raw = (choice & 2) != 0,
             is_strict = (choice & 4) != 0;
  if ((choice & 8) != 0) return ParseAccounts(input).IgnoreError();
  TestTarget target(is_strict && !is_logged_in ? std::vector<Account>{{"u", "s", "t", "r"}}
                                               : std::vector<Account>());
  TestInitiator one(target), other(target);
  if (is_logged_in) {
    one.LogIn("one", is_strict ? "MaxBurstLength=512 ImmediateData=No MaxConnections=2"
                               : "InitialR2T=No MaxConnections=2");
    (choice & 16) != 0 ? other.Join(one, "one", 1) : other.LogIn("other");
  }
  one.listens = other.listens = is_logged_in;  // Else digests may have been agreed on.
  is_raw ? one.SendBytes(input) : SendHeaders(target, one, other, input);
  target.delay.Release();
  target.reactor.AdvanceBy(Duration::Seconds(60));
  SP_CHECK(one.is_closed && other.is_closed && target.memory.pool().blocks_in_use() == 0);
}

}  // namespace
}  // namespace storpool::iscsi

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  storpool::iscsi::Feed({reinterpret_cast<const char*>(data), size});
  return 0;
}
