// The iSCSI target alone, for target_bench.py: a disk of 256 MiB in memory, by any name, at the
// address of its argument, until it is killed.
#include <cstdio>
#include <memory>

#include "lib/block/testing/memory_block_device.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/posix/posix_network.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/frontends/iscsi/server.h"

namespace storpool::iscsi {
namespace {

class OneDisk final : public TargetDirectory {
 public:
  explicit OneDisk(env::Reactor& reactor)
      : unit_(std::make_shared<scsi::Unit>(
            std::make_shared<block::MemoryBlockDevice>(reactor, block::BlockDeviceInfo{256 << 20}),
            scsi::Reservations(), [](const scsi::Reservations&) { return false; })) {}

  absl::StatusOr<std::vector<Account>> AccountsOf(const Visitor&) override {
    return std::vector<Account>();
  }
  absl::StatusOr<Target> FindTarget(const Visitor&, const std::string&) override {
    return Target{unit_};
  }
  std::vector<ListedTarget> ListTargets(const Visitor&) override { return {}; }

 private:
  const std::shared_ptr<scsi::Unit> unit_;
};

absl::Status Serve(const std::string& address) {
  env::PosixReactor reactor;
  env::PosixNetwork network(reactor);
  env::PosixEntropy entropy;
  const auto log = env::FileLog::ToStderr(env::LogLevel::kWarning);
  OneDisk disk(reactor);
  Server server({reactor, reactor.pool(), entropy, *log, *log, disk});
  absl::Status status = server.Listen(network, {1, address}).status();
  if (status.ok()) reactor.Run();
  return status;
}

}  // namespace
}  // namespace storpool::iscsi

int main(int argc, char** argv) {
  const absl::Status status =
      argc == 2 ? storpool::iscsi::Serve(argv[1]) : absl::InvalidArgumentError("HOST:PORT");
  std::fprintf(stderr, "memory_target: %s\n", status.ToString().c_str());
  return 1;
}
