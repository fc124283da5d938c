#include "lib/frontends/iscsi/controller/attached_targets.h"

#include <string_view>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"

namespace storpool::controller {
namespace {

constexpr std::string_view kTargetPrefix = "iqn.2026-12.local.storpool:";

}  // namespace

std::string TargetOfAttached(const std::string& global_id) {
  return std::string(kTargetPrefix) + global_id;
}

absl::StatusOr<std::vector<iscsi::Account>> AttachedTargets::AccountsOf(const iscsi::Visitor&) {
  if (accounts_) return accounts_();
  return std::vector<iscsi::Account>();
}

absl::StatusOr<iscsi::Target> AttachedTargets::FindTarget(const iscsi::Visitor&,
                                                          const std::string& name) {
  if (name.starts_with(kTargetPrefix)) {
    const std::string global_id = name.substr(kTargetPrefix.size());
    for (const auto& [volume, entry] : units_.all()) {
      if (entry.attachment.for_iscsi() || entry.attachment.global_id() != global_id) continue;
      entry.unit->identity().target = name;
      entry.unit->identity().ports = ports_;
      return iscsi::Target{entry.unit};
    }
    if (!expected_ || expected_->contains(global_id)) return absl::UnavailableError("not yet");
  }
  return absl::NotFoundError(absl::StrCat("there is no target ", absl::CHexEscape(name),
                                          ": attach its volume to this client"));
}

// Lists only the portal in use: each unreachable one would cost the initiator half a minute.
std::vector<iscsi::ListedTarget> AttachedTargets::ListTargets(const iscsi::Visitor& visitor) {
  const std::string& address = visitor.portal.address;
  std::vector<iscsi::Portal> portals;
  if (!address.starts_with("0.0.0.0:") && !address.starts_with("[::]:")) portals = {visitor.portal};
  std::vector<iscsi::ListedTarget> all;
  for (const std::string& global_id : expected_.value_or(std::set<std::string>())) {
    all.push_back({TargetOfAttached(global_id), portals});
  }
  return all;
}

}  // namespace storpool::controller
