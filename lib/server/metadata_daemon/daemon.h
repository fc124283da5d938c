// One metadata daemon, alone or among several that share a log: it always follows the log, and
// leads while the log says so (design 8). Whoever leads, nodes, clients and front ends may talk
// with it: the former are shown the way to the leader, the commands of the latter are passed on.
//
// Invariant: a leader that another one follows tells nobody anything more, and every command that
// it had is answered. Reactor thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "lib/api/admin.h"
#include "lib/api/commands.h"
#include "lib/api/switched_commands.h"
#include "lib/control/peer_router.h"
#include "lib/env/key_value.h"
#include "lib/env/log_sink.h"
#include "lib/env/reactor.h"
#include "lib/env/replicated_log.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/replica.h"
#include "lib/server/metadata_daemon/current_commands.h"
#include "lib/server/metadata_daemon/log_guard.h"

namespace storpool::server {

class Daemon {
 public:
  // Runs commands at the daemon of this address; empty: nobody is known to lead.
  using Elsewhere = std::function<std::unique_ptr<api::Commands>(const std::string& address)>;
  struct Settings {
    metadata::Options leader;  // but for the term
    api::Admin::Self self;
    Elsewhere elsewhere;
    std::string cluster;  // its uuid: no state of another one is taken
  };

  // All outlive the daemon.
  Daemon(env::Reactor& reactor, env::KeyValueStore& state, env::ReplicatedLog& log,
         env::LogSink& sink, Settings settings);
  Daemon(const Daemon&) = delete;
  Daemon& operator=(const Daemon&) = delete;
  ~Daemon();

  // Loads the state and begins to follow. Once; before anybody leads.
  absl::Status Start();

  // As the log says: this daemon leads, and has applied all that was answered before; or another.
  absl::Status LeadHere(uint64_t term);
  void LeadElsewhere(const std::string& address);
  // It cannot follow the shared log. A restart would not help, so it stays, for the vote of its
  // etcd member, and says what to do. Its state is outdated, so it passes no command on.
  void Withdraw(absl::Status why);
  void OnDiverged(const std::string& why);  // as Withdraw, with the remedies for that

  // Where it listens; known only once it does.
  void set_address(const std::string& address);

  // Once a second: notes the addresses of all daemons. A leader passes them on, and continues the
  // removal of hosts.
  void Tick();
  // Empty for a daemon with a log of its own.
  const std::vector<std::string>& addresses() const { return addresses_; }
  // It leads, but has not reached the log for so long that another one may have taken over.
  bool MayBeDeposed() const { return led_ != nullptr && log_.MayBeDeposed(); }
  bool IsOrderedToStop() const;
  bool IsHostLeaving() const;
  bool IsWitness(const std::string& host) const;
  env::LeadClaim ClaimToLead(const std::string& leader_host) const;

  control::PeerHandler& peer_router() { return router_; }
  api::Commands& commands() { return guard_; }
  const metadata::State& state() const { return replica_->state(); }
  // While it leads, else nullptr.
  metadata::Leader* leader() { return led_ == nullptr ? nullptr : &led_->leader; }
  api::Admin* admin() { return led_ == nullptr ? nullptr : &led_->admin; }

 private:
  struct Led {
    Led(Daemon& daemon, uint64_t term);
    metadata::Leader leader;
    api::Admin admin;
    CurrentCommands commands;
    env::Timer onsets;
  };
  using BackupPieces = api::Commands::BackupPieces;

  MetadataStatusAnswer Status() const;
  void LeadAgain(uint64_t term);
  void LogStall();
  void OnGap();
  void AskForState();
  absl::Status TakeState(const BackupPieces& pieces);

  env::Reactor& reactor_;
  env::KeyValueStore& store_;
  env::ReplicatedLog& log_;
  env::LogSink& sink_;
  const Settings settings_;
  api::Admin::Self self_;
  std::vector<std::string> addresses_;
  std::unique_ptr<metadata::Replica> replica_;
  control::PeerRouter router_;
  std::unique_ptr<Led> led_;
  std::unique_ptr<api::Commands> elsewhere_;
  api::SwitchedCommands commands_;
  LogGuard guard_;
  env::Timer ask_;  // for the state of the one that leads
  env::Timer log_stall_;
};

}  // namespace storpool::server
