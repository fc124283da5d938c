// Lets several servers, each with its own reactor and exports, share one listener.
//
// A connection moves during negotiation, before an option about another server's export is
// answered. Once an export is open the connection stays, so no request crosses threads.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "lib/env/stream.h"
#include "lib/frontends/nbd/negotiation.h"
#include "lib/frontends/nbd/parser.h"

namespace storpool::nbd {

// A connection between two servers. It holds nothing that belongs to a reactor.
struct Handover {
  env::DetachedStream stream;
  Negotiation negotiation;
  Parser parser;                 // has the option that is still to be answered
  std::vector<uint8_t> backlog;  // received after that option
  Instant deadline;              // of the negotiation
};

// Called on the reactor of one server. The empty name stands for the list of exports.
class Router {
 public:
  virtual ~Router() = default;
  // False only if this server is known to be the one that answers for `name`.
  virtual bool IsElsewhere(std::string_view name) = 0;
  // Calls Server::Adopt on the server that answers for `name`, in a later turn.
  virtual void Forward(const std::string& name, Handover handover) = 0;
  // The exports of the other servers. Only for the server that answers for the list.
  virtual std::vector<std::string> ListElsewhere() = 0;
};

}  // namespace storpool::nbd
