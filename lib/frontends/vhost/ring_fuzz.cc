// A guest may put anything into its memory at any time. The input is a list of three-byte steps
// that add valid requests, overwrite bytes of the ring, kick and reconnect. Its first byte
// chooses features, and pieces that are smaller than the requests.
#include "lib/base/check.h"
#include "lib/frontends/vhost/testing/test_guest.h"

namespace storpool::vhost {
namespace {

void Feed(uint8_t options, std::span<const uint8_t> steps) {
  const PieceLimits pieces = (options & 4) != 0 ? PieceLimits{4096, 4096} : PieceLimits();
  TestVolume volume({.read_only = (options & 1) != 0, .pieces = pieces});
  volume.on_start = [&](const block::BlockIo& io) {
    SP_CHECK(io.size_bytes <= pieces.range_bytes);
    SP_CHECK(io.payload.size() + io.target.size() <= pieces.data_bytes);
  };
  TestGuest guest(volume.reactor);
  const uint64_t features = kDriverFeatures ^ ((options & 2) != 0 ? kFeatureEventIndex : 0);
  guest.Boot(volume.disk, features);
  for (; steps.size() >= 3; steps = steps.subspan(3)) {
    const auto operand = static_cast<uint16_t>(steps[0] / 8 % 8);
    switch (steps[0] % 8) {
      case 0:
        guest.ring.Add(operand, static_cast<RequestType>(steps[1] % 16), steps[1], 1024,
                       steps[2] * ((options & 8) != 0 ? 128u : 16u));
        guest.ring.Publish();
        break;
      case 1:
        guest.Kick();
        break;
      case 2:
        volume.delay.Hold();
        break;
      case 3:
        volume.delay.Release();
        break;
      case 4:
        guest.Boot(volume.disk, features);
        break;
      default:
        guest.memory[operand * 256u + steps[1]] = steps[2];
    }
  }
  guest.Kick();
  guest.session.reset();
  volume.delay.Release();
  volume.reactor.RunUntilIdle();
  SP_CHECK(volume.disk.idle() && volume.stored.pool().blocks_in_use() == 0);
}

}  // namespace
}  // namespace storpool::vhost

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size > 0) storpool::vhost::Feed(data[0], {data + 1, size - 1});
  return 0;
}
