// The addresses that the settings give to this controller: each is put on the machine and listened
// at, and tried again until that works.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <tuple>
#include <utility>

#include "lib/base/types.h"
#include "lib/env/addresses.h"
#include "lib/frontends/iscsi/server.h"
#include "storpool/v1/iscsi.pb.h"

namespace storpool::controller {

class Portals {
 public:
  // All outlive it.
  struct Parts {
    env::Reactor& reactor;
    env::Network& network;
    env::Addresses& addresses;
    env::LogSink& log;
    iscsi::Server& server;
  };

  // `on_change`: there is something new to report.
  Portals(const Parts& parts, std::function<void()> on_change)
      : parts_(parts), on_change_(std::move(on_change)) {}

  void Follow(const IscsiSettings& settings, ClientId self);
  void TryAgain();
  void AddTo(IscsiReport& report) const;

 private:
  struct Held {
    iscsi::Portal portal;
    env::Addresses::Wish wish;
    std::unique_ptr<env::Addresses::Claim> claim;
    IscsiReport::Address state;
    Instant again_at = Instant::Max();
  };
  using Key = std::tuple<std::string, uint32_t, uint32_t>;  // address and port, prefix, group

  void Take(Held& held);
  void OnTaken(Held& held, const absl::StatusOr<env::Addresses::Place>& place);

  const Parts parts_;
  const std::function<void()> on_change_;
  std::map<Key, Held> held_;
};

}  // namespace storpool::controller
