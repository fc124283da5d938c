#include "lib/frontends/vhost/linux/server.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <list>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/env/posix/posix_network.h"
#include "lib/frontends/vhost/linux/connection.h"

namespace storpool::vhost {

struct Server::Export {
  Export(block::BlockDevice& device, const std::string& global_id, ClientId client)
      : disk(device, global_id, client) {}

  Disk disk;
  std::list<Connection> connections;
  std::unique_ptr<env::Listener> listener;
};

absl::StatusOr<std::unique_ptr<Server>> Server::Start(env::PosixReactor& reactor, env::LogSink& log,
                                                      const std::string& directory) {
  constexpr size_t kDirectoryBytesMax = sizeof(sockaddr_un::sun_path) - sizeof "/a.b.1";
  std::error_code error;
  const std::string path = (std::filesystem::absolute(directory, error) / "").string();
  const std::string failure = absl::StrCat("cannot create vhost-user sockets in ", directory);
  if (path.size() > kDirectoryBytesMax) {
    return absl::InvalidArgumentError(absl::StrCat(failure, ": the path is too long for a socket"));
  }
  if ((mkdir(path.c_str(), 0750) != 0 && errno != EEXIST) ||
      faccessat(AT_FDCWD, path.c_str(), W_OK | X_OK, AT_EACCESS) != 0) {
    return absl::ErrnoToStatus(errno, failure);
  }
  return std::unique_ptr<Server>(new Server(reactor, log, path));
}

Server::Server(env::PosixReactor& reactor, env::LogSink& log, std::string directory)
    : reactor_(reactor),
      log_(log, reactor.clock()),
      directory_(std::move(directory)),
      reap_(reactor, [this] { Reap(); }) {}

Server::~Server() = default;

void Server::Offer(const std::string& global_id, block::BlockDevice& device, ClientId client) {
  if (stopped_) return;
  const std::string path = directory_ + global_id;
  auto offered = std::make_unique<Export>(device, global_id, client);
  auto on_accepted = [this, path, &served = *offered](int fd, const std::string&) {
    served.connections.emplace_back(reactor_, log_, served.disk, fd, path,
                                    [this] { reap_.StartIn(Duration()); });
  };
  auto listener = env::ListenForSockets(reactor_, "unix:" + path, std::move(on_accepted), &log_);
  // Whatever the umask, the socket's group may connect: hypervisors run as another user.
  if (listener.ok() && chmod(path.c_str(), 0660) != 0) listener = absl::ErrnoToStatus(errno, path);
  if (!listener.ok()) {
    return log_.Log(
        env::LogLevel::kError, "vhost",
        absl::StrCat("volume ~", global_id, " has no socket: ", listener.status().message()));
  }
  offered->listener = *std::move(listener);
  exports_.emplace(global_id, std::move(offered));
}

void Server::Update(const std::string& global_id, const std::vector<ClientId>& other_writers) {
  const auto it = exports_.find(global_id);
  if (it == exports_.end()) return;
  it->second->disk.set_other_writers(other_writers);
  for (Connection& connection : it->second->connections) connection.session().AnnounceSize();
}

void Server::Withdraw(const std::string& global_id) {
  const auto node = exports_.extract(global_id);
  if (node.empty()) return;
  Export& gone = *withdrawn_.emplace_back(std::move(node.mapped()));
  gone.listener.reset();
  for (Connection& connection : gone.connections) connection.session().Close(absl::OkStatus());
  reap_.StartIn(Duration());
}

void Server::Stop() {
  stopped_ = true;
  while (!exports_.empty()) Withdraw(exports_.begin()->first);
}

void Server::Reap() {
  for (auto& [global_id, served] : exports_) {
    served->connections.remove_if([](Connection& one) { return one.session().closed(); });
  }
  std::erase_if(withdrawn_, [](const auto& gone) { return gone->disk.idle(); });
  if (!withdrawn_.empty()) reap_.StartIn(Duration::Millis(100));
}

std::string Server::SocketOf(const std::string& global_id) const {
  return exports_.contains(global_id) ? directory_ + global_id : "";
}

std::vector<std::string> Server::UsersOf(const std::string& global_id) const {
  std::vector<std::string> users;
  const auto it = exports_.find(global_id);
  if (it == exports_.end()) return users;
  for (Connection& connection : it->second->connections) {
    if (!connection.session().closed()) users.push_back(connection.peer());
  }
  return users;
}

}  // namespace storpool::vhost
