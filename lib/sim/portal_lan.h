// The network of iSCSI's portals in the virtual world: addresses that move from host to host.
//
// Always holds: as with ARP, several hosts may have an address, and connections go to the one that
// has said so last.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "lib/env/addresses.h"
#include "lib/env/memory/memory_network.h"

namespace storpool::sim {

class PortalLan {
 public:
  // What one process sees of it. The lan and the reactor outlive it.
  class Machine final : public env::Network, public env::Addresses {
   public:
    Machine(PortalLan& lan, env::Reactor& reactor, const std::string& host);

    absl::StatusOr<std::unique_ptr<env::Listener>> Listen(std::string_view address,
                                                          Acceptor acceptor) override;
    std::unique_ptr<env::Stream> Connect(std::string_view address,
                                         env::StreamHandler* handler) override;
    std::unique_ptr<Claim> Take(const Wish& wish, Done done) override;

   private:
    PortalLan& lan_;
    env::Reactor& reactor_;
    const std::string host_;
    const std::unique_ptr<env::Network> inner_;
  };

  explicit PortalLan(env::MemoryNetwork& network) : network_(network) {}

  // Where neighbours take "10.0.0.9:3260" to be; empty: nowhere.
  std::string HostOf(std::string_view address) const;

 private:
  env::MemoryNetwork& network_;
  std::map<std::string, std::string, std::less<>> hosts_;  // by IP address
};

}  // namespace storpool::sim
