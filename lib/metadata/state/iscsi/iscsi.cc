#include "lib/metadata/state/iscsi/iscsi.h"

#include <algorithm>
#include <map>
#include <optional>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/scsi_name.h"

namespace storpool::metadata {

const IscsiSettings& IscsiOf(const Records& r) {
  const IscsiSettings* const kept = r.iscsi.Find(0);
  return kept == nullptr ? IscsiSettings::default_instance() : *kept;
}

IscsiSettings ShownIscsi(const Records& r) {
  IscsiSettings shown = IscsiOf(r);
  shown.set_base_name(BaseNameOf(r, shown));
  for (IscsiTarget& target : *shown.mutable_targets()) {
    const Volume& volume = *r.volumes.Find(target.volume());
    target.set_controller(ControllerOf(r, volume.id()));
    target.set_volume_name(NameOf(volume));
    target.set_scsi_name(volume.scsi_name());
  }
  return shown;
}

// A host may use two clusters, whose volumes have the same names.
std::string BaseNameOf(const Records& r, const IscsiSettings& settings) {
  if (!settings.base_name().empty()) return settings.base_name();
  return "iqn.2026-12.local.storpool." + absl::BytesToHexString(r.cluster.uuid().substr(0, 4));
}

std::string ScsiNameOf(const Records& r, const Volume& volume) {
  return volume.scsi_name().empty() ? model::ScsiNameOf(r.cluster.uuid(), volume.id())
                                    : volume.scsi_name();
}

std::set<NamedExport> ExportsOf(const IscsiSettings& settings) {
  std::map<uint32_t, std::string> initiators, groups;
  for (const IscsiInitiator& one : settings.initiators()) initiators[one.id()] = one.name();
  for (const IscsiPortalGroup& one : settings.portal_groups()) groups[one.id()] = one.name();
  std::set<NamedExport> all;
  for (const IscsiTarget& target : settings.targets()) {
    for (const IscsiTarget::Export& one : target.exports()) {
      all.insert({target.volume(), initiators[one.initiator()], groups[one.portal_group()]});
    }
  }
  return all;
}

std::set<uint32_t> ControllersOf(const IscsiPortalGroup& group) {
  std::set<uint32_t> all;
  for (const IscsiAddress& address : group.addresses()) all.insert(address.home());
  all.erase(0);
  return all;
}

std::set<uint32_t> ControllersOf(const IscsiSettings& settings) {
  std::set<uint32_t> all;
  for (const IscsiPortalGroup& group : settings.portal_groups()) all.merge(ControllersOf(group));
  return all;
}

bool IsExportedBy(const IscsiTarget& target, const IscsiPortalGroup& group) {
  return std::ranges::count(target.exports(), group.id(), &IscsiTarget::Export::portal_group) > 0;
}

std::set<uint32_t> ControllersFor(const IscsiSettings& settings, const IscsiTarget& target) {
  std::optional<std::set<uint32_t>> common;
  for (const IscsiPortalGroup& group : settings.portal_groups()) {
    if (!IsExportedBy(target, group)) continue;
    const std::set<uint32_t> its = ControllersOf(group);
    if (its.empty()) continue;
    if (!common) common = its;
    std::erase_if(*common, [&its](uint32_t id) { return !its.contains(id); });
  }
  return common.value_or(std::set<uint32_t>());
}

uint32_t ControllerOf(const Records& r, uint64_t volume) {
  const auto it = r.targets_served.lower_bound({volume, 0});
  return it != r.targets_served.end() && it->first == volume ? static_cast<uint32_t>(it->second)
                                                             : 0;
}

absl::Status CheckNoTarget(const Records& r, const Volume& volume) {
  if (std::ranges::count(IscsiOf(r).targets(), volume.id(), &IscsiTarget::volume) == 0) {
    return absl::OkStatus();
  }
  return Busy(absl::StrCat(
      Called(volume), " is an iSCSI target; first: iscsi config target delete ", NameOf(volume)));
}

absl::Status CheckNotServed(const Records& r, const Volume& volume, uint32_t client) {
  if (!r.targets_served.contains({volume.id(), client})) return absl::OkStatus();
  return Busy(absl::StrCat(Called(volume), " is served over iSCSI by client ", client,
                           "; withdraw its exports first: iscsi config unexport"));
}

}  // namespace storpool::metadata
