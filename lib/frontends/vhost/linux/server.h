// Serves volumes over vhost-user-blk, each at a Unix socket of its own. Reactor thread only; the
// servers of several reactors may share a directory.
//
// Invariant: a socket is named by its volume's global id. A hypervisor that reconnects or migrates
// therefore finds the same volume, whatever was renamed meanwhile.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/types.h"
#include "lib/block/block_device.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/env/posix/sparing_log.h"

namespace storpool::vhost {

class Server {
 public:
  // Creates `directory` if it is missing. `reactor` and `log` outlive the server.
  static absl::StatusOr<std::unique_ptr<Server>> Start(env::PosixReactor& reactor,
                                                       env::LogSink& log,
                                                       const std::string& directory);
  // Frees the requests in flight: no device may complete one afterwards.
  ~Server();

  // `device` is used until Withdraw or Stop. Logs why, if there can be no socket.
  void Offer(const std::string& global_id, block::BlockDevice& device, ClientId client);
  // Call when the device's size or the volume's other writers may have changed.
  void Update(const std::string& global_id, const std::vector<ClientId>& other_writers);
  // Removes the socket and disconnects its users. Their unanswered requests stay in their rings.
  void Withdraw(const std::string& global_id);
  // Withdraws all volumes, and ignores later offers.
  void Stop();

  std::string SocketOf(const std::string& global_id) const;  // empty: there is none
  std::vector<std::string> UsersOf(const std::string& global_id) const;

 private:
  struct Export;

  Server(env::PosixReactor& reactor, env::LogSink& log, std::string directory);
  void Reap();

  env::PosixReactor& reactor_;
  env::SparingLog log_;  // a faulty guest reconnects every second
  const std::string directory_;
  bool stopped_ = false;
  env::Timer reap_;
  std::map<std::string, std::unique_ptr<Export>> exports_;
  std::vector<std::unique_ptr<Export>> withdrawn_;  // until their requests have ended
};

}  // namespace storpool::vhost
