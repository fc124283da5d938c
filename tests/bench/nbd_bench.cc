// What NBD costs.
#include "tests/bench/front_end.h"
#include "tests/bench/nbd_device.h"

int main(int argc, char** argv) {
  using namespace storpool::bench;
  FrontEnd nbd{.name = "NBD", .cluster = {}, .connect = [](BenchCluster& cluster) {
                 return StartGuest<NbdDevice>([&](auto& reactor, auto& network) {
                   return std::make_unique<NbdDevice>(network, reactor.pool(),
                                                      cluster.nbd_address(), kGuestVolume);
                 });
               }};
  nbd.cluster.nbd = "127.0.0.1:0";
  return CompareWithClient({argv + 1, argv + argc}, nbd);
}
