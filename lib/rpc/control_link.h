// Carries the talk with metadata over gRPC, at the end of a node or client: connects to the daemon
// that leads (lib/control/leader_search.h), again and again. One that has promised signs of life
// (Alive) is left after 2 s without any.
//
// A wrong certificate is a refusal for good only while nobody has taken this process in: one that
// is at work goes on, and searches on.
//
// After a restore it also keeps visiting the addresses at which metadata has been (design 6.20),
// and while the leader is in doubt, the other daemons (6.19).
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/control/followed_history.h"
#include "lib/control/leader_search.h"
#include "lib/control/link.h"
#include "lib/env/log_sink.h"
#include "lib/env/posix/host_slot.h"
#include "lib/env/posix/port_probe.h"
#include "lib/env/reactor.h"
#include "lib/rpc/channel.h"
#include "lib/rpc/packet_probe.h"

namespace storpool::rpc {

// Its functions are called on the reactor.
struct LinkOptions {
  std::string host = "";
  // Addresses from an earlier `on_learned`; tried before the configured ones.
  std::vector<std::string> learned = {};
  // Gets the leader's address, then those of the other daemons.
  std::function<void(const std::vector<std::string>& addresses)> on_learned = nullptr;
  std::function<void(std::string_view reason)> on_stop = nullptr;  // at most once
  // Both or neither. The report goes with each heartbeat.
  std::function<void(const SecurityOrder& order)> on_security_order = nullptr;
  std::function<SecurityReport()> security_report = nullptr;
  model::HistoryNote history = {};  // from an earlier `on_history`
  control::FollowedHistory::OnNote on_history = nullptr;
  std::function<DaemonReport()> own_report = nullptr;  // for a bug report
};

class ControlLink final : public control::MetadataLink {
 public:
  // `addresses` ("host:port") is not empty. `reactor` and `log` outlive the link.
  ControlLink(env::Reactor& reactor, env::LogSink& log, std::vector<std::string> addresses,
              Key key = {}, LinkOptions options = {});
  // Waits for gRPC's threads to be done with it.
  ~ControlLink() override;

  void Start(Handler* handler) override;
  void Send(const ToMetadata& message) override;

 private:
  class Call;
  class Visitor;
  void SendVisitor();
  void TryFollowers();
  void Connect(bool in_clear);
  void Warn(const std::string& text);
  void OnCertificateRefused(const std::string& fault);
  void OnUp(uint64_t call);
  void OnMessage(uint64_t call, const FromMetadata& message);
  void OnDown(uint64_t call, const absl::Status& reason);
  void OnAddresses(const MetadataAddresses& message);
  void OnStop(const StopOrder& order);
  void OnReportOrder(const ReportOrder& order);
  void OnSilence();
  void Leave(std::string reason);
  void SearchOn();

  env::Reactor& reactor_;
  env::LogSink& log_;
  const Key key_;
  const LinkOptions options_;
  const std::vector<std::string> configured_;
  control::LeaderSearch search_;
  control::LeaderSearch::Try next_;
  control::FollowedHistory history_{options_.history, options_.on_history};
  std::unique_ptr<Visitor> visitor_;
  bool may_visit_ = false;
  bool is_in_doubt_ = false;  // The leader says that another one may lead.
  int quick_visits_ = 0;
  bool is_visitor_ = false;  // this is the link of another one's Visitor
  Handler* handler_ = nullptr;
  std::optional<env::HostSlot> host_slot_;  // from the first Register on
  env::Timer retry_;
  env::Timer silence_;  // since the last message, once there was an Alive
  int silences_ = 0;
  // A node or a client without a lease tells the leader which other daemons it could not follow.
  struct Follower {
    std::unique_ptr<env::PortProbe> port;
    std::unique_ptr<PacketProbe> packets;
    bool is_reported = false;
  };
  std::map<std::string, Follower> followers_;  // by address
  env::Timer try_followers_{reactor_, [this] { TryFollowers(); }};
  uint64_t call_number_ = 0;  // posts of an earlier call are recognized by it
  std::shared_ptr<Call> call_;
  // Of that call, unless it is in the clear.
  std::shared_ptr<Verdict> verdict_;
  Instant called_;
  std::string warned_;                             // last
  bool was_taken_in_ = !options_.learned.empty();  // if only in an earlier life
  bool is_stopping_ = false;
  bool up_ = false;
  bool was_refused_ = false;  // by the last message
  bool leads_ = false;        // who is at the other end
  std::string left_for_;      // why this end has given up the call
  // Posted functions outlive the link; they look here first.
  std::shared_ptr<ControlLink*> self_;
};

}  // namespace storpool::rpc
