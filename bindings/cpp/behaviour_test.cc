// What every appliance does, whether it is standalone or a host of a cluster.
#include <poll.h>

#include <algorithm>
#include <csignal>
#include <optional>

#include "bindings/cpp/testing/appliance_fixture.h"

namespace storpool::inline v1 {
namespace {

namespace fs = std::filesystem;
using enum ErrorCode;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

enum class Kind { kStandalone, kClustered };

// Two drives hold a mirror. A host has one node, so there a second host has the other copy.
class BehaviourTest : public ApplianceFixture, public testing::WithParamInterface<Kind> {
 protected:
  // With space for the reserves of a cluster's own template too.
  DiskPath LargeDisk(const std::string& name) const { return {Path(name), 3 * kDiskSize}; }
  static bool IsClustered() { return GetParam() == Kind::kClustered; }
  HostOptions Host(int number, const ApplianceOptions& options) const {
    return {.hostname = "box" + std::to_string(number),
            .address = network_ + std::to_string(number),
            .exports = options};
  }
  Result<Appliance> Start(const std::vector<DiskPath>& disks, const ApplianceOptions& options = {},
                          const std::string& directory = "box") const {
    return IsClustered() ? Appliance::CreateCluster(Path(directory), disks, Host(1, options))
                         : Appliance::Open(Path(directory), disks, options);
  }
  // With the drive "b" for one copy of the mirror, and "a" for the other.
  Result<Appliance> StartMirror(std::vector<DiskPath> disks, const ApplianceOptions& options = {}) {
    if (!IsClustered()) disks.insert(disks.begin(), LargeDisk("a"));
    Result<Appliance> box = Start(disks, options);
    if (box && IsClustered() && !partner_) {
      partner_ = Appliance::JoinCluster(box->CreateJoinToken().value(), Path("partner"),
                                        {LargeDisk("a")}, Host(2, {}))
                     .value();
    }
    return box;
  }
  static Volume EnsureSingle(const Appliance& box, const std::string& name = "db") {
    box.cluster().PutTemplate({.name = "single", .replication = 1}).value();
    return box.cluster().EnsureVolume(name, 64_MiB, "single").value();
  }
  DiskStatus StatusOf(const Appliance& box, const std::string& drive) const {
    const auto disks = box.cluster().ListDiskStatus().value();
    const auto found = std::ranges::find(disks, Path(drive), &DiskStatus::path);
    return found == disks.end() ? DiskStatus() : *found;
  }
  static void AwaitHealthy(const Appliance& box) {
    Await([&] { return box.cluster().GetHealth().value().healthy; });
  }
  static Event AwaitEvent(Watch& watch, Event::Type type, const std::string& words) {
    for (pollfd ready = {watch.fd(), POLLIN, 0};; poll(&ready, 1, -1)) {
      for (const Event& event : watch.Poll().value()) {
        if (event.type == type && event.text.find(words) != std::string::npos) return event;
      }
    }
  }

  // Shards run at the same time and may have the same process ID, but their folders differ.
  const size_t draw_ = std::hash<std::string>()(Path(""));
  const std::string network_ =
      "127." + std::to_string(128 + draw_ % 127) + "." + std::to_string(draw_ / 127 % 256) + ".";
  std::optional<Appliance> partner_;
};

INSTANTIATE_TEST_SUITE_P(Both, BehaviourTest, testing::Values(Kind::kStandalone, Kind::kClustered),
                         [](const auto& info) { return info.index ? "Clustered" : "Standalone"; });

// It is the first: gRPC may outlive an earlier test's last handle for longer than a fork waits.
TEST_P(BehaviourTest, ACrashLeavesNoLock) {
  const auto crash = [this] {
    auto device = EnsureSingle(Start({LargeDisk("b")}).value()).Open({.exclusive = true}).value();
    device.Write(0, Block('x')).value();
    raise(SIGKILL);
  };
  ASSERT_EQ(InChild(crash), SIGKILL);
  const Volume volume = EnsureSingle(Start({Path("b")}).value());
  EXPECT_TRUE(volume.Open({.exclusive = true}));
  EXPECT_EQ(ReadBlock(volume), Block('x'));
}

TEST_P(BehaviourTest, TakesAChangedListOfDrives) {
  EnsureSingle(Start({LargeDisk("b")}).value()).Open().value().Write(0, Block('x')).value();
  fs::rename(Path("b"), Path("moved"));
  EXPECT_THAT(Start({Path("moved"), Path("typo")}), FailsWith(kNotFound, Path("typo")));
  const auto box = Start({LargeDisk("c"), Path("moved")}).value();
  EXPECT_EQ(ReadBlock(EnsureSingle(box)), Block('x'));
  EXPECT_THAT(box.cluster().ListGroups().value().front().disks,
              ElementsAre(StatusOf(box, "moved").id, StatusOf(box, "c").id));
}

TEST_P(BehaviourTest, StartsWithoutAFailedDriveAndReplacesIt) {
  EnsureDb(StartMirror({LargeDisk("b")}).value()).Open().value().Write(0, Block('x')).value();
  const std::function<void()> failures[] = {
      [&] { fs::resize_file(Path("b"), 0); }, [&] { fs::remove(Path("b")); },
      [&] { std::ofstream(Path("b")) << std::string(kDiskSize, '?'); }};
  for (const auto& fail : failures) {
    fail();
    const auto box = StartMirror({Path("b")}).value();
    EXPECT_EQ(StatusOf(box, "b").state, DiskState::kMissing);
    EXPECT_EQ(ReadBlock(EnsureDb(box)), Block('x'));
  }
  {
    const auto box = StartMirror({Path("b")}).value();
    auto watch = box.cluster().WatchEvents().value();
    const DiskStatus failed = StatusOf(box, "b");
    EXPECT_EQ(failed.state, DiskState::kMissing);
    const std::string name = std::to_string(failed.id);
    const Event event = AwaitEvent(watch, Event::Type::kFindingAppeared, name);
    EXPECT_THAT(event.finding.value_or(Finding()).remedies, Not(IsEmpty()));
    EXPECT_THAT(box.ReplaceDisk(failed.id, Path("b")), FailsWith(kExists, Path("b")));
    EXPECT_EQ(box.ReplaceDisk(failed.id, LargeDisk("c")).value(), failed.id + 1);
    AwaitEvent(watch, Event::Type::kFindingEnded, name);
    AwaitHealthy(box);
  }
  const auto box = StartMirror({Path("b")}).value();  // The list has not followed.
  AwaitHealthy(box);
  Await([&] { return StatusOf(box, "c").used > 0; });
  EXPECT_EQ(box.cluster().ListDiskStatus().value().size(), 2u);
}

TEST_P(BehaviourTest, DrainsAndForgetsADriveUnderLoad) {
  const auto box = Start({LargeDisk("b")}).value();
  const Cluster cluster = box.cluster();
  auto device = EnsureSingle(box).Open().value();
  device.Write(0, Block('x')).value();
  if (IsClustered()) cluster.DeleteTemplate("default").value();  // It would want both disks.
  const uint32_t old = StatusOf(box, "b").id;
  EXPECT_THAT(cluster.ForgetDisk(old), FailsWith(kBusy, "drain it first"));
  EXPECT_THAT(box.AddDisk({Path("tiny"), 1_MiB}), FailsWith(kInvalidArgument, Path("tiny")));
  EXPECT_FALSE(fs::exists(Path("tiny")));
  box.AddDisk(LargeDisk("c").WithJournal({Path("flash"), 64_MiB})).value();
  EXPECT_EQ(StatusOf(box, "c").journal, Path("flash"));
  cluster.DrainDisk(old).value();
  Await([&] { return device.Write(4_KiB, Block('y')) && StatusOf(box, "b").chains == 0; });
  cluster.ForgetDisk(old).value();
  AwaitHealthy(box);
  std::string blocks(8_KiB, '?');
  device.Read(0, blocks).value();
  EXPECT_EQ(blocks, Block('x') + Block('y'));
  Await([&] { return device.Read(0, blocks) && StatusOf(box, "c").reads > 0; });
  Await([&] { return device.Read(0, blocks) && cluster.GetLoad().value().reads > 0; });
  Await([&] { return cluster.GetSpace("single").value().used == 8_KiB; });
  EXPECT_EQ(cluster.GetSpace().value().capacity, StatusOf(box, "c").capacity);
}

TEST_P(BehaviourTest, ReplacesADriveToTheEnd) {
  {
    const auto box = Start({LargeDisk("b")}).value();
    EnsureSingle(box).Open().value().Write(0, Block('x')).value();
    if (IsClustered()) box.cluster().DeleteTemplate("default").value();
    const uint32_t old = StatusOf(box, "b").id;
    EXPECT_THAT(box.ReplaceDiskAndWait(old, Path("b")), FailsWith(kInvalidArgument, "itself"));
    box.ReplaceDiskAndWait(old, LargeDisk("c"), {.dry_run = true}).value();
    EXPECT_FALSE(fs::exists(Path("c")));
    const auto stop = [](uint64_t) { return false; };
    const Result<uint32_t> first =
        box.ReplaceDiskAndWait(old, LargeDisk("c"), {.on_progress = stop});
    EXPECT_TRUE(first || first.error().code() == kBusy);  // The drain may be over at once.
    const uint32_t added = box.ReplaceDiskAndWait(old, LargeDisk("c")).value();
    EXPECT_EQ(added, StatusOf(box, "c").id);
    EXPECT_EQ(box.cluster().ListDiskStatus().value().size(), 1u);
    EXPECT_EQ(ReadBlock(EnsureSingle(box)), Block('x'));
    box.AddDisk(LargeDisk("d")).value();
  }
  fs::remove(Path("c"));
  const auto box = Start({Path("d")}).value();
  const uint32_t dead = StatusOf(box, "c").id;
  Await([&] { return StatusOf(box, "c").state != DiskState::kUp; });
  EXPECT_THAT(box.ReplaceDiskAndWait(dead, LargeDisk("e")), FailsWith(kBusy, "volume db"));
  box.ReplaceDiskAndWait(dead, LargeDisk("e"), {.force = true}).value();
  EXPECT_EQ(box.cluster().ListDiskStatus().value().size(), 2u);
}

TEST_P(BehaviourTest, ItsIscsiNamesAreUniqueAndStay) {
  std::string sockets = "/tmp/vhost-XXXXXX";  // The test's directory is too long for a socket.
  ASSERT_NE(mkdtemp(sockets.data()), nullptr);
  const auto target_of = [&](const std::string& name) {
    const auto box =
        Start({LargeDisk(name + ".disk")}, {.iscsi = network_ + "1:3260", .vhost = sockets}, name)
            .value();
    box.Export(EnsureSingle(box)).value();
    const ExportedVolume exported = box.ListExports().value().at(0);
    EXPECT_EQ(exported.nbd_uri, "");
    EXPECT_THAT(OutputOf("iscsi-ls iscsi://" + network_ + "1"), HasSubstr(exported.iscsi_target));
    Await([&] { return fs::is_socket(box.ListExports().value().at(0).vhost_socket); });
    return exported.iscsi_target;
  };
  const std::string first = target_of("one");
  EXPECT_NE(target_of("two"), first);
  EXPECT_EQ(target_of("one"), first);
  fs::remove_all(sockets);
}

TEST_P(BehaviourTest, EncryptsAllDrivesAndSurvivesTheLossOfItsKey) {
  std::ofstream(Path("rescue")) << std::string(64, 'a');
  fs::permissions(Path("rescue"), fs::perms::owner_read);
  const ApplianceOptions with_key = {.disk_key = Path("key"), .memory = 128_MiB};
  ApplianceOptions with_both = with_key;
  with_both.recovery_key = Path("rescue");
  EnsureSingle(Start({LargeDisk("b")}, with_both).value())
      .Open()
      .value()
      .Write(0, Block('x'))
      .value();
  {
    const auto box = Start({Path("b")}, with_key).value();
    box.AddDisk(LargeDisk("c")).value();
    EXPECT_TRUE(StatusOf(box, "c").encrypted);
    EXPECT_THAT(box.AddDisk(LargeDisk("d")), FailsWith(kInvalidArgument, "memory limit"));
    EXPECT_FALSE(fs::exists(Path("d")));
  }
  EXPECT_THAT(ReadFile(Path("b")), Not(HasSubstr(Block('x'))));
  EXPECT_THAT(Start({Path("b")}, {.disk_key = Path("typo")}), FailsWith(kPermissionDenied, "typo"));
  fs::remove(Path("key"));
  const auto box = Start({Path("b")}, with_both).value();
  EXPECT_EQ(ReadBlock(EnsureSingle(box)), Block('x'));
  Await([&] { return StatusOf(box, "c").state == DiskState::kUp; });
}

TEST_P(BehaviourTest, RunsBackupsAlsoAfterARestart) {
  const Schedule nightly = {
      .name = "nightly", .location = "safe", .template_name = "single", .keep_daily = 7};
  {
    const auto box = Start({LargeDisk("b")}).value();
    EnsureSingle(box).Open().value().Write(0, Block('x')).value();
    const BackupLocation location = {.name = "safe", .url = Path("backups")};
    EXPECT_THAT(box.AddLocation(location).error().what(), HasSubstr(Path("backups")));
    fs::create_directory(Path("backups"));
    box.AddLocation(location).value();
    box.AddLocation(location).value();
    EXPECT_FALSE(box.AddLocation({.name = "safe", .url = Path("moved")}));
    fs::create_directory(Path("moved"));
    box.AddLocation({.name = "safe", .url = Path("moved")}).value();
    box.cluster().BackUp("safe", {EnsureSingle(box)}).value().Wait().value();
    EXPECT_FALSE(fs::is_empty(Path("moved")));
    std::ofstream(Path("key")) << std::string(64, 'a');
    fs::permissions(Path("key"), fs::perms::owner_read);
    EXPECT_FALSE(box.AddLocation({.name = "safe", .url = Path("moved"), .key_file = Path("key")}));
    box.AddLocation(location).value();
  }
  const auto box = Start({Path("b")}).value();
  const Cluster cluster = box.cluster();
  const Job job = cluster.BackUp("safe", {EnsureSingle(box)}).value();
  job.Wait().value();
  EXPECT_EQ(job.GetProgress().value().state, Job::State::kDone);
  const Backup backup = cluster.ListBackups("safe", "db").value().at(0);
  cluster.Restore(backup, "restored").value().Wait().value();
  EXPECT_EQ(ReadBlock(cluster.GetVolume("restored").value()), Block('x'));
  cluster.DeleteBackup(backup).value().Wait().value();
  EXPECT_THAT(cluster.ListBackups().value(), IsEmpty());
  cluster.PutSchedule(nightly).value();
  EXPECT_THAT(cluster.ListSchedules().value(), ElementsAre(nightly));
  Await([&] { return cluster.ListBackups().value().size() == 2; });
  cluster.DeleteSchedule("nightly").value();
  EXPECT_THAT(cluster.Call("BackupStatus").value(), HasSubstr(R"("schedules":[])"));
}

TEST_P(BehaviourTest, ReportsResizedAndFencedVolumesAndServesMetrics) {
  const auto box = Start({LargeDisk("b")}, {.metrics = network_ + "1:9100"}).value();
  Volume volume = EnsureSingle(box);
  auto watch = box.cluster().WatchEvents().value();
  volume.Resize(96_MiB).value();
  EXPECT_EQ(AwaitEvent(watch, Event::Type::kVolumeResized, "db").size, 96_MiB);
  auto device = volume.Open().value();
  volume.Detach({.force = true}).value();
  EXPECT_EQ(AwaitEvent(watch, Event::Type::kVolumeFenced, "db").global_id, volume.global_id());
  const std::string token = box.cluster().CreateToken("reader", Role::kRead).value().token;
  EXPECT_THAT(OutputOf("curl -sf -H 'Authorization: Bearer " + token + "' " + network_ +
                       "1:9100/metrics | grep -c ^storpool_"),
              Not(testing::StartsWith("0")));
}

TEST_P(BehaviourTest, KeepsItsPathsWhenTheProgramChangesDirectory) {
  const fs::path before = fs::current_path();
  fs::current_path(Path(""));
  const auto box = IsClustered() ? Appliance::CreateCluster("box", {{"b", kDiskSize}}, Host(1, {}))
                                 : Appliance::Open("box", {{"b", kDiskSize}});
  fs::current_path(before);
  box.value().AddDisk(LargeDisk("c")).value();
  EXPECT_EQ(StatusOf(box.value(), "b").state, DiskState::kUp);
  EXPECT_EQ(ReadBlock(EnsureSingle(box.value())), Block('\0'));
}

}  // namespace
}  // namespace storpool::inline v1
