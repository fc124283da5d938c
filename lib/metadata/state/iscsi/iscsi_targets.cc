// Targets, their names, and to whom they are exported.
#include <functional>

#include "absl/strings/ascii.h"
#include "lib/base/check.h"
#include "lib/metadata/state/attachments/attachments.h"
#include "lib/metadata/state/core/find_by_name.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/iscsi/iscsi_draft.h"
#include "lib/metadata/state/volumes/volumes.h"

namespace storpool::metadata {
namespace {

constexpr size_t kBaseNameBytesMax = 128;
constexpr size_t kTargetSuffixBytes = 6;  // of a name that another target has: "-2"

}  // namespace

absl::StatusOr<IscsiTarget*> IscsiDraft::Target(const std::string& volume) {
  const absl::StatusOr<Volume> found = FindVolume(records_, volume, /*snapshot=*/false);
  if (!found.ok()) return found.status();
  const auto it =
      std::ranges::find(*settings_.mutable_targets(), found->id(), &IscsiTarget::volume);
  if (it != settings_.mutable_targets()->end()) return &*it;
  return ObjectDoesNotExist(
      {kinds::kTarget, volume},
      absl::StrCat("volume ", volume,
                   " is not an iSCSI target; 'iscsi config target create' makes it one"));
}

absl::Status IscsiDraft::SetBaseName(const std::string& name) {
  settings_.set_base_name(absl::AsciiStrToLower(name));
  return CheckIqn(settings_.base_name(), kBaseNameBytesMax, /*allows_underscore=*/false);
}

absl::Status IscsiDraft::CreateTarget(const std::string& volume) {
  const absl::StatusOr<Volume> found = FindVolume(records_, volume, /*snapshot=*/false);
  if (!found.ok()) return found.status();
  if (Target(volume).ok())
    return ObjectExists({kinds::kTarget, volume},
                        absl::StrCat("volume ", volume, " is a target already"));
  SP_RETURN_IF_ERROR(CheckUnlocked(records_, *found, {}));
  if (settings_.targets_size() >= kIscsiTargetsMax) {
    return InsufficientResources(
        absl::StrCat("there are ", kIscsiTargetsMax, " targets: delete one first"));
  }
  std::string own =
      absl::AsciiStrToLower(found->name().empty() ? found->global_id() : found->name());
  std::ranges::replace_if(own, std::not_fn(IsIqnCharacter), '-');
  const std::string stem = absl::StrCat(BaseNameOf(records_, settings_), ":", own)
                               .substr(0, kIqnBytesMax - kTargetSuffixBytes);
  std::string name = stem;
  for (int number = 2; std::ranges::count(settings_.targets(), name, &IscsiTarget::name) > 0;
       ++number) {
    name = absl::StrCat(stem, "-", number);
  }
  IscsiTarget& target = *settings_.add_targets();
  target.set_volume(found->id());
  target.set_name(name);
  return absl::OkStatus();
}

absl::Status IscsiDraft::DeleteTarget(const std::string& volume) {
  const auto target = Target(volume);
  if (!target.ok()) return target.status();
  if (!(*target)->exports().empty()) {
    return Busy(absl::StrCat(
        "volume ", volume, " is exported; first: iscsi config unexport",
        records_.project.empty() ? "" : "; an admin withdraws exports that you do not see"));
  }
  deleted_targets_.insert((*target)->volume());
  EraseFirst(*settings_.mutable_targets(), [&](const auto& one) { return &one == *target; });
  return absl::OkStatus();
}

absl::Status IscsiDraft::MoveTarget(const IscsiCommand::Home& home) {
  const auto target = Target(home.volume());
  if (!target.ok()) return target.status();
  if (!ControllersFor(settings_, **target).contains(home.controller())) {
    return InvalidParam(absl::StrCat("volume ", home.volume(), " is not exported, or client ",
                                     home.controller(),
                                     " lacks a portal in a group that exports it"));
  }
  (*target)->set_home(home.controller());
  return absl::OkStatus();
}

absl::Status IscsiDraft::SetExport(const IscsiCommand::Export& asked, bool is_wanted) {
  const auto initiator = Initiator(asked.initiator());
  if (!initiator.ok()) return initiator.status();
  const auto group = Group(asked.portal_group());
  if (!group.ok()) return group.status();
  const auto target = Target(asked.volume());
  if (!target.ok()) return target.status();
  const bool had = EraseFirst(*(*target)->mutable_exports(), [&](const IscsiTarget::Export& one) {
    return one.initiator() == (*initiator)->id() && one.portal_group() == (*group)->id();
  });
  if (had == is_wanted) {
    const std::string so =
        absl::StrCat("volume ", asked.volume(), had ? " is already" : " is not", " exported to ",
                     asked.initiator(), " by ", asked.portal_group());
    return had ? ObjectExists(so) : ObjectDoesNotExist(so);
  }
  if (!is_wanted) return absl::OkStatus();
  IscsiTarget::Export& added = *(*target)->add_exports();
  added.set_initiator((*initiator)->id());
  added.set_portal_group((*group)->id());
  return absl::OkStatus();
}

}  // namespace storpool::metadata
