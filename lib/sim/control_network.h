// Carries the talk with metadata in the virtual world: control messages, encoded, in order, after a
// delay; links that break, stall or lose their process (lib/control/link.h).
//
// Invariant: as gRPC's streams do, a link delivers a prefix of what was sent, and after a break
// both ends begin again; nothing of an earlier life of a link arrives in a later one.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/control/link.h"
#include "lib/env/reactor.h"
#include "lib/model/history_note.h"
#include "lib/sim/world.h"

namespace storpool::sim {

class ControlNetwork {
 public:
  // The time that one message takes.
  using Delay = std::function<Duration()>;

  ControlNetwork(World& world, Delay delay);
  ControlNetwork(const ControlNetwork&) = delete;
  ControlNetwork& operator=(const ControlNetwork&) = delete;
  ~ControlNetwork();

  static constexpr char kMetadata[] = "metadata";  // the host of the only daemon

  // The daemons of metadata, if there are several: links try them in turn, and find the one that
  // leads. Before there is any link.
  void set_metadata_hosts(std::vector<std::string> hosts) { metadata_hosts_ = std::move(hosts); }

  // Links also try this host from now on.
  void AddMetadataHost(const std::string& host) { metadata_hosts_.push_back(host); }
  // As with a new operating system.
  void ForgetHistory(const std::string& host) { notes_.erase(host); }

  // From now on, nodes and clients register with the names of their hosts.
  void ReportHosts() { reports_hosts_ = true; }

  // Whether metadata's listener takes the process of a host for a member. Without this, only its
  // registration proves that.
  void set_authenticator(std::function<bool(const std::string& host)> is_member) {
    is_member_ = std::move(is_member);
  }

  // The digest of the host token that a host shows; empty: it is a full member.
  void set_host_tokens(std::function<std::string(const std::string& host)> digest_of) {
    token_digest_of_ = std::move(digest_of);
  }

  // Metadata is there, on its reactor; both must live until MetadataDown.
  void MetadataUp(env::Reactor& reactor, control::PeerHandler& handler,
                  const std::string& host = kMetadata);
  // Its process has ended: its links go down.
  void MetadataDown(const std::string& host = kMetadata);

  // A link for a process of `host`. Destroying it is the end of the process: metadata is told that
  // the peer is gone and, unless the host is cut off, that nobody listens there any more.
  std::unique_ptr<control::MetadataLink> MakeLink(env::Reactor& reactor, std::string host);

  // No message passes between the host, which may be one of metadata's, and the other side, and
  // nobody is told.
  void CutOff(const std::string& host, bool cut);
  // The same between a host and one daemon.
  void Cut(const std::string& host, const std::string& metadata_host, bool cut);
  void EndCuts();  // of that kind

  // Messages that are sent from now on take so much longer, in this direction only. One end is
  // kMetadata, which stands for every daemon.
  void SetLateness(const std::string& from, const std::string& to, Duration lateness) {
    lateness_[{from, to}] = lateness;
  }
  void EndLateness() { lateness_.clear(); }
  // When the last late message to metadata arrives, or has arrived.
  Instant late_until() const { return late_until_; }

  uint64_t messages() const { return messages_; }

 private:
  class Link;
  class PeerEnd;
  class Pipe;
  friend class Link;
  friend class PeerEnd;

  struct Place {
    env::Reactor* reactor = nullptr;
    control::PeerHandler* handler = nullptr;
  };
  bool IsCut(const std::string& host, const std::string& metadata_host) const {
    return cut_.contains(host) || cut_.contains(metadata_host) ||
           cut_pairs_.contains({host, metadata_host});
  }
  void PauseCutLinks();
  Duration LatenessOf(const std::string& from, const std::string& to);

  World& world_;
  const Delay delay_;
  std::vector<std::string> metadata_hosts_ = {kMetadata};
  std::map<std::string, Place> metadata_;  // by host, those that run
  std::set<std::string> cut_;
  std::map<std::string, model::HistoryNote> notes_;  // by host
  std::set<std::pair<std::string, std::string>> cut_pairs_;
  std::map<std::pair<std::string, std::string>, Duration> lateness_;
  Instant late_until_;
  std::map<uint64_t, Link*> links_;     // by age
  std::map<uint64_t, PeerEnd*> peers_;  // by age
  uint64_t next_link_ = 1;
  uint64_t next_peer_ = 1;
  uint64_t messages_ = 0;
  bool reports_hosts_ = false;
  std::function<bool(const std::string& host)> is_member_;
  std::function<std::string(const std::string& host)> token_digest_of_;
};

}  // namespace storpool::sim
