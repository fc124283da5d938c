// Anything may arrive on the socket, also while requests are in flight. The input is a list of
// pieces: a byte for the kind and number of files, a length, and that many bytes.
#include "lib/base/check.h"
#include "lib/frontends/vhost/testing/test_guest.h"

namespace storpool::vhost {
namespace {

void Feed(uint8_t options, std::string_view pieces) {
  TestVolume volume;
  TestGuest guest(volume.reactor);
  volume.delay.Hold();
  guest.ring.Add(0, RequestType::kWrite, 0, 4096, 4096);
  guest.ring.Add(1, RequestType::kRead, 0, 32768, 8192);
  guest.ring.Publish();
  guest.Connect(volume.disk);
  if ((options & 1) != 0) guest.Boot(volume.disk);
  while (pieces.size() >= 2) {
    const auto files = static_cast<uint8_t>(pieces[0]);
    const std::string_view piece = pieces.substr(2, static_cast<uint8_t>(pieces[1]));
    guest.Deliver(piece, static_cast<FileRole>(files / 16 % 6), files % 16);
    pieces.remove_prefix(2 + piece.size());
  }
  if ((options & 2) != 0) volume.reactor.AdvanceBy(Session::kDrainTime);
  volume.delay.Release();
  guest.Kick();
  guest.session.reset();
  SP_CHECK(volume.disk.idle() && volume.stored.pool().blocks_in_use() == 0);
}

}  // namespace
}  // namespace storpool::vhost

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size > 0) storpool::vhost::Feed(data[0], {reinterpret_cast<const char*>(data) + 1, size - 1});
  return 0;
}
