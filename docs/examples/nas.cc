// A small storage server: an encrypted mirror that serves one volume over iSCSI, reports events,
// replaces a failed drive with a spare, and makes nightly backups.
//
// Usage: nas DIRECTORY ISCSI_ADDRESS BACKUP_DIRECTORY DRIVE DRIVE [SPARE...]
// A drive that does not exist is created as a file, for a trial.
#include <poll.h>
#include <signal.h>
#include <storpool/appliance.h>
#include <sys/signalfd.h>

#include <algorithm>
#include <iostream>

namespace {

using namespace storpool::literals;
using storpool::DiskState;
using storpool::DiskStatus;
namespace fs = std::filesystem;

constexpr uint64_t kTrialSize = 256_MiB;

void Report(const storpool::Event& event) {
  std::cout << event.text << '\n';
  if (event.type == storpool::Event::Type::kFindingAppeared && event.finding) {
    std::cout << "  cause: " << event.finding->cause << '\n';
  }
}

// The appliance remembers the spares that it has taken, so a restart needs no other arguments.
void ReplaceFailedDrives(const storpool::Appliance& box, const std::vector<fs::path>& spares) {
  const auto disks = box.cluster().ListDiskStatus().value();
  const auto is_taken = [&disks](const fs::path& spare) {
    return std::ranges::count(disks, fs::absolute(spare).string(), &DiskStatus::path) > 0;
  };
  auto spare = spares.begin();
  for (const DiskStatus& disk : disks) {
    const bool has_failed = disk.state == DiskState::kMissing || disk.state == DiskState::kEjected;
    if (disk.draining && disk.chains == 0) box.cluster().ForgetDisk(disk.id).value();
    if (disk.draining || !(has_failed || disk.smart.failing == 1)) continue;
    spare = std::find_if_not(spare, spares.end(), is_taken);
    if (spare == spares.end()) return;
    const auto added = box.ReplaceDisk(disk.id, {*spare++, kTrialSize});
    if (added) std::cout << "disk " << added.value() << " replaces disk " << disk.id << '\n';
    if (!added) std::cout << added.error().what() << '\n';
  }
}

// Returns a descriptor that is readable after SIGINT or SIGTERM.
int CatchStopSignals() {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGINT);
  sigaddset(&signals, SIGTERM);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  return signalfd(-1, &signals, SFD_CLOEXEC);
}

}  // namespace

int main(int argc, char** argv) try {
  if (argc < 6) {
    std::cerr << "Usage: nas DIRECTORY ISCSI_ADDRESS BACKUP_DIRECTORY DRIVE DRIVE [SPARE...]\n";
    return 2;
  }
  std::cout << std::unitbuf;
  const fs::path directory = argv[1];
  const fs::path key = directory.string() + ".key";  // Keep a copy off this machine.
  const std::vector<fs::path> spares(argv + 6, argv + argc);
  // Later, a drive that is missing has failed, and must not be created again.
  const uint64_t size = fs::exists(directory) ? 0 : kTrialSize;
  const auto box = storpool::Appliance::Open(directory, {{argv[4], size}, {argv[5], size}},
                                             {.iscsi = argv[2], .disk_key = key})
                       .value();

  const storpool::Cluster cluster = box.cluster();
  if (cluster.ListTemplates().value().empty()) {
    cluster.PutTemplate({.name = "mirror", .replication = 2}).value();
  }
  box.Export(cluster.EnsureVolume("share", 1_GiB, "mirror").value()).value();
  box.AddLocation({.name = "safe", .url = argv[3], .key_file = key}).value();
  cluster
      .PutSchedule(
          {.name = "nightly", .location = "safe", .template_name = "mirror", .keep_daily = 7})
      .value();
  std::cout << "serving " << box.ListExports().value().front().iscsi_target << ", "
            << cluster.GetSpace("mirror").value().available / 1_MiB << " MiB available\n";

  auto watch = cluster.WatchEvents().value();
  pollfd ready[] = {{CatchStopSignals(), POLLIN, 0}, {watch.fd(), POLLIN, 0}};
  while (poll(ready, 2, /*timeout=*/60'000) >= 0 && ready[0].revents == 0) {
    for (const storpool::Event& event : watch.Poll().value()) Report(event);
    box.Wait({}).value();  // Only a restart repairs what this reports.
    ReplaceFailedDrives(box, spares);
  }
  return 0;
} catch (const storpool::Error& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
