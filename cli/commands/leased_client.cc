#include "cli/commands/leased_client.h"

#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <utility>

#include "cli/commands/keys.h"
#include "lib/base/check.h"
#include "lib/model/cluster_level.h"

namespace storpool::cli {
namespace {

constexpr Duration kLeasedClientTimeout = Duration::Seconds(60);

}  // namespace

absl::StatusOr<std::unique_ptr<LeasedClient>> LeasedClient::Start(Session& session,
                                                                  bool serves_nbd) {
  const absl::StatusOr<ClusterLevelAnswer> level = session.admin.Call(ClusterLevelRequest());
  if (!level.ok()) return level.status();
  if (level->level() < model::kLeasedIdsLevel) {
    return absl::UnimplementedError(
        "this command needs feature level 4; 'metadata level' shows how to raise it");
  }
  const World& world = session.world;
  const absl::StatusOr<embed::ClusterFile> cluster = ClusterFileOf(session.options, world);
  if (!cluster.ok()) return cluster.status();
  std::unique_ptr<LeasedClient> client(new LeasedClient(session));
  embed::ClientServerOptions options;
  options.name = "storpoolctl " + world.user;
  options.cluster = *cluster;
  options.metadata = session.admin.addresses();
  options.log = client.get();
  options.encryption = world.Setting("STORPOOL_ENCRYPTION");
  options.authority = world.Setting("STORPOOL_AUTHORITY");
  options.host = world.Setting("STORPOOL_HOST");
  options.leased = true;
  options.direct_reads = true;
  options.nbd.clear();
  if (serves_nbd) {
    std::string directory = "/tmp/storpoolctl-XXXXXX";  // TMPDIR can be too long for a socket.
    if (mkdtemp(directory.data()) == nullptr) {
      return absl::InternalError(absl::ErrnoToStatus(errno, "cannot write to /tmp").message());
    }
    client->socket_directory_ = directory;
    options.nbd = "unix:" + directory + "/nbd";
  }
  auto server = embed::ClientServer::Start(options);
  if (!server.ok()) return server.status();
  client->server_ = *std::move(server);
  SP_RETURN_IF_ERROR(client->server_->AwaitRegistered(kLeasedClientTimeout));
  return client;
}

LeasedClient::~LeasedClient() {
  server_.reset();
  if (!socket_directory_.empty()) rmdir(socket_directory_.c_str());
}

absl::StatusOr<embed::ClientServer::Volume> LeasedClient::Open(const std::string& name,
                                                               Rights rights) {
  AttachRequest request;
  request.set_volume(name);
  request.set_client(server_->id().value());
  request.set_lease(server_->lease());
  request.set_rights(rights);
  request.set_write_lock(rights == READ_WRITE);
  request.set_no_wait(true);
  SP_RETURN_IF_ERROR(session_.admin.Call(request).status());
  SP_RETURN_IF_ERROR(server_->AwaitDevice(name, kLeasedClientTimeout, [](const auto&) {}));
  return server_->Open(name);
}

}  // namespace storpool::cli
