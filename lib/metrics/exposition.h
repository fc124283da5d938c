// Metrics in the text format of Prometheus, which prometheus-cpp writes.
//
// Always holds: every name begins with "storpool_"; samples of one name stand together, in whatever
// order they were added.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "prometheus/metric_family.h"
#include "storpool/v1/figures.pb.h"

namespace storpool::metrics {

class Exposition {
 public:
  struct Name {
    const char* name;
    const char* help;
  };
  using Labels = std::vector<std::pair<std::string, std::string>>;

  void Gauge(const Name& name, const Labels& labels, uint64_t value) {
    Measure(name, labels, static_cast<double>(value));
  }
  void Measure(const Name& name, const Labels& labels, double value);
  void Counter(const Name& name, const Labels& labels, uint64_t value);
  // In seconds, one bucket an octave.
  void Histogram(const Name& name, const Labels& labels, const LatencyCounts& counts);

  std::string Text() const;

 private:
  prometheus::ClientMetric& Add(const Name& name, prometheus::MetricType type,
                                const Labels& labels);

  std::vector<prometheus::MetricFamily> families_;
};

}  // namespace storpool::metrics
