// What the public headers under lib/ of 8d6c3c7 declare beyond those of 90b4f6d: options with their
// defaults, and functions.
#include <cstdint>
#include <cstdio>
#include <memory>
#include <string>
#include <string_view>

#include "lib/base/buffer.h"
#include "lib/base/cluster_keys.h"
#include "lib/embed/client_server.h"
#include "lib/embed/cluster_file.h"
#include "lib/embed/disk_init.h"
#include "lib/embed/metadata_server.h"
#include "lib/embed/metadata_store.h"
#include "lib/embed/node_server.h"
#include "lib/env/entropy.h"

namespace embed = storpool::embed;

struct Keyring : storpool::Keyring {
  storpool::ClusterKeys keys() const override {
    return {.used = {.key = {}, .number = 2},
            .also_accepted = storpool::ClusterKey{},
            .retirements = 1,
            .wire = storpool::WireMode::kRequired};
  }
  void CountUnencrypted(int) const override {}
};

// The functions up to main are never called: they have to compile and link.

bool UseDisks(storpool::env::Entropy& entropy) {
  const embed::JournalProgress progress = [](uint64_t, uint64_t) {};
  const embed::DiskInitOptions options = {.path = "disk",
                                          .journal = "journal",
                                          .journal_size_bytes = 64 << 20,
                                          .key = "key",
                                          .recovery_key = "recovery",
                                          .erase_progress = progress};
  return embed::SetDiskJournal(options, entropy, progress).ok() &&
         embed::RemoveDiskJournal("disk", progress).ok() &&
         !embed::RemoveDiskJournal("disk", progress, "key")->empty();
}

bool UseClusterFile(storpool::env::Entropy& entropy) {
  embed::ClusterFile file = embed::DrawClusterFile("a.b", entropy, embed::Doors::kLocked);
  file.next_secret = embed::DrawSecret(entropy);
  return embed::WithOnlySecret(file, embed::KeysOf(file).back().fingerprint()).has_value();
}

template <class Options>
Options WithOnStop() {
  Options options{};
  options.on_stop = [](std::string_view) {};
  return options;
}

bool UseServers(const storpool::BufferPool& pool) {
  const auto metadata = embed::MetadataServer::Start(WithOnStop<embed::MetadataServerOptions>());
  const auto node = embed::NodeServer::Start(WithOnStop<embed::NodeServerOptions>());
  const auto client = embed::ClientServer::Start(WithOnStop<embed::ClientServerOptions>());
  const std::shared_ptr<const storpool::Keyring> keyring = (*node)->keyring();
  const storpool::ClientId id = (*client)->id();
  return metadata.ok() && keyring->keys().HasSecretsOf((*client)->keyring()->keys()) &&
         !Keyring().keys().accepted().empty() && id == (*client)->id() && (*client)->lease() != 0 &&
         pool.bytes_idle() <= storpool::BufferPool::kIdleBytesMax;
}

int main() {
  const embed::MetadataServerOptions metadata{};
  const embed::NodeServerOptions node{};
  const embed::ClientServerOptions client{};
  const embed::DiskInitOptions disk{};
  const embed::ClusterFile file{};
  const bool kept = metadata.host.empty() && !node.adapts_disk_memory && node.host.empty() &&
                    node.state_folder.empty() && node.reactors == 1 && node.disk_key.empty() &&
                    !client.leased && client.vhost.empty() && client.reactors == 1 &&
                    client.host.empty() && client.state_folder.empty() && disk.journal.empty() &&
                    disk.journal_size_bytes == 0 && disk.key.empty() && disk.recovery_key.empty() &&
                    file.secret_number == 1 && file.next_secret.empty() && file.path.empty();
  if (!kept) std::puts("a default of the options in lib/embed has changed");
  return kept ? 0 : 1;
}
