// The threads of a client (design 9.12). Each has a client::Client with its own connections to
// nodes, and the front ends of its volumes. They exchange only posted functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "lib/client/reactor_group.h"
#include "lib/embed/exports.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/posix/posix_network.h"
#include "lib/server/process/reactor_thread.h"

namespace storpool::embed {

// How many reactors these options give on so many cores. kInvalidArgument names a conflict.
absl::StatusOr<uint32_t> CountClientReactors(const ClientServerOptions& options, uint32_t cores);

struct ClientReactor {
  ClientReactor(size_t number, const env::PosixReactor::Options& polling, bool is_shared);

  // Runs fn(exports, done) on the reactor and waits for done.
  absl::Status AwaitExports(absl::AnyInvocable<void(Exports&, Waiters::Done)> fn);

  const size_t index;
  server::ReactorThread thread;
  // On the reactor.
  env::PosixEntropy entropy;
  std::unique_ptr<env::PosixNetwork> network;
  std::unique_ptr<env::Network> data_network;  // the same, with encryption
  std::unique_ptr<kernel::Driver> driver;      // nullptr: no block devices
  std::unique_ptr<nbd::Router> router;         // nullptr: there is no other reactor
  std::unique_ptr<Exports> exports;
  std::unique_ptr<client::Client> client;
};

class ClientReactors {
 public:
  ClientReactors(size_t count, const env::PosixReactor::Options& polling, bool is_shared);

  const std::vector<std::unique_ptr<ClientReactor>>& all() const { return all_; }
  // It has the link to metadata, the NBD listener and iSCSI.
  ClientReactor& first() const { return *all_.front(); }

  // Gives each reactor its Client. All have their exports. Not from a reactor.
  void StartClients(const client::ClientOptions& options, env::LogSink& log,
                    control::MetadataLink& metadata, client::ControllerEvents& controller);
  // The same for one of them, on its own thread.
  void StartClient(ClientReactor& one, const client::ClientOptions& options, env::LogSink& log,
                   control::MetadataLink& metadata, client::ControllerEvents& controller);
  // On the first reactor, in the turn that destroys the link to metadata.
  void CloseLink();

  // Runs `fn` on the reactor of this volume, or on the first if it is not attached. That reactor
  // then knows the volume by the same name. Any thread.
  void PostFor(const std::string& name, absl::AnyInvocable<void(ClientReactor&)> fn);
  // The reactor that PostFor chooses. Not from a reactor.
  ClientReactor& Find(const std::string& name);

 private:
  class NbdRouter;

  void MakeGroup(control::MetadataLink& metadata);

  // Outlives the threads, whose posted functions refer to it. nullptr with one reactor.
  std::unique_ptr<client::ReactorGroup> group_;
  std::vector<std::unique_ptr<ClientReactor>> all_;
};

}  // namespace storpool::embed
