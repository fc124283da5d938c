// Management and I/O through the public API, against an appliance in this process.
#include <poll.h>
#include <storpool/plan.h>

#include <array>
#include <cerrno>
#include <future>
#include <set>

#include "bindings/cpp/testing/appliance_fixture.h"

namespace storpool::inline v1 {
namespace {

using enum ErrorCode;
using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

MATCHER_P(Named, name, "") { return arg.name() == name; }

class ClusterTest : public ApplianceFixture {
 protected:
  // On smaller disks, what the chains of a second template reserve makes them full.
  const Appliance box_ =
      Appliance::Open(Path("box"), {{Path("a"), 256_MiB}, {Path("b"), 256_MiB}}).value();
  const Cluster cluster_ = box_.cluster();
  Volume volume_ = EnsureDb(box_);
};

TEST_F(ClusterTest, SnapshotsAndClonesKeepTheirOwnData) {
  auto device = volume_.Open().value();
  device.Write(0, Block('1')).value();
  const Snapshot monday = volume_.CreateSnapshot("monday").value();
  device.Write(0, Block('2')).value();
  const Volume old_copy = monday.Clone("old").value();
  const Volume new_copy = volume_.Clone("new").value();
  device.Write(0, Block('3')).value();
  EXPECT_EQ(ReadBlock(monday), Block('1'));
  EXPECT_EQ(ReadBlock(new_copy), Block('2'));
  EXPECT_EQ(old_copy.parent(), "monday");
  EXPECT_THAT(monday.Open()->Write(0, Block('4')), FailsWith(kPermissionDenied, "reading only"));
  EXPECT_THAT(cluster_.ListVolumes().value(), ElementsAre(Named("db"), Named("new"), Named("old")));
  EXPECT_THAT(volume_.ListSnapshots().value(), ElementsAre(Named("monday")));
  EXPECT_THAT(cluster_.GetVolume("monday"), FailsWith(kNotFound, "is a snapshot"));
  cluster_.GetSnapshot("monday")->Delete().value();
  EXPECT_THAT(cluster_.ListSnapshots().value(), IsEmpty());
  EXPECT_EQ(ReadBlock(old_copy), Block('1'));
}

TEST_F(ClusterTest, CreatesResizesAndFollowsARename) {
  EXPECT_THAT(cluster_.CreateVolume("db", 1_GiB, "mirror"), FailsWith(kExists, "db"));
  EXPECT_THAT(cluster_.EnsureVolume("db", 1_GiB, "mirror"), FailsWith(kExists, "67108864"));
  auto device = volume_.Open().value();
  volume_.Resize(1_GiB).value();
  EXPECT_EQ(volume_.size(), 1_GiB);
  device.Write(1_GiB - 4_KiB, Block('x')).value();
  device.Close().value();
  EXPECT_FALSE(device.Trim(0, 4_KiB));
  EXPECT_THAT(volume_.Resize(32_MiB), FailsWith(kInvalidArgument,
                                                "db has 1073741824 bytes; to discard the data "
                                                "beyond 33554432 permanently, set allow_shrink"));
  volume_.Resize(32_MiB, {.allow_shrink = true}).value();

  cluster_.Call("VolumeUpdate", R"({"name": "db", "rename": "former"})").value();
  EXPECT_NE(EnsureDb(box_).global_id(), volume_.global_id());
  volume_.Delete().value();
  EXPECT_THAT(cluster_.ListVolumes().value(), ElementsAre(Named("db")));
  EXPECT_THROW(volume_.Refresh().value(), Error);
}

TEST_F(ClusterTest, GroupsAndTemplatesReadBackAsTheyWerePut) {
  cluster_.PutGroup({"fast", {1}}).value();
  cluster_.PutGroup({"fast", {2}}).value();
  EXPECT_THAT(cluster_.ListGroups().value(), Contains(PlacementGroup{"fast", {2}}));
  Template hybrid = {"hybrid", 2, "default", "", "fast", 1, 1_GiB, 500, 8_MiB};
  cluster_.PutTemplate(hybrid).value();
  EXPECT_THAT(cluster_.ListTemplates().value(), Contains(hybrid));
  EXPECT_THAT(cluster_.DeleteGroup("fast"), FailsWith(kBusy, "fast"));
  hybrid = {.name = "hybrid", .replication = 1};
  cluster_.PutTemplate(hybrid).value();
  EXPECT_THAT(cluster_.ListTemplates().value(), Contains(hybrid));
  cluster_.DeleteTemplate("hybrid").value();
  cluster_.DeleteGroup("fast").value();
  EXPECT_EQ(cluster_.PutTemplate({.name = "three"}).error().code(), kNoSpace);
}

TEST_F(ClusterTest, APlanHasTheChainsOfTheCluster) {
  const auto other =
      Appliance::Open(Path("other"), {NewDisk("c"), NewDisk("d"), {Path("e"), 200_MiB}}).value();
  const std::vector<Disk> disks = other.cluster().ListDisks().value();
  EXPECT_EQ(disks.back(), (Disk{3, 3, DiskCapacity(200_MiB)}));
  const auto rows = [](const std::vector<ReplicationChain>& chains) {
    std::multiset<std::vector<uint32_t>> all;
    for (const ReplicationChain& chain : chains) all.insert(chain.disks);
    return all;
  };
  EXPECT_EQ(rows(Plan::Create(disks, {.replication = 2})->chains()),
            rows(EnsureDb(other).Chains().value()));
}

TEST_F(ClusterTest, ReportsAllocatedAndChangedExtents) {
  auto device = volume_.Open().value();
  device.Write(31_MiB, std::string(3_MiB, 'x')).value();
  device.Trim(33_MiB, 1_MiB).value();
  const Snapshot monday = volume_.CreateSnapshot("monday").value();
  device.Write(8_MiB, std::string(1_MiB, 'y')).value();
  const Snapshot tuesday = volume_.CreateSnapshot("tuesday").value();
  EXPECT_THAT(device.AllocatedExtents(0, device.size()).value(),
              ElementsAre(Extent{8_MiB, 1_MiB}, Extent{31_MiB, 2_MiB}));
  EXPECT_THAT(device.AllocatedExtents(8_MiB - 512, 1024).value(), ElementsAre(Extent{8_MiB, 512}));
  EXPECT_EQ(device.AllocatedExtents(0, 1_GiB).error().code(), kInvalidArgument);
  EXPECT_THAT(tuesday.ChangesSince(monday).value(), ElementsAre(Extent{8_MiB, 1_MiB}));
  EXPECT_EQ(monday.AllocatedExtents()->at(0).offset, 31_MiB);
  const auto stop = [](void*, uint64_t, uint64_t) { return 7; };
  EXPECT_EQ(sp_extents(device.native_handle(), 64_MiB, 0, stop, nullptr), 7);
}

TEST_F(ClusterTest, VectoredRequestsTakeBuffersOfAnySize) {
  std::string data(3_MiB, '\0');
  for (size_t i = 0; i < data.size(); ++i) data[i] = static_cast<char>(i % 251);
  const auto split = [](std::string& text, size_t at) {
    return std::array<iovec, 3>{{{text.data(), at}, {nullptr, 0}, {&text[at], text.size() - at}}};
  };
  auto device = volume_.Open().value();
  device.Write(512, split(data, 7)).value();
  std::string plain(3_MiB, '?'), scattered = plain;
  device.Read(512, plain).value();
  EXPECT_THAT(device.Read(62_MiB, split(scattered, 1)), FailsWith(kInvalidArgument, "beyond"));
  device.AsyncRead(512, split(scattered, 2_MiB + 1), [](const Result<>& r) { EXPECT_TRUE(r); })
      .value();
  device.Close().value();
  EXPECT_TRUE(plain == data);
  EXPECT_TRUE(scattered == data);
}

TEST_F(ClusterTest, CallbacksMustNotBlock) {
  std::promise<void> ended;
  const std::string data = Block('x');
  auto device = volume_.Open().value();
  const auto done = [&](const Result<>& result) {
    EXPECT_THAT(result, FailsWith(kInvalidArgument, "beyond"));
    EXPECT_THAT(cluster_.ListVolumes(), FailsWith(kDeadlock, "callback"));
    EXPECT_THAT(device.Close(), FailsWith(kDeadlock, "callback"));
    ended.set_value();
  };
  EXPECT_THAT(device.AsyncWrite(1, data, done), FailsWith(kInvalidArgument, "512"));
  device.AsyncWrite(1_GiB, data, done).value();
  ended.get_future().wait();
  EXPECT_THAT(device.Poll(), FailsWith(kInvalidArgument, "polling"));
}

TEST_F(ClusterTest, PolledCallbacksRunOnTheCallersThread) {
  auto device = volume_.Open({.polled = true}).value();
  int calls = 0;
  const auto done = [&, caller = std::this_thread::get_id()](const Result<>& result) {
    EXPECT_TRUE(result);
    EXPECT_EQ(std::this_thread::get_id(), caller);
    EXPECT_THAT(device.Close(), FailsWith(kDeadlock, "own volume"));
    ++calls;
  };
  device.AsyncTrim(0, 4_KiB, &done).value();
  pollfd ready = {device.fd(), POLLIN, 0};
  ASSERT_EQ(poll(&ready, 1, -1), 1);
  device.Write(0, Block('x')).value();
  EXPECT_EQ(calls, 0);
  EXPECT_EQ(device.Poll().value(), 1);
  EXPECT_EQ(poll(&ready, 1, 0), 0);
  device.AsyncTrim(0, 4_KiB, &done).value();
  EXPECT_EQ(device.Poll(std::chrono::hours(1)).value(), 1);
  device.AsyncTrim(0, 4_KiB, &done).value();
  device.Close().value();
  EXPECT_EQ(calls, 3);
}

// How often the threads of the library's clients have gone to sleep.
int64_t SleepsOfClientThreads() {
  int64_t sleeps = 0;
  for (const auto& task : std::filesystem::directory_iterator("/proc/self/task")) {
    std::ifstream status(task.path() / "status");
    std::string key, value;
    if (!(status >> key >> value) || !value.starts_with("client/")) continue;
    while (status >> key) {
      if (key == "voluntary_ctxt_switches:" && status >> value) sleeps += std::stoll(value);
    }
  }
  return sleeps;
}

TEST_F(ClusterTest, ACallerThatDrivesWakesNoOtherThread) {
  const Cluster driven = Cluster::Connect({.metadata = box_.admin_address(),
                                           .cluster_file = Path("box/appliance/cluster"),
                                           .caller_drives = true})
                             .value();
  auto device = driven.GetVolume(volume_.name())
                    .value()
                    .Open({.exclusive = true, .direct_reads = true})
                    .value();
  device.Write(0, Block('x')).value();
  constexpr int kRequests = 2000;
  int calls = 0;
  auto block = Block('-');
  const auto done = [&](const Result<>& result) { calls += result ? 1 : 0; };
  const int64_t before = SleepsOfClientThreads();
  const auto began = std::chrono::steady_clock::now();
  for (int i = 0; i < kRequests; ++i) {
    device.AsyncRead(0, block, &done).value();
    pollfd ready = {device.fd(), POLLIN, 0};
    while (device.Poll().value() == 0) ASSERT_EQ(poll(&ready, 1, 60'000), 1);
    if (i % 2 == 0) device.Read(0, block).value();
  }
  EXPECT_EQ(calls, kRequests);
  EXPECT_EQ(block, Block('x'));
  // Timers and heartbeats wake them by the time that has passed, not by the number of requests.
  const auto took = std::chrono::steady_clock::now() - began;
  EXPECT_LT(SleepsOfClientThreads() - before, 50 + took / std::chrono::milliseconds(10));

  device.AsyncRead(0, block, &done).value();
  device.Close().value();
  EXPECT_EQ(calls, kRequests + 1);
}

TEST_F(ClusterTest, TheWriteLockLastsUntilCloseOrAForcedDetach) {
  const Volume remote = Cluster::Connect(Remote(box_))->GetVolume("db").value();
  {
    const auto shared = volume_.Open().value();
    EXPECT_THAT(remote.Open({.exclusive = true}), FailsWith(kBusy, "client 1"));
    EXPECT_THAT(volume_.Open({.exclusive = true}), FailsWith(kBusy, "this connection"));
    remote.Open().value();
  }
  auto holder = volume_.Open({.exclusive = true}).value();
  EXPECT_THAT(volume_.Open(), FailsWith(kBusy, "this connection"));
  EXPECT_THAT(remote.Open(), FailsWith(kBusy, "lock"));
  holder.Write(0, Block('x')).value();
  EXPECT_EQ(ReadBlock(remote), Block('x'));
  EXPECT_THAT(remote.Detach(), FailsWith(kBusy, "open"));
  remote.Detach({.force = true}).value();
  EXPECT_EQ(holder.Write(0, Block('y')).error().code(), kFenced);
  volume_.Open({.exclusive = true}).value();  // beside the fenced device
  remote.Open({.exclusive = true}).value();
}

TEST_F(ClusterTest, ConnectsWithTheMachinesSettingsAndALeasedId) {
  const std::string config = Path("storpool.conf");
  EXPECT_THAT(Cluster::Connect({.config_file = config}), FailsWith(kInvalidArgument, config));
  std::ofstream(config) << "SP_OURID=1\nSTORPOOL_METADATA=" << box_.admin_address()
                        << "\nSTORPOOL_METADATA_FOLDER=" << Path("box/appliance") << '\n';
  const Cluster first = Cluster::Connect({.config_file = config}).value();
  EXPECT_GT(first.client_id(), 4095u);
  sp_cluster* second = nullptr;
  ASSERT_EQ(sp_connect(config.c_str(), -1, &second), SP_OK) << sp_last_message();
  EXPECT_NE(sp_cluster_client(second), first.client_id());
  sp_cluster_free(second);
  Await([&] { return first.Call("Status")->starts_with(R"({"healthy":true)"); });
  EXPECT_FALSE(Cluster::Connect({.config_file = config, .cluster_file = Path("box")}));
  EXPECT_FALSE(Cluster::Connect({.config_file = config, .authority = Path("box")}));
  std::filesystem::create_directories(config + ".d/directory.conf");
  EXPECT_THAT(Cluster::Connect({.config_file = config}),
              FailsWith(kInvalidArgument, "directory.conf"));
}

TEST_F(ClusterTest, ErrorsNameTheirCauseOnEachThread) {
  EXPECT_THAT(cluster_.Call("Watch"), FailsWith(kInvalidArgument, "Watch"));
  EXPECT_THAT(cluster_.Call("Status", R"({"colour": 1})"), FailsWith(kInvalidArgument, "colour"));
  EXPECT_EQ(cluster_.GetVolume("mine").error().errno_value(), ENOENT);
  std::thread([&] {
    EXPECT_THAT(cluster_.GetVolume("other"), FailsWith(kNotFound, "other"));
  }).join();
  EXPECT_THAT(sp_last_message(), HasSubstr("mine"));
  const ErrorDetails details = detail::LastError(SP_ENOENT).details();
  ASSERT_EQ(details.objects.size(), 1u);
  EXPECT_EQ(details.objects[0].kind + " " + details.objects[0].name, "volume mine");
  EXPECT_EQ(cluster_.Call("Attach", R"({"volume": "db", "client": 77, "rights": "READ_ONLY"})")
                .error()
                .details()
                .reason,
            "noSuchClient");
  const ErrorDetails advised = cluster_
                                   .Call("IscsiChange", R"({"commands": [
      {"createPortalGroup": "g"},
      {"createPortal": {"portalGroup": "g", "controller": 77, "ip": "10.0.0.1"}}]})")
                                   .error()
                                   .details();
  ASSERT_EQ(advised.remedies.size(), 1u);
  EXPECT_EQ(advised.remedies[0].machine, "client 77");
  EXPECT_THAT(advised.json, HasSubstr(R"("action":"START")"));
  EXPECT_EQ(cluster_.Call("Watch").error().details().json, "{}");
}

TEST_F(ClusterTest, ErrorsCallAVolumeByItsName) {
  const Snapshot snapshot = volume_.CreateSnapshot("monday").value();
  auto device = volume_.Open({.exclusive = true}).value();
  std::vector<Error> errors = {device.Write(1, Block('x')).error(), volume_.Delete().error(),
                               volume_.Open({.exclusive = true}).error(),
                               volume_.Revert(snapshot).error(), volume_.Detach().error()};
  volume_.Detach({.force = true}).value();
  errors.push_back(device.Write(0, Block('x')).error());
  volume_.Delete().value();
  errors.push_back(volume_.Resize(1_GiB).error());
  for (const Error& error : errors) {
    EXPECT_THAT(error.what(), AllOf(HasSubstr("db"), Not(HasSubstr("~"))));
  }
}

TEST_F(ClusterTest, RenamesTagsLimitsRevertsAndMoves) {
  const Volume log = cluster_.CreateVolume("log", 32_MiB, "mirror").value();
  const auto group = cluster_.CreateSnapshots({{volume_, "db1"}, {log, "log1"}}).value();
  EXPECT_THAT(group, ElementsAre(Named("db1"), Named("log1")));
  volume_.Open().value().Write(0, Block('x')).value();
  EXPECT_EQ(volume_.GetUsed().value(), 4_KiB);
  volume_.Rename("data").value();
  EXPECT_EQ(volume_.name(), "data");
  EXPECT_THAT(volume_.Rename("log"), FailsWith(kExists, "log"));
  for (const Image& image : {Image(volume_), Image(group[0])}) {
    image.SetTag("a", "1").value();
    image.SetTag("b", "2").value();
    image.SetTag("a", "").value();
    EXPECT_EQ(image.GetTags().value(), (Tags{{"b", "2"}}));
  }
  volume_.SetLimits({.iops = 5000, .bandwidth = 100_MiB}).value();
  EXPECT_EQ(volume_.GetLimits().value(), (Limits{5000, 100_MiB}));
  volume_.Revert(group[0]).value();
  cluster_.PutTemplate({.name = "single", .replication = 1}).value();
  volume_.Move("single").value();
  EXPECT_EQ(volume_.template_name(), "single");
  EXPECT_EQ(ReadBlock(volume_), Block('\0'));
}

TEST_F(ClusterTest, TheTrashKeepsDeletedVolumes) {
  volume_.Open().value().Write(0, Block('x')).value();
  cluster_.SetTrashRetention(std::chrono::hours(1)).value();
  volume_.Delete().value();
  const TrashedVolume trashed = cluster_.ListTrash().value().at(0);
  EXPECT_EQ(trashed.name, "db");
  EXPECT_EQ(ReadBlock(cluster_.Undelete(trashed, "back").value()), Block('x'));
  volume_.Delete().value();
  cluster_.Purge(trashed).value();
  EXPECT_THAT(cluster_.ListTrash().value(), IsEmpty());
}

TEST_F(ClusterTest, ATokenManagesByItsRoleAndOpensNothing) {
  const Credentials operate = cluster_.CreateToken("ui", Role::kOperate).value();
  std::ofstream(Path("ca.pem")) << operate.authority;
  ConnectOptions options = {.metadata = box_.admin_address(), .token = operate.token};
  EXPECT_THAT(Cluster::Connect(options), FailsWith(kInvalidArgument, "authority"));
  options.authority = Path("ca.pem");
  const Cluster remote = Cluster::Connect(options).value();
  Volume volume = remote.GetVolume("db").value();
  volume.Resize(96_MiB).value();
  EXPECT_THAT(volume.Open(), FailsWith(kPermissionDenied, "cluster file"));
  EXPECT_THAT(remote.DrainDisk(1), FailsWith(kPermissionDenied, "admin"));
  cluster_.DeleteToken("ui").value();
  EXPECT_EQ(Cluster::Connect(options).error().code(), kPermissionDenied);
}

TEST_F(ClusterTest, AReportHasTheLogWithoutALoggerAndNeedsNoConnection) {
  EXPECT_TRUE(volume_.Open());
  EXPECT_THAT(cluster_.WriteReport(Path("r.tgz")).value(), IsEmpty());
  const std::string search = "tar -xzOf " + Path("r.tgz") + " | grep -q 'client: attached db'";
  EXPECT_EQ(std::system(search.c_str()), 0);
  EXPECT_THAT(cluster_.WriteReport(Path("a")), FailsWith(kExists, "not a report"));

  sp_cluster* unconnected = sp_cluster_new();
  sp_cluster_set(unconnected, "metadata", box_.admin_address().c_str());
  sp_cluster_set(unconnected, "cluster", Remote(box_).cluster_file.c_str());
  std::remove(Path("r.tgz").c_str());
  EXPECT_EQ(sp_cluster_report(unconnected, Path("r.tgz").c_str(), nullptr, nullptr), SP_OK);
  EXPECT_EQ(std::system(search.c_str()), 0);
  sp_cluster_free(unconnected);
}

TEST_F(ClusterTest, TheLoggerGetsOurLinesAndThoseOfGrpc) {
  std::string log;
  const auto append = [](void* context, int, const char* component, const char* text) {
    *static_cast<std::string*>(context) += std::string(component) + ": " + text + "\n";
  };
  sp_set_logger(SP_LOG_INFO, append, &log);
  EXPECT_TRUE(volume_.Open());
  ConnectOptions malformed = Remote(box_);
  malformed.metadata = "ipv4:127.0.0.1:port";
  malformed.timeout = std::chrono::milliseconds(300);
  EXPECT_FALSE(Cluster::Connect(malformed));
  sp_set_logger(SP_LOG_INFO, nullptr, nullptr);
  EXPECT_THAT(log, HasSubstr("client: attached db"));
  EXPECT_THAT(log, HasSubstr("grpc: "));
}

}  // namespace
}  // namespace storpool::inline v1
