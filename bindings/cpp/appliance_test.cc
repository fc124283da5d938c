// An appliance over its life: creation, restarts, failed disks, bad input and process limits.
#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include <csignal>
#include <optional>

#include "bindings/cpp/testing/appliance_fixture.h"

namespace storpool::inline v1 {
namespace {

namespace fs = std::filesystem;
using enum ErrorCode;
using testing::ElementsAre;
using testing::HasSubstr;
using ApplianceTest = ApplianceFixture;

std::string FreeAddress() {
  sockaddr_in address = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
  socklen_t size = sizeof(address);
  const int fd = socket(AF_INET, SOCK_STREAM, 0);
  EXPECT_EQ(bind(fd, reinterpret_cast<sockaddr*>(&address), size), 0);
  getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size);
  close(fd);
  return "127.0.0.1:" + std::to_string(ntohs(address.sin_port));
}

void SetLimit(int resource, rlim_t value) {
  const rlimit limit = {value, value};
  ASSERT_EQ(setrlimit(resource, &limit), 0);
}

TEST_F(ApplianceTest, RestartsWithRenamedReorderedAndAddedDisks) {
  EnsureDb(Open().value()).Open().value().Write(0, Block('x')).value();
  fs::rename(Path("a"), Path("moved"));
  const auto box = Appliance::Open(Path("box"), {NewDisk("c"), Path("b"), Path("moved")}).value();
  EXPECT_EQ(ReadBlock(EnsureDb(box)), Block('x'));
  EXPECT_THAT(box.cluster().ListGroups().value(),
              ElementsAre(PlacementGroup{"default", {1, 2, 3}}));
  EXPECT_TRUE(box.Wait({}));
}

TEST_F(ApplianceTest, ACrashLosesNoWriteAndLeavesNoLock) {
  const auto crash = [this] {
    auto device = EnsureDb(Open().value()).Open({.exclusive = true}).value();
    device.Write(0, Block('x')).value();
    raise(SIGKILL);
  };
  ASSERT_EQ(InChild(crash), SIGKILL);
  const auto box = Open().value();
  EXPECT_EQ(ReadBlock(EnsureDb(box)), Block('x'));
  Cluster::Connect(Remote(box))->GetVolume("db")->Open({.exclusive = true}).value();
}

TEST_F(ApplianceTest, TheHostMayExitWhileItRuns) {
  const auto abandon = [this] {
    const auto device = EnsureDb(Open().value()).Open().value();
    std::exit(0);
  };
  EXPECT_EQ(InChild(abandon), 0);
  const auto destroy_at_exit = [this] {
    static std::optional<Device> device;
    device = EnsureDb(Open().value()).Open().value();
    std::exit(0);
  };
  EXPECT_EQ(InChild(destroy_at_exit), 0);
}

TEST_F(ApplianceTest, FinishesAnInterruptedCreation) {
  for (const char* stage : {"box/appliance.unfinished/cluster", "box/appliance", "b"}) {
    for (const char* name : {"box", "a", "b"}) fs::remove_all(Path(name));
    const auto crash = [&] {
      const std::jthread opening([this] { Open().value().Wait().value(); });
      while (!fs::exists(Path(stage)) && !fs::exists(Path("b"))) std::this_thread::yield();
      raise(SIGKILL);
    };
    ASSERT_EQ(InChild(crash), SIGKILL);
    EXPECT_EQ(ReadBlock(EnsureDb(Open().value())), Block('\0')) << stage;
  }
}

TEST_F(ApplianceTest, StartsWithoutALostDiskAndRebuildsOnItsReplacement) {
  EnsureDb(Open().value()).Open().value().Write(0, Block('x')).value();
  fs::remove(Path("b"));
  EXPECT_EQ(ReadBlock(EnsureDb(Appliance::Open(Path("box"), {Path("a"), Path("b")}).value())),
            Block('x'));
  const auto box = Open().value();
  Await([&] { return box.cluster().Call("DiskForget", R"({"disk": 2})").ok(); });
  const Volume volume = EnsureDb(box);
  Await([&] { return std::ranges::count(volume.Chains().value()[0].serving, 3u) == 1; });
}

TEST_F(ApplianceTest, RecoversFromItsDisksWhenTheDirectoryIsLost) {
  const ApplianceOptions options = {.nbd = "127.0.0.1:0", .disk_key = Path("key")};
  const std::vector<DiskPath> both = {Path("a"), Path("b")};
  {
    const auto box = Open(options).value();
    EnsureDb(box).Open().value().Write(0, Block('x')).value();
    box.Export(EnsureDb(box).CreateSnapshot("monday").value()).value();
    std::this_thread::sleep_for(std::chrono::seconds(4));  // for the copy of metadata on the disks
  }
  EXPECT_THAT(Open(), FailsWith(kPermissionDenied, "disk key"));
  fs::remove_all(Path("box"));
  EXPECT_THAT(Open(options), FailsWith(kExists, "can be recovered"));
  EXPECT_THAT(Appliance::Recover(Path("box"), {Path("a")}, options), FailsWith(kBusy, "disk 2"));
  EXPECT_FALSE(fs::exists(Path("box")));
  {
    const auto box = Appliance::Recover(Path("box"), both, options).value();
    EXPECT_EQ(ReadBlock(box.cluster().GetSnapshot("monday").value()), Block('x'));
    EXPECT_EQ(box.ListExports().value().at(0).volume, "monday");
    EnsureDb(box).Open().value().Write(0, Block('y')).value();
  }
  EXPECT_EQ(
      Appliance::Open(Path("box"), {Path("a")}, options)->cluster().ListDiskStatus()->at(1).state,
      DiskState::kUp);
  fs::remove_all(Path("box"));
  const auto box = Appliance::Recover(Path("box"), {Path("a")}, options, /*force=*/true).value();
  EXPECT_EQ(ReadBlock(EnsureDb(box)), Block('y'));
}

TEST_F(ApplianceTest, ServesExportsOverNbdAndIscsiAfterARestart) {
  {
    const auto box = Open({.nbd = "127.0.0.1:0"}).value();
    const Volume volume = EnsureDb(box);
    box.Export(volume).value();
    OutputOf("qemu-io -f raw -c 'write -P 120 0 4k' nbd://" + box.nbd_address() + "/db");
    box.Export(volume.CreateSnapshot("monday").value()).value();
    OutputOf("qemu-io -r -f raw -c 'read -P 120 0 4k' nbd://" + box.nbd_address() + "/monday");
  }
  const std::string portal = FreeAddress();
  const auto box = Open({.iscsi = portal}).value();
  const Volume volume = EnsureDb(box);
  EXPECT_THAT(volume.Delete(), FailsWith(kBusy, "attached"));
  std::string target;
  Await([&] {
    target = OutputOf("iscsi-ls --url iscsi://" + portal + " | head -1");
    return !target.empty();
  });
  OutputOf("qemu-io -r -f raw -c 'read -P 120 0 4k' " + target);
  Await([&] { return box.Unexport(volume).ok(); });
  volume.Delete().value();
}

TEST_F(ApplianceTest, ARefusedFirstStartLeavesNothing) {
  const std::string archive = Block('x');  // has no known signature
  std::ofstream(Path("used")) << archive;
  fs::resize_file(Path("used"), kDiskSize);
  const auto open = [this](const DiskPath& second) {
    return Appliance::Open(Path("box"), {NewDisk("a"), second});
  };
  EXPECT_THAT(open(NewDisk("used")), FailsWith(kExists, Path("used")));
  EXPECT_THAT(open(Path("typo")), FailsWith(kNotFound, Path("typo")));
  EXPECT_THAT(open({Path("tiny"), 1_MiB}), FailsWith(kInvalidArgument, Path("tiny")));
  EXPECT_THAT(open(Path("./a")), FailsWith(kInvalidArgument, "same disk"));
  EXPECT_THAT(Open({.nbd = "127.0.0.1:port"}), FailsWith(kInvalidArgument, "127.0.0.1:port"));
  EXPECT_THAT(Appliance::Open(Path("box"), {}), FailsWith(kInvalidArgument, "one disk"));
  EXPECT_THAT(Appliance::Open(Path("used"), {NewDisk("a")}).error().what(),
              HasSubstr(Path("used")));
  EXPECT_EQ(std::distance(fs::directory_iterator(Path("")), {}), 1);
  EXPECT_TRUE(ReadFile(Path("used")).starts_with(archive));
}

TEST_F(ApplianceTest, RefusesWhatBelongsToAnotherAppliance) {
  {
    const auto box = Open().value();
    EnsureDb(box).Open().value().Write(0, Block('x')).value();
    EXPECT_THAT(box.Export(EnsureDb(box)), FailsWith(kInvalidArgument, "nbd or iscsi"));
    EXPECT_THAT(Open(), FailsWith(kBusy, Path("box") + " is in use"));
    EXPECT_THAT(Appliance::Open(Path("other"), {Path("a")}), FailsWith(kBusy, Path("a")));
  }
  EXPECT_THAT(Appliance::Open(Path("other"), {Path("a")}), FailsWith(kExists, "another cluster"));
  EXPECT_THAT(Appliance::Open(Path("box"), {NewDisk("c")}), FailsWith(kNotFound, Path("c")));
  EXPECT_THAT(Appliance::Open(Path("box"), {Path("a"), Path("b"), Path("c")}),
              FailsWith(kNotFound, Path("c")));
  EXPECT_EQ(ReadBlock(EnsureDb(Open().value())), Block('x'));
}

TEST_F(ApplianceTest, RefusesAWrongSecret) {
  const std::string file = Path("box/appliance/cluster");
  {
    const auto box = Open().value();
    std::string text = ReadFile(file);
    text.replace(text.rfind("secret ") + 7, 16, 16, '0');
    std::ofstream(file) << text;
    EXPECT_THAT(Cluster::Connect(Remote(box)), FailsWith(kPermissionDenied, "secret"));
  }
  EXPECT_THAT(Open(), FailsWith(kPermissionDenied, file));
}

TEST_F(ApplianceTest, DoesNotReplaceALostOrUnreadableStore) {
  Open().value();
  const std::string store = Path("box/appliance/store");
  fs::remove_all(store);
  EXPECT_THAT(Open(), FailsWith(kNotFound, Path("box")));
  fs::create_symlink(store, store);
  EXPECT_THAT(Open().error().what(), HasSubstr(Path("box")));
}

TEST_F(ApplianceTest, TooFewDescriptorsAreAnError) {
  for (const rlim_t limit : {4, 12, 24, 48, 96}) {
    const auto open = [&] {
      SetLimit(RLIMIT_NOFILE, limit);
      EXPECT_THAT(Open(), FailsWith(kUnavailable, "ulimit -n"));
    };
    EXPECT_EQ(InChild(open), 0) << limit;
  }
  const auto work = [this] {
    SetLimit(RLIMIT_NOFILE, 160);
    EnsureDb(Open().value()).Open().value().Write(0, Block('x')).value();
  };
  EXPECT_EQ(InChild(work), 0);
}

TEST_F(ApplianceTest, TooFewThreadsAreAnError) {
  const auto open = [this] {
    SetLimit(RLIMIT_AS, std::stoull(ReadFile("/proc/self/statm")) * getpagesize() + 16_MiB);
    EXPECT_THAT(Open(), FailsWith(kUnavailable, "threads"));
  };
  EXPECT_EQ(InChild(open), 0);
}

TEST_F(ApplianceTest, FilesThatCannotGrowAreAnError) {
  const auto create = [this] {
    SetLimit(RLIMIT_FSIZE, kDiskSize - 1);
    EXPECT_THAT(Open().error().what(), HasSubstr(Path("a")));
  };
  EXPECT_EQ(InChild(create), 0);
  const auto run = [this] {
    const auto box = Open().value();
    SetLimit(RLIMIT_FSIZE, 0);
    ConnectOptions impatient = Remote(box);
    impatient.timeout = std::chrono::seconds(1);
    while (box.Wait({})) EXPECT_FALSE(Cluster::Connect(impatient));
    EXPECT_THAT(box.Wait().error().what(), HasSubstr(Path("box")));
  };
  EXPECT_EQ(InChild(run), 0);
}

}  // namespace
}  // namespace storpool::inline v1
