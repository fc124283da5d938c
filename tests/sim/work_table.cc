#include "tests/sim/work_table.h"

#include "absl/strings/str_format.h"

namespace storpool::sim {

void WorkTable::Add(Features features, const Work& work) {
  for (const Feature feature : kAllFeatures) {
    on_[feature] += features.Has(feature);
    worked_[feature] += work[feature] > 0;
    total_[feature] += work[feature];
  }
}

Features WorkTable::Idle() const {
  Features idle;
  for (const Feature feature : kAllFeatures) {
    if (worked_[feature] == 0) idle.Add(feature);
  }
  return idle;
}

std::string WorkTable::ToString() const {
  std::string text =
      absl::StrFormat("%-22s %8s %12s %12s\n", "feature", "seeds on", "seeds worked", "work done");
  for (const Feature feature : kAllFeatures) {
    absl::StrAppendFormat(&text, "%-22s %8d %12d %12d\n", NameOf(feature), on_[feature],
                          worked_[feature], total_[feature]);
  }
  return text;
}

}  // namespace storpool::sim
