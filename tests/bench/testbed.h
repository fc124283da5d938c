// A running cluster of one Setup, with a filled volume for each route that is measured on it.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <utility>

#include "absl/status/statusor.h"
#include "tests/bench/measure.h"
#include "tests/bench/rows.h"

namespace storpool::bench {

class Testbed {
 public:
  // `options` outlives it.
  Testbed(const RowOptions& options, const Setup& setup, Place place)
      : options_(options), setup_(setup), place_(place) {}

  // Starts the cluster if necessary, and fills the volumes of this side.
  absl::Status Prepare(const Side& side);
  // One round of a prepared side. Returns once the nodes are idle again.
  absl::StatusOr<Round> Run(const Side& side, const Case& what, uint64_t seed);

 private:
  enum class Use : uint8_t { kMeasured, kNeighbor };

  ClusterOptions ClusterOfSetup() const;
  absl::Status Start();
  absl::Status AddVolume(Route route, Use use);
  absl::Status Age(Measurement& volume) const;
  absl::StatusOr<Round> RunBaseline(const Case& what) const;

  const RowOptions& options_;
  const Setup setup_;
  const Place place_;
  Layout layout_;
  std::unique_ptr<BenchCluster> cluster_;
  std::map<std::pair<Route, Use>, Measurement> volumes_;
};

}  // namespace storpool::bench
