#include "lib/frontends/iscsi/controller/exported_targets.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "lib/model/ip_network.h"

namespace storpool::controller {

std::string EndpointOf(const IscsiAddress& address) {
  return model::JoinIpPort(address.ip(), address.port());
}

void ExportedTargets::Follow(const IscsiSettings& settings) {
  settings_ = settings;
  initiators_.clear();
  targets_.clear();
  for (const IscsiInitiator& one : settings_.initiators()) initiators_[one.name()] = &one;
  for (const IscsiTarget& one : settings_.targets()) targets_[one.name()] = &one;
}

absl::StatusOr<std::vector<iscsi::Account>> ExportedTargets::AccountsOf(
    const iscsi::Visitor& visitor) {
  const auto known = initiators_.find(visitor.initiator);
  if (known == initiators_.end()) {
    return absl::PermissionDeniedError("it is not known: iscsi config initiator NAME create");
  }
  const auto has_him = [&visitor](const std::string& text) {
    const auto network = model::IpNetwork::Parse(text);
    return network && network->Has(visitor.machine);
  };
  if (!known->second->nets().empty() && std::ranges::none_of(known->second->nets(), has_him)) {
    return absl::PermissionDeniedError(
        "its address is outside its allowed networks: iscsi config initiator NAME addNet");
  }
  const IscsiChap& chap = known->second->chap();
  if (chap.username().empty()) return std::vector<iscsi::Account>();
  return std::vector<iscsi::Account>{
      {chap.username(), chap.secret(), chap.target_username(), chap.target_secret()}};
}

bool ExportedTargets::IsExported(const IscsiTarget& target, const iscsi::Visitor& visitor) const {
  const auto known = initiators_.find(visitor.initiator);
  return known != initiators_.end() && std::ranges::any_of(target.exports(), [&](const auto& one) {
           return one.initiator() == known->second->id() &&
                  one.portal_group() == visitor.portal.group;
         });
}

std::vector<const IscsiAddress*> ExportedTargets::NeighboursOf(const iscsi::Portal& portal) const {
  const std::string ip = iscsi::IpOf(portal.address);
  std::vector<const IscsiAddress*> all;
  for (const IscsiPortalGroup& group : settings_.portal_groups()) {
    if (group.id() != portal.group) continue;
    for (const IscsiAddress& one : group.addresses()) {
      if (model::IpNetwork{one.ip(), one.prefix_bits()}.Has(ip)) all.push_back(&one);
    }
  }
  return all;
}

absl::StatusOr<iscsi::Target> ExportedTargets::FindTarget(const iscsi::Visitor& visitor,
                                                          const std::string& name) {
  const auto known = targets_.find(name);
  if (known == targets_.end() || !IsExported(*known->second, visitor)) {
    return absl::NotFoundError(
        absl::StrCat(absl::CHexEscape(name),
                     " is not exported to it by this portal group: iscsi config export"));
  }
  const IscsiTarget& target = *known->second;
  // Sessions are at a controller's own portals only, which go nowhere while it lives.
  std::vector<std::string> portals;
  for (const IscsiAddress* one : NeighboursOf(visitor.portal)) {
    if (one->home() != 0 && one->home() == target.controller() &&
        one->controller() == one->home()) {
      portals.push_back(EndpointOf(*one));
    }
  }
  if (portals.empty()) return absl::UnavailableError("no controller serves it in this network");
  if (std::ranges::count(portals, visitor.portal.address) == 0) {
    return iscsi::Target{nullptr, portals[target.volume() % portals.size()]};
  }
  const Units::Entry* const entry = units_.Find(VolumeId(target.volume()));
  if (target.controller() != self_.value() || entry == nullptr || !entry->attachment.for_iscsi()) {
    return absl::UnavailableError("its former controller is being fenced");
  }
  // Reached at each login, and for each session when the settings change (Server::Review).
  entry->unit->SetSpaceLow(target.space_is_low());
  scsi::Identity& identity = entry->unit->identity();
  identity.target = name;
  identity.ports.clear();
  for (const auto& one : target.exports())
    identity.ports.insert(static_cast<uint16_t>(one.portal_group()));
  return iscsi::Target{entry->unit};
}

// Lists only the floating address of the initiator's network: each unreachable one would cost the
// initiator half a minute.
std::vector<iscsi::ListedTarget> ExportedTargets::ListTargets(const iscsi::Visitor& visitor) {
  std::vector<iscsi::Portal> portals;
  for (const IscsiAddress* one : NeighboursOf(visitor.portal)) {
    if (one->home() == 0) portals.push_back({visitor.portal.group, EndpointOf(*one)});
  }
  std::vector<iscsi::ListedTarget> all;
  for (const auto& [name, target] : targets_) {
    if (IsExported(*target, visitor)) all.push_back({name, portals});
  }
  return all;
}

}  // namespace storpool::controller
