// A user of the headers <storpool/...> of 8d6c3c7. It runs an appliance in $TEST_TMPDIR.
#include <storpool/appliance.h>
#include <storpool/cluster.h>
#include <storpool/device.h>
#include <storpool/literals.h>
#include <storpool/placement.h>
#include <storpool/plan.h>
#include <storpool/result.h>
#include <storpool/volume.h>

#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <source_location>
#include <sstream>
#include <string>
#include <vector>

using namespace std::chrono_literals;
using namespace storpool::literals;
using storpool::ErrorCode;
using Extents = std::vector<storpool::Extent>;

void Check(bool good, std::source_location where = std::source_location::current()) {
  if (good) return;
  std::cerr << where.file_name() << ':' << where.line() << ": this held in the release\n";
  std::_Exit(1);
}

bool Fails(const auto& result, ErrorCode code) { return !result && result.error().code() == code; }

std::string Block(char fill) { return std::string(4_KiB, fill); }

std::string FirstBlock(const storpool::Image& image) {
  std::string block = Block('?');
  image.Open({.read_only = true, .timeout = 120s}).value().Read(0, block).value();
  return block;
}

// Never called: it has to compile and link.
bool UseHosts() {
  const storpool::HostOptions options = {
      .cluster_name = "a.b",
      .hostname = "a",
      .rack = "left",
      .address = "127.0.0.1",
      .port = 7480,
      .exports = {.nbd_tls = "keys", .iscsi = "127.0.0.1:0", .iscsi_chap = "accounts"}};
  const auto first = storpool::Appliance::CreateCluster("a", {"disk"}, options);
  return storpool::Appliance::JoinCluster(first->CreateJoinToken(1h).value(), "b", {}).ok() &&
         storpool::Cluster::Connect(
             {.config_file = "conf", .encryption = "data", .authority = "ca.pem", .client = 7})
             .ok();
}

void UsePlan() {
  std::vector<storpool::Disk> disks(4);
  for (uint32_t n = 0; n < 4; ++n) {
    disks[n] = {.id = n + 1, .node = n, .capacity = 3_TiB, .fault_set = ""};
  }
  const auto plan = storpool::Plan::Create(disks, {}, {{"default", {1, 2, 3, 4}}}).value();
  Check(plan.capacity() == 4_TiB && !plan.chains()[0].degraded() && !plan.chains()[0].down());
  Check(plan.WithoutNode(2)->capacity() == 3_TiB && plan.WithoutNode(2)->obstacle().empty());
  Check(storpool::DiskCapacity(1_GiB) > 0 && storpool::DiskCapacity(1_MiB) == 0);
  const storpool::ReplicationChain chain = {.disks = {1, 2}, .serving = {1}};
  Check((std::ostringstream() << chain).str() == "1 -> (2)");
}

void UsePlacement(const storpool::Cluster& cluster) {
  const std::vector<storpool::Disk> disks = cluster.ListDisks().value();
  const storpool::PlacementGroup group = {.name = "one", .disks = {disks.at(1).id}};
  cluster.PutGroup(group).value();
  Check(cluster.ListGroups()->back() == group);
  cluster
      .PutTemplate({.name = "single",
                    .replication = 1,
                    .place_all = "one",
                    .place_head = "",
                    .place_tail = "",
                    .min_copies = 1,
                    .size = 1_MiB,
                    .iops = 100,
                    .bandwidth = 1_MiB})
      .value();
  Check(cluster.ListTemplates()->back().iops == 100);
  Check(Fails(cluster.DeleteGroup("one"), ErrorCode::kBusy));
  cluster.DeleteTemplate("single").value();
}

void UseDevice(const storpool::Volume& volume) {
  storpool::Device device = volume.Open({.exclusive = true, .polled = true}).value();
  Check(device.size() == 8_MiB && device.fd() >= 0 && device.native_handle() != nullptr);
  std::string data = Block('a'), read = Block('?');
  const iovec from[] = {{data.data(), data.size()}}, to[] = {{read.data(), read.size()}};
  device.Write(0, data).value();
  device.Write(4_KiB, from).value();
  Check(device.Read(4_KiB, to).ok() && read == data);
  device.Trim(4_KiB, 4_KiB).value();
  Check(device.AllocatedExtents(0, 8_MiB).value() == Extents{{.offset = 0, .size = 4_KiB}});
  Check(Fails(device.Read(1, read), ErrorCode::kInvalidArgument));

  const auto done = [](const storpool::Result<>& result) { Check(result.ok()); };
  const auto completes = [&](const storpool::Result<>& started) {
    return started.ok() && device.Poll(120s).value() == 1;
  };
  Check(completes(device.AsyncWrite(8_KiB, data, done)));
  Check(completes(device.AsyncWrite(12_KiB, from, &done)));
  Check(completes(device.AsyncTrim(8_KiB, 4_KiB, done)));
  Check(completes(device.AsyncRead(8_KiB, read, done)) && read == Block('\0'));
  Check(completes(device.AsyncRead(12_KiB, to, done)) && read == data);
  device.Close().value();
}

void UseSnapshots(const storpool::Cluster& cluster, const storpool::Volume& volume) {
  const storpool::Snapshot monday = volume.CreateSnapshot("monday").value();
  volume.Open().value().Write(0, Block('b')).value();
  const storpool::Snapshot tuesday = volume.CreateSnapshot("tuesday").value();
  Check(tuesday.ChangesSince(monday).value() == Extents{{0, 4_KiB}});
  Check(!monday.AllocatedExtents()->empty());
  Check(volume.ListSnapshots()->size() == 2 && cluster.ListSnapshots()->size() == 2);
  storpool::Volume clone = cluster.GetSnapshot("monday")->Clone("clone").value();
  Check(clone.parent() == "monday" && FirstBlock(clone) == Block('a'));
  clone.Resize(4_MiB, {.allow_shrink = true}).value();
  Check(clone.Refresh().ok() && clone.size() == 4_MiB);
  clone.Detach({.client = 0, .force = true}).value();
  clone.Delete().value();
}

void UseErrors(const storpool::Cluster& cluster) {
  Check(Fails(cluster.CreateVolume("db", 8_MiB, "mirror"), ErrorCode::kExists));
  try {
    cluster.GetVolume("nobody").value();
    Check(false);
  } catch (const storpool::Error& error) {
    Check(error.code() == ErrorCode::kNotFound && error.errno_value() == ENOENT);
  }
  for (const ErrorCode code :
       {ErrorCode::kPermissionDenied, ErrorCode::kNoSpace, ErrorCode::kDataLoss, ErrorCode::kFenced,
        ErrorCode::kTimedOut, ErrorCode::kUnavailable, ErrorCode::kDeadlock,
        ErrorCode::kNotSupported, ErrorCode::kInternal}) {
    Check(storpool::Error(code, "").errno_value() > 0);
  }
}

int main() {
  UsePlan();
  const std::filesystem::path root = std::getenv("TEST_TMPDIR");
  const auto box =
      storpool::Appliance::Open(root / "box", {{root / "a", 256_MiB}, {root / "b", 256_MiB}},
                                {.nbd = "127.0.0.1:0", .admin = "127.0.0.1:0"})
          .value();
  UsePlacement(box.cluster());
  const auto cluster = storpool::Cluster::Connect({.metadata = box.admin_address(),
                                                   .cluster_file = root / "box/appliance/cluster",
                                                   .timeout = 120s})
                           .value();
  Check(cluster.client_id() != 0 && cluster.native_handle() != nullptr);
  cluster.PutTemplate({.name = "mirror", .replication = 2}).value();
  const storpool::Volume volume = cluster.EnsureVolume("db", 8_MiB, "mirror").value();
  Check(volume.name() == "db" && volume.template_name() == "mirror" && volume.replication() == 2);
  Check(volume.created() > std::chrono::sys_seconds() && volume.Chains()->at(0).disks.size() == 2);
  Check(cluster.ListVolumes()->at(0).global_id() == volume.global_id());
  Check(cluster.Call("VolumeList").value().find("\"db\"") != std::string::npos);
  UseDevice(volume);
  UseSnapshots(cluster, volume);
  UseErrors(cluster);
  Check(box.Export(volume).ok() && !box.nbd_address().empty() && box.Unexport(volume).ok());
  Check(box.Wait(0ms).ok());
}
