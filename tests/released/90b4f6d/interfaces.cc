// What the public headers of 90b4f6d declare beyond those of 87384fa: paths, options with their
// defaults, functions, and virtual methods that programs override.
#include <cstdio>
#include <optional>
#include <string>

#include "lib/base/buffer.h"
#include "lib/base/limits.h"
#include "lib/base/types.h"
#include "lib/block/block_device.h"
#include "lib/embed/client_server.h"
#include "lib/embed/cluster_file.h"
#include "lib/embed/disk_init.h"
#include "lib/embed/metadata_server.h"
#include "lib/embed/metadata_store.h"
#include "lib/embed/node_server.h"
#include "lib/env/clock.h"
#include "lib/env/entropy.h"
#include "lib/env/key_value.h"
#include "lib/env/log_sink.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/reactor.h"
#include "lib/env/replicated_log.h"
#include "proto/admin.pb.h"
#include "storpool/v1/admin.pb.h"

namespace block = storpool::block;
namespace embed = storpool::embed;
namespace env = storpool::env;
using storpool::Duration;
using storpool::Instant;

struct Clock : env::Clock {
  Instant Now() const override { return {}; }
  int64_t WallSeconds() const override { return 0; }
  Duration WaitedForProcessor() const override { return {}; }
};

struct Reactor : env::Reactor {
  void Post(absl::AnyInvocable<void()>) override {}
  void Schedule(env::Phase, env::PhaseHook*) override {}
  void Unschedule(env::PhaseHook*) override {}
  void ExpectWork(Duration) override {}
  Instant Now() const override { return {}; }
  const env::Clock& clock() const override { return time; }
  void Arm(env::Timer*) override {}
  void Disarm(env::Timer*) override {}
  Clock time;
};

struct Log : env::ReplicatedLog {
  void Append(std::vector<std::string>, absl::AnyInvocable<void(absl::Status)>) override {}
  void Subscribe(uint64_t, absl::AnyInvocable<void(const LogEntry&)>) override {}
  void Follow(Position known, absl::AnyInvocable<void(const LogEntry&)> on_entry,
              absl::AnyInvocable<void()>) override {
    on_entry({.index = known.index + 1, .command = "a", .digest = known.digest});
  }
  void WhenCurrent(absl::AnyInvocable<void()>) override {}
  absl::Status RequireLevel(uint32_t) override { return absl::OkStatus(); }
  absl::Status Trim(uint64_t) override { return absl::OkStatus(); }
  uint64_t last_index() const override { return 0; }
};

struct Io : block::BlockIo {
  void OnDone(const absl::Status&) override {}
};
static_assert(static_cast<int>(block::BlockOp::kCompareAndWrite) == 6);

// These return types that the public headers only declare.
storpool::NodeFigures (embed::NodeServer::*node_figures)() const = &embed::NodeServer::Figures;
storpool::ClientFigures (embed::ClientServer::*client_figures)() const =
    &embed::ClientServer::Figures;
storpool::LocalStatusAnswer (embed::ClientServer::*local_status)() const =
    &embed::ClientServer::LocalStatus;
std::optional<storpool::Readers> (embed::NodeServer::*node_readers)() const =
    &embed::NodeServer::readers;
std::optional<storpool::Readers> (embed::ClientServer::*client_readers)() const =
    &embed::ClientServer::readers;
absl::StatusOr<storpool::metadata::Rebuilt> (*rebuild)(
    const storpool::metadata::DiskSummaries&, const std::string&) = &embed::RebuildMetadata;

// The functions up to main are never called: they have to compile and link.

bool UseStore(const std::string& folder, env::Entropy& entropy) {
  Reactor reactor;
  Log log;
  const auto cluster = embed::InitMetadata(folder, "a.b", entropy, embed::Doors::kUnlocked);
  const auto file = embed::CreateClusterFile(embed::ClusterFilePath(folder), "a.b", entropy,
                                             embed::Doors::kLocked);
  const auto store = embed::OpenMetadataStore(folder, reactor, [](const absl::Status&) {});
  const auto disk = embed::InitDisk(
      {.path = "disk", .cluster = file->uuid, .force = true, .progress = [](uint64_t) {}}, entropy);
  return embed::WasMadeLocked(*cluster) && disk->created &&
         !embed::FormatUuid(file->uuid).empty() &&
         embed::ParseClusterFile(embed::FormatClusterFile(*file), "cluster").ok() &&
         (*store)->damage().ok() && (*store)->daemon().Get("a").ok() &&
         (*store)->TakeBackLog(log.last_index(), 1).ok() &&
         (*store)->RequireLevel(embed::kFirstLevelWithSharedLogs).ok();
}

bool UseMetadata() {
  const auto server = embed::MetadataServer::Start({.folder = "metadata",
                                                    .on_failure = [](const absl::Status&) {},
                                                    .floating_address = "10.0.0.9/24",
                                                    .certificate = "a.pem",
                                                    .key = "a.key",
                                                    .names = {"a"},
                                                    .metrics = "127.0.0.1:0"});
  return (*server)->WaitForServices({.nodes = 3, .clients = 1, .seconds = 1}).ok() &&
         embed::CheckListen((*server)->http_address()).ok();
}

bool UseClient(embed::ClientServer& client) {
  const auto compare = [](embed::ClientServer::Device device) {
    static Io io;
    io.op = block::BlockOp::kCompareAndWrite;
    if (device->info().compares) device->Start(&io);
  };
  client.Post([] {});
  client.Run([] {});
  client.WithDevice(client.GlobalIdOf("data"), compare);
  return client.AwaitRegistered(Duration::Seconds(1)).ok() &&
         client.AwaitDevice("data", Duration::Seconds(1), compare).ok();
}

int main() {
  const embed::NodeServerOptions node{};
  const embed::ClientServerOptions client{};
  const bool kept = !node.never_paused && node.encryption == "auto" && node.authority.empty() &&
                    node.disk_memory_bytes == uint64_t{256} << 20 &&
                    node.scrub_every == Duration::Seconds(14 * 24 * 3600) &&
                    node.disk_folder.empty() && node.health_every == Duration::Seconds(600) &&
                    node.io == "auto" && client.nbd_tls.empty() && client.devices == "none" &&
                    client.encryption == "auto" && client.authority.empty() &&
                    client.iscsi.empty() && client.iscsi_chap.empty();
  if (!kept) std::puts("a default of NodeServerOptions or ClientServerOptions has changed");
  return kept ? 0 : 1;
}
