// The floating address of metadata: the daemon that leads has it, and its JSON API listens there,
// so that programs that know one address find the leader.
#pragma once

#include <memory>
#include <string>

#include "lib/env/address/floating_address.h"
#include "lib/env/address/interface_address.h"
#include "lib/env/log_sink.h"
#include "lib/env/reactor.h"
#include "lib/env/replicated_log.h"
#include "lib/http/server.h"
#include "lib/server/metadata_daemon/daemon.h"

namespace storpool::server {

// Is to be told who leads. What goes wrong is an alarm of the cluster, too. All but the address
// outlive it.
std::unique_ptr<env::FloatingAddress> MakeLeaderAddress(const env::InterfaceAddress& address,
                                                        env::Reactor& reactor,
                                                        env::ReplicatedLog& log, Daemon& daemon,
                                                        env::LogSink& sink);

// Whether "HOST:PORT" is at this address.
bool IsAt(const std::string& listen, const env::InterfaceAddress& address);

// The API that already listens at `http`, with `options`, listens at the floating address, too, at
// the same port. nullptr: it does so anyway, or cannot, which is logged.
std::unique_ptr<http::Server> ServeAt(const env::InterfaceAddress& address, const std::string& http,
                                      http::ServerOptions options);

}  // namespace storpool::server
