// Findings in the layout of storpool_health.h.
#pragma once

#include <deque>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "bindings/c/storpool_health.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::capi {

// The results point into this object and into the findings.
class FindingViews {
 public:
  const std::vector<sp_remedy>& Of(const google::protobuf::RepeatedPtrField<Finding::Remedy>& all) {
    std::vector<sp_remedy>& remedies = remedies_.emplace_back();
    for (const Finding::Remedy& remedy : all) {
      const std::string& commands = commands_.emplace_back(absl::StrJoin(remedy.commands(), "\n"));
      remedies.push_back({remedy.text().c_str(), commands.c_str(), remedy.machine().c_str()});
    }
    return remedies;
  }
  sp_finding Of(const Finding& finding) {
    const std::vector<sp_remedy>& remedies = Of(finding.remedies());
    return {finding.kind().c_str(), finding.subject().c_str(), finding.host().c_str(),
            finding.severity(),     finding.text().c_str(),    finding.cause().c_str(),
            finding.ends().c_str(), finding.since_seconds(),   remedies.data(),
            remedies.size()};
  }

 private:
  static_assert(SP_NOTE == int{Finding::NOTE} && SP_CRITICAL == int{Finding::CRITICAL});

  std::deque<std::vector<sp_remedy>> remedies_;
  std::deque<std::string> commands_;
};

}  // namespace storpool::capi
