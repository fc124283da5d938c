// A seeded history of admin commands on a HistoryCluster. It proceeds in rounds, each of which has
// every method of AllAdminMethods() in a random order, amid failures of daemons and repairs.
//
// Invariant: the same seed gives the same history. Only drawn requests are counted, not repairs.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "lib/api/testing/random_history/history_cluster.h"
#include "lib/api/testing/random_history/request_drawer.h"

namespace storpool::api {

class RandomHistory {
 public:
  explicit RandomHistory(uint64_t seed);

  // Draws requests for the next method until one is accepted, or too many were refused.
  void Step();
  // The same for this method, beside the round.
  void Step(const AdminMethod& method);
  void RunRound();

  HistoryCluster& cluster() { return cluster_; }
  // The calls of this method that succeeded.
  uint64_t SuccessesOf(const AdminMethod& method) const;
  // The same for a field, by its full name (FieldsBelow).
  uint64_t SuccessesOf(const std::string& field) const { return drawer_.SuccessesOf(field); }

  // These hear of each drawn request: of its caller, then of its outcome.
  std::function<void(const metadata::Caller&)> before_call;
  std::function<void(const google::protobuf::Message&, const absl::Status&)> on_call;
  // If set, it makes each drawn call in place of HistoryCluster::Call.
  std::function<absl::Status(const google::protobuf::Message&, const metadata::Caller&)> make_call;

 private:
  void PlanRound();
  void FillWrapper(const metadata::Caller& caller, google::protobuf::Message& wrapper);
  metadata::Caller DrawCaller(const AdminMethod& method);

  Random random_;
  HistoryCluster cluster_;
  RequestDrawer drawer_;
  std::vector<const AdminMethod*> round_;  // what is left of it, the next one last
  std::map<std::string_view, uint64_t> successes_;
};

}  // namespace storpool::api
