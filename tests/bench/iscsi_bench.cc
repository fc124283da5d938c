// What iSCSI costs.
#include "lib/frontends/iscsi/testing/initiator_device.h"
#include "tests/bench/front_end.h"

namespace storpool::bench {
namespace {

absl::StatusOr<Measurement::OnDevice> LogIn(BenchCluster& cluster) {
  const iscsi::InitiatorDevice::Options options{
      .initiator = "bench",
      .target = "iqn.2026-12.local.storpool:" + cluster.GlobalIdOf(kGuestVolume),
      .address = cluster.iscsi_address()};
  return StartGuest<iscsi::InitiatorDevice>([&](auto& reactor, auto& network) {
    return std::make_unique<iscsi::InitiatorDevice>(reactor, network, reactor.pool(), options);
  });
}

}  // namespace
}  // namespace storpool::bench

int main(int argc, char** argv) {
  storpool::bench::FrontEnd iscsi{
      .name = "iSCSI", .cluster = {}, .connect = storpool::bench::LogIn};
  iscsi.cluster.iscsi = true;
  return CompareWithClient({argv + 1, argv + argc}, iscsi);
}
