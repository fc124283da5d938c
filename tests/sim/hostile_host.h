// A cluster with a victim, volume "v" of client 1, and a hostile host: client 11, whose keys and
// grants the test uses to send what it likes.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/link/connection.h"
#include "lib/sim/admin_commands.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

// Has "own" attached read-write and "shared" read-only. "own-old" is a snapshot of the first, and
// "cold" a detached volume on another table.
class HostileHost final : private link::Connection::Handler {
 public:
  static constexpr uint32_t kClient = 11;

  // `is_restricted` false: it has the cluster secret, so no guard applies.
  explicit HostileHost(bool is_restricted);

  Cluster& cluster() { return cluster_; }
  SimClient& client() { return cluster_.more_clients().front(); }
  const metadata::State& state() { return cluster_.metadata().leader().state(); }
  void Wait(Duration time);
  // Whether `holds` at any time within half a minute.
  bool Happens(const std::function<bool()>& holds);

  // For the first block of a volume, with the host's session of `session_of`.
  wire::ReadRequest Read(const std::string& volume, const std::string& session_of = "own");
  wire::WriteRequest Write(const std::string& volume, const std::string& session_of = "own");
  // Makes `write` go to another chain.
  void Redirect(wire::WriteRequest& write, ChainId chain);
  // On a new connection, after all its grants. Whether the node has carried it out.
  bool IsServed(const wire::ReadRequest& read);
  bool IsServed(const wire::WriteRequest& write);
  void SendToNode(uint32_t node, const wire::Message& message);
  bool was_served() const { return is_served_; }
  bool was_disconnected() const { return connection_ != nullptr && connection_->closed(); }

  // Its client sends this in place of every second heartbeat.
  void Repeat(const ToMetadata& message) { forged_ = message; }
  bool HasHeard(const std::function<bool(const FromMetadata&)>& is_it) const;
  bool HasAlarm(const std::string& text);

  std::vector<wire::Grant> grants;
  std::function<void(const std::string& host, ToMetadata&)> change_sent;  // by any process
  std::function<void(const std::string& host, FromMetadata&)> change_received;
  std::vector<FromMetadata> heard;

 private:
  void OnReady(link::Connection&) override {}
  void OnMessage(link::Connection&, wire::Message&& message) override;
  void OnClosed(link::Connection&, const absl::Status&) override {}
  Seams MakeSeams();
  void MakeVolumes();
  const ChainConfig& ConfigOf(ChainId chain);
  template <class Request>
  Request RequestFor(const std::string& volume, const std::string& session_of);

  std::optional<ToMetadata> forged_;
  uint64_t heartbeats_ = 0, number_ = 0;
  bool is_served_ = false;
  Cluster cluster_;
  BufferPool pool_;
  SeededEntropy entropy_{Random(1)};
  std::unique_ptr<env::ManualReactor> reactor_;
  std::unique_ptr<env::Network> network_;
  std::unique_ptr<link::Local> local_;
  std::unique_ptr<link::Connection> connection_;
};

}  // namespace storpool::sim
