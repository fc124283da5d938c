// What the public headers under lib/ of d4d8588 declare beyond those of 8d6c3c7: options with their
// defaults, and functions.
#include <cstdint>
#include <cstdio>
#include <string>

#include "lib/base/cluster_keys.h"
#include "lib/base/limits.h"
#include "lib/block/block_device.h"
#include "lib/embed/client_server.h"
#include "lib/embed/disk_init.h"
#include "lib/embed/metadata_server.h"
#include "lib/embed/node_server.h"
#include "lib/env/replicated_log.h"

namespace embed = storpool::embed;

// The functions up to main are never called: they have to compile and link.

bool UseDisks() {
  const embed::DiskInitOptions options = {.path = "disk", .warn = [](const std::string&) {}};
  return !embed::RemoveDiskJournal(options, [](uint64_t, uint64_t) {})->empty();
}

bool UseNode(embed::NodeServerOptions options) {
  options.current_disk_key = [] { return std::string("key"); };
  options.poll = "auto";
  return embed::NodeServer::Start(options).ok();
}

bool UseClient(embed::ClientServer& client, const embed::ClientServer::Device& device,
               embed::ClientServerOptions& options) {
  options.on_fenced = [](const std::string&, const std::string&, const absl::Status&) {};
  const bool ran = client.TryRun([&] {
    [[maybe_unused]] const storpool::env::Reactor& reactor = client.reactor();
    client.Drive(storpool::Duration::Millis(1), [] { return true; });
    const auto before = [] {};
    client.Abandon(device, before, absl::CancelledError());
  });
  return ran && client.descriptor() >= 0 && client.CheckStarted().ok() &&
         client.RenewLease().ok() && !client.NameOf("~a.b.1").empty();
}

void UseRequest(storpool::block::BlockIo& io, storpool::Buffer& buffer) {
  io.direct = true;
  io.target_owner = &buffer;
}

storpool::env::LeadClaim UseLog(storpool::env::ReplicatedLog& log, bool first, bool second) {
  using enum storpool::env::LeadClaim;
  log.WhenConfirmed([] {});
  return first ? kNever : second ? kIfVacant : kAtOnce;
}

int main() {
  const embed::MetadataServerOptions metadata{};
  const embed::NodeServerOptions node{};
  const embed::ClientServerOptions client{};
  const embed::DiskInitOptions disk{};
  const storpool::HostIdentity host = storpool::ClusterKeys{}.host;
  const bool kept = metadata.state_folder.empty() && !node.current_disk_key &&
                    !node.shared_budget && node.poll == "off" && !client.on_fenced &&
                    !client.direct_reads && !client.never_paused && client.poll == "off" &&
                    !client.caller_drives && !disk.warn && host.client == 0 && host.serial == 0 &&
                    storpool::kWriterLeaseMs == 2000 && storpool::kHintLayersMax == 128 &&
                    storpool::kSealedLineBytesMax == 8192;
  if (!kept) std::puts("a default of the options in lib/embed has changed");
  return kept ? 0 : 1;
}
