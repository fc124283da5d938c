// Accepted connections of clients and their requests (design 5.8).
//
// Invariants: only the newest connection of a client's reactor is read; a request is handed to a
// replica only with the line of its lineage; reading from clients, and only from them, pauses while
// too much of their data is on its way (5.3f); a request of a restricted host goes on only
// within its grants.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "lib/chain/effects.h"
#include "lib/link/connection.h"
#include "lib/node/services.h"
#include "lib/wire/messages.h"
#include "storpool/v1/control.pb.h"

namespace storpool::node {

class ChainHost;
class ChainTable;
class ClientLinks;
class Leases;
class Lines;
class Reports;
class Revocations;

class Clients {
 public:
  Clients(Services& services, ClientLinks& links, ChainTable& chains, Lines& lines, Leases& leases,
          Reports& reports, const Revocations& revocations);
  ~Clients();

  // A connection that a client has made and proved.
  void Adopt(std::unique_ptr<link::Connection> connection);
  // After a minimum serial has risen.
  void CloseRevoked();
  // Takes no more requests; answers still go out.
  void StopReading();
  void Stop();
  // Fills in Heartbeat.heard_clients.
  void ReportHeard(Heartbeat& beat) const;

 private:
  class Client;

  void Forget(chain::ClientRef client, const absl::Status& reason);
  void OnMessage(Client& client, wire::Message&& message);
  void OnRestrictedMessage(Client& client, wire::Message&& message);
  // Takes a grant or a line, and checks a request. An error says what the host has done.
  absl::Status Screen(Client& client, const wire::Message& message);
  absl::Status LearnSealed(const wire::SealedLine& sealed, const ClusterKeys& keys);
  void OnWrite(Client& client, wire::WriteRequest&& request);
  void OnRead(Client& client, const wire::ReadRequest& request);
  void OnDirectRead(Client& client, const wire::DirectRead& request);
  // The line of the read; nullptr if it has been refused.
  const model::Line* AdmitRead(Client& client, const wire::ReadRequest& request,
                               const ChainHost* host, DiskId asked);
  // The line of a request, or why there is none.
  wire::Result FindLine(LineageId lineage, LineVersion version, const model::Line** line);
  void CheckFlow(Client& client);
  void ResumeReading();

  Services& services_;
  ClientLinks& links_;
  ChainTable& chains_;
  Lines& lines_;
  Leases& leases_;
  Reports& reports_;
  const Revocations& revocations_;
  std::map<uint32_t, Instant> alarms_allowed_from_;  // by restricted client
  chain::ClientRef last_ref_ = 0;
  bool reading_stopped_ = false;
  std::map<chain::ClientRef, std::shared_ptr<Client>> clients_;
  env::Timer resume_;
};

}  // namespace storpool::node
