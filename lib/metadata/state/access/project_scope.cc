#include "lib/metadata/state/access/project_scope.h"

#include <algorithm>
#include <map>
#include <string_view>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "lib/base/check.h"
#include "lib/base/size.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/restricted_hosts.h"
#include "lib/metadata/state/core/find_by_name.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/metadata/state/volumes/volumes.h"

namespace storpool::metadata {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using enum FieldClass;

struct ClassifiedFields {
  const char* message;  // below the package storpool
  FieldClass of_class;
  const char* fields;
};

constexpr ClassifiedFields kClassifiedFields[] = {
    {"ChangesRequest", kPlain, "after after_generation wait_seconds kinds"},
    {"DryRunRequest", kPlain, "change"},  // which is then run as a request of its own
    {"BoundChangeRequest", kPlain, "change digest"},
    {"ProjectListRequest", kPlain, "name"},
    {"PlacementGroupListRequest", kPlain, "name"},
    {"TemplateListRequest", kTemplate, "name"},
    {"TrafficListRequest", kPlain, "volumes_max"},
    {"TrafficListRequest", kOwnToRead, "volume"},

    {"VolumeFilter", kPlain, "name_prefix tags client project"},
    {"VolumeFilter", kTemplate, "template_name"},
    {"VolumeListRequest", kPlain, "page_size page"},
    {"VolumeListRequest", kNested, "filter"},
    {"SnapshotListRequest", kPlain, "snapshot page_size page"},
    {"SnapshotListRequest", kOwnToRead, "volume"},
    {"SnapshotListRequest", kNested, "filter"},
    {"VolumeInfoRequest", kPlain, "snapshot"},
    {"VolumeInfoRequest", kReadable, "name"},
    {"VolumeDescribeRequest", kPlain, "snapshot"},
    {"VolumeDescribeRequest", kReadable, "name"},
    {"VolumeStatusRequest", kPlain, "snapshot"},
    {"VolumeStatusRequest", kOwnToRead, "name"},
    {"SpaceListRequest", kPlain, "snapshots explain project"},
    {"SpaceListRequest", kOwnToRead, "names"},
    {"SnapshotChangesRequest", kPlain, "offset_bytes"},
    {"SnapshotChangesRequest", kOwnToRead, "snapshot"},
    {"SnapshotChangesRequest", kReadable, "since"},

    {"VolumeCreateRequest", kPlain, "size_bytes request_id"},
    {"VolumeCreateRequest", kTags, "tags"},
    {"VolumeCreateRequest", kNewName, "name"},
    {"VolumeCreateRequest", kTemplate, "template_name"},
    {"VolumeCreateRequest", kSource, "parent"},
    {"VolumeCreateRequest", kOwnVolume, "base_on"},
    {"VolumeCreateRequest", kLimits, "limits"},
    {"VolumeCreateRequest", kRefused, "replication place_all place_head place_tail project"},
    {"VolumeUpdateRequest", kPlain,
     "size_bytes size_add_bytes shrink_ok snapshot bind delete_at_seconds "
     "delete_after_seconds request_id run_if_version_is cancel_move discard_writes"},
    {"VolumeUpdateRequest", kOwnVolume, "name"},
    {"VolumeUpdateRequest", kNewName, "rename"},
    {"VolumeUpdateRequest", kTemplate, "template_name"},
    {"VolumeUpdateRequest", kLimits, "limits"},
    {"VolumeUpdateRequest", kTags, "tags"},
    {"VolumeUpdateRequest", kRefused, "replication place_all place_head place_tail is_public"},
    {"VolumeDeleteRequest", kPlain, "snapshot request_id run_if_version_is skip_trash"},
    {"VolumeDeleteRequest", kOwnVolume, "name"},
    {"VolumeUndeleteRequest", kPlain, "name"},
    {"VolumeUndeleteRequest", kNewName, "rename"},
    {"TrashPurgeRequest", kPlain, "name all"},
    {"VolumeFreezeRequest", kPlain, "delete_at_seconds delete_after_seconds"},
    {"VolumeFreezeRequest", kOwnVolume, "name"},
    {"VolumeRevertRequest", kPlain, "revert_size"},
    {"VolumeRevertRequest", kOwnVolume, "name"},
    {"VolumeRevertRequest", kSource, "to_snapshot"},
    {"VolumeRebaseRequest", kPlain, "snapshot"},
    {"VolumeRebaseRequest", kOwnVolume, "name"},
    {"VolumeRebaseRequest", kReadable, "parent"},
    {"SnapshotCreateRequest", kPlain,
     "bind delete_at_seconds delete_after_seconds group request_id"},
    {"SnapshotCreateRequest", kTags, "tags"},
    {"SnapshotCreateRequest", kNested, "volumes"},
    {"SnapshotCreateRequest.One", kTags, "tags"},
    {"SnapshotCreateRequest.One", kOwnVolume, "volume"},
    {"SnapshotCreateRequest.One", kNewName, "name"},
    {"SnapshotCreateRequest.One", kRefused, "project"},

    // A project may list and end every attachment of its volumes, also one that an admin has made.
    {"AttachRequest", kPlain,
     "rights no_wait timeout_seconds snapshot client_name exclusive write_lock"},
    {"AttachRequest", kOwnVolume, "volume"},
    {"AttachRequest", kClient, "client"},
    {"AttachRequest", kRefused, "lease"},
    {"DetachRequest", kPlain, "client all force snapshot client_name timeout_seconds"},
    {"DetachRequest", kOwnVolume, "volume"},
    {"DetachRequest", kRefused, "lease"},
    {"AttachReconnectRequest", kPlain, "snapshot client"},
    {"AttachReconnectRequest", kOwnVolume, "volume"},
    {"AttachListRequest", kPlain, "client page_size page"},
    {"AttachListRequest", kOwnToRead, "volume"},
    {"ReassignRequest", kPlain, "wait timeout_seconds"},
    {"ReassignRequest", kNested, "entries"},
    {"ReassignRequest.One", kPlain, "snapshot detach detach_all force"},
    {"ReassignRequest.One", kOwnVolume, "volume"},
    {"ReassignRequest.One", kClient, "rw ro"},
    {"ClientStatusRequest", kPlain, "client wait"},

    // Initiators choose their own names, so no prefix can keep projects from taking each other's.
    {"IscsiChangeRequest", kNested, "commands"},
    {"IscsiCommand", kRefused,
     "set_base_name create_portal_group delete_portal_group add_group_network "
     "delete_group_network create_portal delete_portal create_initiator delete_initiator "
     "move_target"},
    {"IscsiCommand", kNested,
     "set_chap add_initiator_network delete_initiator_network create_export delete_export"},
    {"IscsiCommand", kOwnVolume, "create_target delete_target"},
    {"IscsiCommand.Account", kPlain, "chap"},
    {"IscsiCommand.Account", kInitiator, "initiator"},
    {"IscsiCommand.Network", kPlain, "net"},
    {"IscsiCommand.Network", kInitiator, "of"},
    {"IscsiCommand.Export", kPlain, "portal_group"},
    {"IscsiCommand.Export", kInitiator, "initiator"},
    {"IscsiCommand.Export", kOwnVolume, "volume"},

    {"metadata.Command", kPlain, "proposal request table_chains project by_operator"},
    {"metadata.Command", kNested,
     "create_volume update_volume delete_volume undelete_volume purge_trash freeze_volume "
     "revert_volume rebase_volume create_snapshots attach detach reassign change_iscsi"},
    {"metadata.CreateVolume", kPlain, "now_seconds"},
    {"metadata.CreateVolume", kNested, "create"},
    {"metadata.UpdateVolume", kPlain, "lifetime_end_seconds now_seconds"},
    {"metadata.UpdateVolume", kNested, "update"},
    {"metadata.DeleteVolume", kPlain, "trash"},
    {"metadata.DeleteVolume", kNested, "remove"},
    {"metadata.UndeleteVolume", kRefused, "reported"},
    {"metadata.UndeleteVolume", kNested, "undelete"},
    {"metadata.FreezeVolume", kPlain, "lifetime_end_seconds"},
    {"metadata.FreezeVolume", kNested, "freeze"},
    {"metadata.RevertVolume", kNested, "revert"},
    {"metadata.RebaseVolume", kNested, "rebase"},
    {"metadata.RebaseVolume", kPlain, "copied_bytes"},
    {"metadata.CreateSnapshots", kPlain, "now_seconds lifetime_end_seconds"},
    {"metadata.CreateSnapshots", kNested, "create"},
    {"metadata.Attach", kPlain, "rights snapshot exclusive write_lock"},
    {"metadata.Attach", kOwnVolume, "volume"},
    {"metadata.Attach", kClient, "client"},
    {"metadata.Attach", kRefused, "lease reported"},
    {"metadata.Detach", kPlain, "client all force snapshot"},
    {"metadata.Detach", kOwnVolume, "volume"},
    {"metadata.Detach", kRefused, "lease"},
    {"metadata.Reassign", kNested, "entries"},
    {"metadata.Reassign", kRefused, "for_iscsi"},
};

// Whether the field names a snapshot. Only the wording of an error depends on it.
bool MeansSnapshot(const Message& message, const FieldDescriptor& field) {
  const std::string& name = field.name();
  if (name == "parent" || name == "to_snapshot" || name == "since" || name == "snapshot") {
    return true;
  }
  for (const char* flag : {"snapshot", "snapshots"}) {
    const FieldDescriptor* kind = message.GetDescriptor()->FindFieldByName(flag);
    if (kind != nullptr) return message.GetReflection()->GetBool(message, kind);
  }
  return false;
}

class ScopeCheck {
 public:
  ScopeCheck(const Records& r, const Project& project) : r_(r), project_(project) {}

  absl::Status Check(const Message& message) const {
    const google::protobuf::Reflection& reflection = *message.GetReflection();
    std::vector<const FieldDescriptor*> fields;
    reflection.ListFields(message, &fields);
    for (const FieldDescriptor* field : fields) {
      const int count = field->is_repeated() ? reflection.FieldSize(message, field) : 1;
      for (int i = 0; i < count; ++i) SP_RETURN_IF_ERROR(CheckValue(message, *field, i));
    }
    return absl::OkStatus();
  }

 private:
  absl::Status CheckValue(const Message& message, const FieldDescriptor& field, int index) const {
    const google::protobuf::Reflection& values = *message.GetReflection();
    const auto text = [&] {
      return field.is_repeated() ? values.GetRepeatedString(message, &field, index)
                                 : values.GetString(message, &field);
    };
    const auto nested = [&]() -> const Message& {
      return field.is_repeated() ? values.GetRepeatedMessage(message, &field, index)
                                 : values.GetMessage(message, &field);
    };
    switch (const FieldClass of_class = ClassOfField(field).value_or(kRefused)) {
      case kPlain:
        return absl::OkStatus();
      case kNested:
        return Check(nested());
      case kOwnVolume:
      case kOwnToRead:
      case kReadable:
      case kSource:
        return CheckVolume(text(), MeansSnapshot(message, field), of_class);
      case kNewName:
        return CheckNewName(text());
      case kTemplate:
        return CheckTemplate(text());
      case kLimits:
        return CheckLimits(static_cast<const LimitsUpdate&>(nested()));
      case kTags:
        return CheckTag(static_cast<const Tag&>(nested()));
      case kClient:
        return CheckClient(field.is_repeated() ? values.GetRepeatedUInt32(message, &field, index)
                                               : values.GetUInt32(message, &field));
      case kInitiator:
        return CheckInitiator(absl::AsciiStrToLower(text()));
      case kRefused:
        break;
    }
    return absl::PermissionDeniedError(absl::StrCat("a token of project ", project_.name(),
                                                    " may not use ", field.camelcase_name(),
                                                    "; leave it out, or ask an admin"));
  }

  absl::Status CheckVolume(const std::string& name, bool snapshot, FieldClass of_class) const {
    const absl::StatusOr<Volume> volume = FindVolume(r_, name);
    if (!volume.ok() || !Sees(project_.name(), *volume)) return NoSuchVolume(name, snapshot);
    if (of_class != kReadable && of_class != kSource && volume->project() != project_.name()) {
      return absl::PermissionDeniedError(absl::StrCat(
          Called(*volume), " is public, and not of project ", project_.name(), "; clone it"));
    }
    if ((of_class == kSource || of_class == kOwnVolume) && ShowsForeignVolume(*volume)) {
      return absl::PermissionDeniedError(absl::StrCat(
          Called(*volume), " was taken to clone a volume that is not of project ", project_.name(),
          ", and goes with that clone; use the clone, or have an admin rebase it"));
    }
    if (of_class != kOwnVolume || !IsOfBackups(*volume) || !HasProjectRules(r_)) {
      return absl::OkStatus();
    }
    return absl::PermissionDeniedError(absl::StrCat(
        Called(*volume),
        IsWorkOfRestore(*volume)
            ? " is being restored from a backup; wait, or have an admin cancel that job"
            : " was taken by a backup schedule, so only an admin can delete, change or attach it; "
              "you can clone it, or revert to it"));
  }

  // A transient snapshot counts against the owner of its clone, but may hold data that was
  // overwritten there before the project got it. Of a deleted volume only the name is left.
  bool ShowsForeignVolume(const Volume& snapshot) const {
    if (!snapshot.transient() || !HasProjectRules(r_)) return false;
    if (const Volume* source = r_.volumes.Find(snapshot.on_volume())) {
      return source->project() != project_.name();
    }
    return !snapshot.name().starts_with(project_.prefix()) || snapshot.id() < project_.id();
  }

  absl::Status CheckNewName(const std::string& name) const {
    if (name.empty() || OwnerOfName(r_, name) == project_.name()) return absl::OkStatus();
    if (!name.contains('@') && IsInternalName(r_, name)) {
      return InvalidParam("restores and benchmarks get names like " + name + "; choose another");
    }
    return InvalidParam(absl::StrCat("new names in project ", project_.name(), " must begin with ",
                                     project_.prefix(), " and have no @; '", name, "' does not"));
  }

  absl::Status CheckTemplate(const std::string& name) const {
    const Template* found = FindTemplate(r_, name);
    const bool is_allowed = found != nullptr && MayUseTemplate(r_, project_.name(), found->id());
    return is_allowed ? absl::OkStatus() : NoTemplate(name);
  }

  // What is higher only by the volume's size, or has no limit, is capped when it takes effect.
  absl::Status CheckLimits(const LimitsUpdate& limits) const {
    const uint64_t iops = project_.max_iops(), bytes = project_.max_bandwidth_bytes();
    const bool has_more_iops = iops != 0 && limits.iops() > iops;
    if (!has_more_iops && (bytes == 0 || limits.bandwidth_bytes() <= bytes)) {
      return absl::OkStatus();
    }
    return InvalidParam(
        absl::StrCat("project ", project_.name(), " allows a volume at most ",
                     has_more_iops ? absl::StrCat(iops, " IOPS") : FormatSize(bytes) + "/s",
                     "; choose a lower limit, or have an admin raise the maximum"));
  }

  // The bridge acts on these, for all projects (lib/backup/state/tags.h).
  absl::Status CheckTag(const Tag& tag) const {
    if (!tag.name().starts_with("backup-")) return absl::OkStatus();
    return absl::PermissionDeniedError(
        absl::StrCat("tags that begin with backup- control backups, which a token of project ",
                     project_.name(), " may not; choose another name"));
  }

  absl::Status CheckClient(uint32_t client) const {
    if (OwnsClient(r_, project_.name(), client)) return absl::OkStatus();
    const Host* host = RestrictedHostOfClient(r_, client);
    if (host != nullptr && host->project() == project_.name()) {
      SP_RETURN_IF_ERROR(CheckNotRevoked(r_, client));
    }
    return Because(reasons::kNoSuchClient,
                   InvalidParam(absl::StrCat("No such client registered in project ",
                                             project_.name(), "; an admin adds its host with ",
                                             "'project ", project_.name(), " add host NAME'")));
  }

  absl::Status CheckInitiator(const std::string& name) const {
    const auto& all = IscsiOf(r_).initiators();
    const auto found = std::ranges::find(all, name, &IscsiInitiator::name);
    if (found != all.end() && found->project() == project_.name()) return absl::OkStatus();
    return ObjectDoesNotExist(absl::StrCat("initiator ", name, " does not exist in project ",
                                           project_.name(), "; an admin adds it with 'project ",
                                           project_.name(), " add initiator NAME'"));
  }

  const Records& r_;
  const Project& project_;
};

}  // namespace

std::optional<FieldClass> ClassOfField(const FieldDescriptor& field) {
  static const auto* const classes = [] {
    auto* all = new std::map<std::string, FieldClass>;
    for (const ClassifiedFields& row : kClassifiedFields) {
      for (const absl::string_view name : absl::StrSplit(row.fields, ' ')) {
        all->emplace(absl::StrCat("storpool.", row.message, ".", name), row.of_class);
      }
    }
    return all;
  }();
  const auto found = classes->find(field.full_name());
  return found == classes->end() ? std::nullopt : std::optional(found->second);
}

absl::Status CheckScope(const Records& r, const std::string& project, const Message& message) {
  const Project* own = FindProject(r, project);
  return own == nullptr ? NoProject(project) : ScopeCheck(r, *own).Check(message);
}

}  // namespace storpool::metadata
