// Metadata's gRPC port. It takes connections with TLS and without, so that a cluster is upgraded at
// one address and old programs are told in words why they are refused; gRPC itself can do only one
// of the two, and does not say who has failed at a handshake. What is said goes on to gRPC in the
// clear, by a pair of sockets within this process.
//
// Always holds: gRPC hears of a connection only once it has said something; one that says nothing
// is closed after 10 s; neither side can make the gate keep much more than a megabyte for it.
// Thread of its reactor only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/env/log_sink.h"
#include "lib/env/posix/posix_network.h"
#include "lib/env/tls/tls_credentials.h"
#include "lib/rpc/authenticator.h"

namespace storpool::rpc {

class Gate {
 public:
  // Takes over `fd`.
  using Serve = std::function<void(int fd, const Authenticator::Connection& connection)>;

  // `reactor` and `refusals` outlive it.
  Gate(env::PosixReactor& reactor, std::shared_ptr<env::ServerCertificate> certificate,
       env::LogSink& refusals, Serve serve);
  Gate(const Gate&) = delete;
  Gate& operator=(const Gate&) = delete;
  ~Gate();

  // "host:port", at each address of the host, or "unix:PATH"; blocks while a name is looked up.
  // Returns it with the port that was taken. kUnavailable names it and the way out.
  absl::StatusOr<std::string> Listen(const std::string& address);
  // Nobody comes in any more.
  void Shut();
  // Callers have to connect and authenticate again.
  void CloseConnections();

 private:
  class Passage;
  bool ListenAt(const std::string& address);

  env::PosixReactor& reactor_;
  env::PosixNetwork network_;
  const std::shared_ptr<env::ServerCertificate> certificate_;
  const std::shared_ptr<const env::TlsCredentials> credentials_;
  env::LogSink& refusals_;
  const Serve serve_;
  std::vector<std::unique_ptr<env::Listener>> listeners_;
  std::map<Passage*, std::unique_ptr<Passage>> passages_;
  std::vector<Passage*> ended_;
  env::Timer sweep_;  // A passage cannot go within its own calls.
};

}  // namespace storpool::rpc
