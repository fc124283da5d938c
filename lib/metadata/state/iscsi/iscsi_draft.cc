#include "lib/metadata/state/iscsi/iscsi_draft.h"

#include <algorithm>
#include <map>

#include "absl/strings/ascii.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {

bool IsIqnCharacter(char c) {
  return absl::ascii_islower(c) || absl::ascii_isdigit(c) || c == '-' || c == '.' || c == ':';
}

absl::Status CheckIqn(const std::string& name, size_t bytes_max, bool allows_underscore) {
  const auto fits = [=](char c) { return IsIqnCharacter(c) || (allows_underscore && c == '_'); };
  if (!name.empty() && name.size() <= bytes_max && std::ranges::all_of(name, fits)) {
    return absl::OkStatus();
  }
  return InvalidParam(
      absl::StrCat("an iSCSI name, such as iqn.2026-01.com.example:host1, has 1 to ", bytes_max,
                   " letters, digits and ", allows_underscore ? "_ " : "", "- . :"));
}

IscsiDraft::IscsiDraft(const Records& records) : records_(records), settings_(IscsiOf(records)) {}

absl::Status IscsiDraft::CheckIpv6Level(const std::string& what) const {
  if (ClusterLevel(records_) >= model::kIscsiIpv6Level) return absl::OkStatus();
  return Busy(absl::StrCat(what, " needs feature level ", model::kIscsiIpv6Level,
                           " of the cluster, which is at level ", ClusterLevel(records_),
                           "; 'metadata level' shows how to raise it"));
}

absl::Status IscsiDraft::Take(const IscsiCommand& command) {
  switch (command.what_case()) {
    case IscsiCommand::kSetBaseName:
      return SetBaseName(command.set_base_name());
    case IscsiCommand::kCreatePortalGroup:
      return CreateGroup(command.create_portal_group());
    case IscsiCommand::kDeletePortalGroup:
      return DeleteGroup(command.delete_portal_group());
    case IscsiCommand::kAddGroupNetwork:
      return AddGroupNetwork(command.add_group_network());
    case IscsiCommand::kDeleteGroupNetwork:
      return DeleteGroupNetwork(command.delete_group_network());
    case IscsiCommand::kCreatePortal:
      return CreatePortal(command.create_portal());
    case IscsiCommand::kDeletePortal:
      return DeletePortal(command.delete_portal());
    case IscsiCommand::kCreateInitiator:
      return CreateInitiator(command.create_initiator());
    case IscsiCommand::kSetChap:
      return SetChap(command.set_chap());
    case IscsiCommand::kDeleteInitiator:
      return DeleteInitiator(command.delete_initiator());
    case IscsiCommand::kAddInitiatorNetwork:
      return SetInitiatorNetwork(command.add_initiator_network(), true);
    case IscsiCommand::kDeleteInitiatorNetwork:
      return SetInitiatorNetwork(command.delete_initiator_network(), false);
    case IscsiCommand::kCreateTarget:
      return CreateTarget(command.create_target());
    case IscsiCommand::kDeleteTarget:
      return DeleteTarget(command.delete_target());
    case IscsiCommand::kMoveTarget:
      return MoveTarget(command.move_target());
    case IscsiCommand::kCreateExport:
      return SetExport(command.create_export(), true);
    case IscsiCommand::kDeleteExport:
      return SetExport(command.delete_export(), false);
    case IscsiCommand::WHAT_NOT_SET:
      break;
  }
  return InvalidParam("an iSCSI command is empty, or needs a newer release");
}

void IscsiDraft::NarrowTo(const IscsiSettings& newer) {
  const auto erase_if = [](auto& list, const auto& goes) {
    list.erase(std::remove_if(list.begin(), list.end(), goes), list.end());
  };
  std::map<std::string, const IscsiInitiator*> found;
  for (const IscsiInitiator& one : newer.initiators()) found[one.name()] = &one;
  erase_if(*settings_.mutable_initiators(),
           [&found](const IscsiInitiator& one) { return !found.contains(one.name()); });
  std::map<uint32_t, std::string> initiators, groups;
  for (const IscsiPortalGroup& group : settings_.portal_groups()) groups[group.id()] = group.name();
  for (IscsiInitiator& one : *settings_.mutable_initiators()) {
    const IscsiInitiator& later = *found[one.name()];
    initiators[one.id()] = one.name();
    one.set_project(later.project());
    if (!later.chap().username().empty()) *one.mutable_chap() = later.chap();
    if (!later.nets().empty()) *one.mutable_nets() = later.nets();
  }
  const std::set<NamedExport> kept = ExportsOf(newer);
  for (IscsiTarget& target : *settings_.mutable_targets()) {
    erase_if(*target.mutable_exports(), [&](const IscsiTarget::Export& one) {
      return !kept.contains(
          {target.volume(), initiators[one.initiator()], groups[one.portal_group()]});
    });
  }
}

absl::StatusOr<IscsiSettings> IscsiDraft::Finish() {
  std::map<uint32_t, int> targets_of;
  for (const IscsiTarget& target : settings_.targets()) ++targets_of[target.home()];
  for (IscsiTarget& target : *settings_.mutable_targets()) {
    const std::set<uint32_t> able = ControllersFor(settings_, target);
    if (able.contains(target.home())) continue;
    const auto has_portals = [&target](const IscsiPortalGroup& group) {
      return IsExportedBy(target, group) && !ControllersOf(group).empty();
    };
    if (able.empty() && std::ranges::any_of(settings_.portal_groups(), has_portals)) {
      return InvalidParam(
          absl::StrCat("one controller serves ", target.name(),
                       " at a time, and none would have a portal in each group that exports it"));
    }
    target.set_home(
        able.empty() ? 0 : std::ranges::min(able, {}, [&](uint32_t id) { return targets_of[id]; }));
    ++targets_of[target.home()];
  }
  if (settings_.ByteSizeLong() <= kIscsiSettingsBytesMax) return settings_;
  return InsufficientResources(
      "the iSCSI settings would have more than 1 MiB: delete targets, exports, or networks of "
      "initiators");
}

}  // namespace storpool::metadata
