#include "lib/metrics/exposition.h"

#include <algorithm>
#include <limits>

#include "absl/strings/str_cat.h"
#include "lib/control/figures.h"
#include "prometheus/text_serializer.h"

namespace storpool::metrics {

prometheus::ClientMetric& Exposition::Add(const Name& name, prometheus::MetricType type,
                                          const Labels& labels) {
  const std::string whole = absl::StrCat("storpool_", name.name);
  auto family = std::ranges::find(families_, whole, &prometheus::MetricFamily::name);
  if (family == families_.end()) family = families_.insert(family, {whole, name.help, type, {}});
  prometheus::ClientMetric& metric = family->metric.emplace_back();
  for (const auto& [label, value] : labels) metric.label.push_back({label, value});
  return metric;
}

void Exposition::Measure(const Name& name, const Labels& labels, double value) {
  Add(name, prometheus::MetricType::Gauge, labels).gauge.value = value;
}

void Exposition::Counter(const Name& name, const Labels& labels, uint64_t value) {
  Add(name, prometheus::MetricType::Counter, labels).counter.value = static_cast<double>(value);
}

void Exposition::Histogram(const Name& name, const Labels& labels, const LatencyCounts& counts) {
  const Latencies latencies = control::ToLatencies(counts);
  auto& histogram = Add(name, prometheus::MetricType::Histogram, labels).histogram;
  for (size_t i = 0; i < Latencies::kBuckets; ++i) {
    histogram.sample_count += latencies.counts[i];
    if (i % Latencies::kPerOctave != 0) continue;
    histogram.bucket.push_back(
        {histogram.sample_count, static_cast<double>(Latencies::EndOf(i).nanos()) / 1e9});
  }
  histogram.bucket.push_back({histogram.sample_count, std::numeric_limits<double>::infinity()});
  histogram.sample_sum = static_cast<double>(latencies.sum_ns) / 1e9;
}

std::string Exposition::Text() const { return prometheus::TextSerializer().Serialize(families_); }

}  // namespace storpool::metrics
