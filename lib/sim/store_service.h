// The store that several metadata daemons share, in the virtual world: transactions that are
// carried out one after another, by a network that delays them, loses them or their answers, and
// delivers copies much later (lib/env/shared_store.h says what may happen).
//
// Invariant: nothing is carried out that was not sent, and what a writing transaction answers is
// the state at its place in the order.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "absl/functional/any_invocable.h"
#include "lib/env/reactor.h"
#include "lib/env/shared_store.h"
#include "lib/sim/store_votes.h"
#include "lib/sim/world.h"

namespace storpool::sim {

class StoreService {
 public:
  using Content = std::map<std::string, std::string>;
  using Transaction = env::SharedStore::Transaction;

  // Chances in a thousand, for each transaction.
  struct Trouble {
    uint64_t lost = 0;        // it never arrives
    uint64_t unanswered = 0;  // it is carried out, and the answer is lost
    uint64_t late = 0;        // the answer is an error, and it is carried out up to 20 s later
    uint64_t old_read = 0;    // one that only reads sees an earlier state
    uint64_t not_rung = 0;    // of a bell
  };

  explicit StoreService(World& world);
  ~StoreService();
  StoreService(const StoreService&) = delete;
  StoreService& operator=(const StoreService&) = delete;

  // What a process of `host` sees. Destroying it is the end of the process.
  std::unique_ptr<env::SharedStore> MakeClient(env::Reactor& reactor, std::string host);

  void set_trouble(const Trouble& trouble) { trouble_ = trouble; }
  // Each transaction takes so much longer. Timeouts grow with it, as those of the etcd client do.
  void set_latency(Duration latency) { latency_ = latency; }
  // Spoils a transaction before it is sent: planted bugs.
  void set_spoil(std::function<void(Transaction&)> spoil) { spoil_ = std::move(spoil); }
  // Nothing passes between it and the store.
  void CutOff(const std::string& host, bool cut);
  // It has no majority: what arrives waits until it has one again.
  void StandStill(bool still);

  StoreVotes& votes() { return votes_; }
  const Content& content() const { return content_; }
  // Puts back an earlier state, as an operator would from a backup. What is under way ends.
  void Restore(Content content);

 private:
  class Client;
  struct Event {
    Instant at;
    uint64_t number;
    auto operator<=>(const Event&) const = default;
  };

  void After(Duration delay, absl::AnyInvocable<void()> happen);
  void Deliver();
  Duration Delay();
  bool Chance(uint64_t in_a_thousand) { return world_.random().OneIn(in_a_thousand, 1000); }
  void Arrive(const Transaction& transaction, uint64_t client, uint64_t question, bool answered);
  env::SharedStore::Result CarryOut(const Transaction& transaction);
  void Ring(const std::set<std::string>& keys);

  World& world_;
  const std::unique_ptr<env::ManualReactor> reactor_;
  env::Timer timer_;
  StoreVotes votes_{world_, *reactor_};
  std::map<Event, absl::AnyInvocable<void()>> events_;
  uint64_t next_event_ = 1;
  Trouble trouble_;
  Duration latency_;
  std::function<void(Transaction&)> spoil_;
  std::set<std::string> cut_;
  bool stands_still_ = false;
  std::vector<absl::AnyInvocable<void()>> waiting_;  // while it stands still
  Content content_, earlier_;
  uint64_t writes_ = 0;
  std::map<uint64_t, Client*> clients_;
  uint64_t next_client_ = 1;
};

}  // namespace storpool::sim
