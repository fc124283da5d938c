// The cluster of a random history: the real Admin and Leader at the highest feature level, fake
// nodes and clients, and the events that some commands need before they can succeed.
//
// Invariant: between calls, until RestoreFrom, the log in `fake().medium` leads from an empty store
// to the present state, and its entries never change again.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "lib/api/admin.h"
#include "lib/base/random.h"
#include "lib/metadata/leader/testing/fake_cluster.h"

namespace storpool::api {

// An empty request of this method.
std::unique_ptr<google::protobuf::Message> NewRequest(std::string_view method);

class HistoryCluster {
 public:
  using Answer = absl::StatusOr<std::shared_ptr<google::protobuf::Message>>;

  explicit HistoryCluster(Random random);
  ~HistoryCluster();

  metadata::FakeCluster& fake() { return fake_; }
  Admin& admin() { return *admin_; }  // until the leader restarts
  const metadata::State& state() { return fake_.state(); }

  // Runs the cluster until the answer. kDeadlineExceeded if that takes long; the command goes on.
  Answer Call(const google::protobuf::Message& request, const metadata::Caller& caller = {});
  // The same, with the request in text format.
  Answer Call(std::string_view method, const std::string& text);
  void Run(Duration time);

  // Stops or restarts a daemon, starts an enrolled client, or makes a SCSI reservation.
  void CauseEvent();
  // Starts what has stopped, and undoes the commands that keep others from succeeding.
  void Repair();
  // Whether nearly all commands are refused until then.
  bool NeedsRepair();
  // Replaces metadata's directory by this backup, and runs until restore mode has ended. The log
  // then begins at the restored state.
  void RestoreFrom(const std::string& backup);
  void RestartNodes();  // those that are registered

  // Each of these returns, in text format, the fields of a request that now can succeed.
  std::string StopSpareClient();
  std::string StopSpareNode();
  std::string LoseOnlyCopies();
  std::string KeepCopiesAside();
  std::string RollBack();
  std::string ClaimToJoin();
  std::string ClaimToJoinRestricted();

 private:
  class Daemon;

  void AddNode(uint32_t id, const std::string& host);
  void AddClient(uint32_t id, const std::string& host);
  void Administer();
  void StartNode(metadata::FakeNode& node);
  void StartPeers();
  void AwaitPeers();
  void StartSpareNode();
  void FollowOrders();
  void FinishRotation();
  void Reserve();
  void StartEnrolledClient();
  std::string NewClaim(const std::string& token_request);

  Random random_;
  // These two outlive the leader, whose callbacks refer to them.
  std::unique_ptr<Daemon> daemon_;
  std::unique_ptr<Admin> admin_;
  metadata::FakeCluster fake_;
  std::vector<metadata::FakeNode*> nodes_;
  std::vector<metadata::FakeClient*> clients_;
  std::map<uint32_t, std::vector<DiskHere>> removed_disks_;  // by node
};

}  // namespace storpool::api
