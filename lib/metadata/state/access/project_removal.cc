#include "lib/metadata/state/access/project_removal.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/restricted_hosts.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/remedy/refusal.h"

namespace storpool::metadata {
namespace {

// Of the lines of a refusal, so that gRPC passes all of it on.
constexpr size_t kListedBytesMax = 1000;
constexpr char kRun[] = ": run '{command}'";

// Nobody can delete these snapshots: they stay while a clone needs them.
bool GoesWithItsClones(const Volume& volume) {
  return volume.snapshot() && (volume.deleted() || volume.transient());
}

class Remainder {
 public:
  Remainder(const Records& r, const std::string& project) : r_(r), project_(project) {
    for (const auto& [key, record] : r.tokens.all()) {
      const std::string& name = record.token().name();
      if (record.token().project() != project) continue;
      AddObject(remedy::Make("token " + name + kRun, {{"storpoolctl token $0 delete $0", name}}));
    }
    std::vector<const Volume*> volumes;
    for (const auto& [id, volume] : r.volumes.all()) {
      if (volume.project() == project) volumes.push_back(&volume);
    }
    // Parents first, because a bound one goes with its last child.
    std::ranges::sort(volumes, {}, [](const Volume* one) {
      return std::tuple(!one->snapshot(), one->lineage(), one->layer());
    });
    for (const Volume* volume : volumes) AddVolume(*volume);
    for (const auto& [key, host] : r.hosts.all()) {
      if (host.project() == project) AddHost(host);
    }
    for (const IscsiInitiator& initiator : IscsiOf(r).initiators()) {
      if (initiator.project() == project) AddInitiator(initiator.name());
    }
  }

  absl::Status Refusal() const {
    if (objects_ == 0) return absl::OkStatus();
    absl::Status refusal = Busy(absl::StrCat(
        "project ", project_, " still has ", objects_, objects_ == 1 ? " object" : " objects",
        is_cut_ ? "; repeat this command to see those after the first ones" : "",
        deletes_data_
            ? "; to keep a volume or snapshot, rename it without the prefix and remove it "
              "from the project instead of deleting it"
            : ""));
    for (const remedy::Remedy& line : lines_) refusal = remedy::Advise(refusal, line, "\n  ");
    return refusal;
  }

 private:
  void AddLine(remedy::Remedy line) {
    if (is_cut_) return;
    listed_bytes_ += line.text().size();
    is_cut_ = listed_bytes_ > kListedBytesMax && !lines_.empty();
    if (!is_cut_) lines_.push_back(std::move(line));
  }
  void AddObject(remedy::Remedy line) {
    ++objects_;
    AddLine(std::move(line));
  }

  // The tenant has the token of a restricted host, and knows the name and secret of an initiator.
  void AddHost(const Host& host) {
    if (host.has_restriction() && !IsRevoked(r_, host)) {
      AddLine(remedy::Make("host " + host.name() + " has a token" + kRun,
                           {{"storpoolctl host $0 revoke", host.name()}}));
    }
    AddObject(remedy::Make("host " + host.name() + kRun,
                           {{"storpoolctl project $0 remove host $1", project_, host.name()}}));
  }
  void AddInitiator(const std::string& name) {
    for (const NamedExport& one : ExportsOf(IscsiOf(r_))) {
      if (one.initiator == name && r_.volumes.Find(one.volume)->project() != project_)
        AddExport(one);
    }
    AddObject(remedy::Make("initiator " + name + kRun,
                           {{"storpoolctl iscsi config initiator $0 delete", name}}));
  }
  void AddExport(const NamedExport& one) {
    const Volume& volume = *r_.volumes.Find(one.volume);
    AddLine(
        remedy::Make(Called(volume) + " is exported" + kRun,
                     {{"storpoolctl iscsi config unexport initiator $0 portalGroup $1 volume $2",
                       one.initiator, one.portal_group, NameOf(volume)}}));
  }

  void AddVolume(const Volume& volume) {
    const char* kind = volume.snapshot() ? "snapshot" : "volume";
    // A plain word could be taken for a command.
    const bool is_word = std::ranges::all_of(volume.name(), absl::ascii_isalpha);
    const std::string name = is_word ? "~" + volume.global_id() : NameOf(volume);
    if (GoesWithItsClones(volume)) return;
    if (volume.has_trash()) {
      deletes_data_ = true;
      return AddObject(remedy::Make(absl::StrCat("volume ", volume.name(), " in the trash", kRun),
                                    {{"storpoolctl trash purge $0", "~" + volume.global_id()}}));
    }
    deletes_data_ = true;
    if (!is_cut_) AddWhatBlocksDeletion(volume, kind, name);
    if (volume.snapshot()) {
      AddObject(remedy::Make(Called(volume) + kRun, {{"storpoolctl snapshot $0 delete $0", name}}));
    } else {
      AddObject(remedy::Make(Called(volume) + kRun,
                             {{"storpoolctl volume $0 delete $0 skipTrash", name}}));
    }
  }

  void AddWhatBlocksDeletion(const Volume& volume, const char* kind, const std::string& name) {
    for (const NamedExport& one : ExportsOf(IscsiOf(r_))) {
      if (one.volume == volume.id()) AddExport(one);
    }
    if (!CheckNoTarget(r_, volume).ok()) {
      AddLine(remedy::Make(Called(volume) + " is a target" + kRun,
                           {{"storpoolctl iscsi config target delete $0", name}}));
    }
    const auto attached = r_.attachments.all().lower_bound({volume.id(), 0});
    if (attached != r_.attachments.all().lower_bound({volume.id() + 1, 0})) {
      AddLine(remedy::Make(Called(volume) + " is attached" + kRun,
                           {{"storpoolctl detach $0 $1 all force yes", kind, name}}));
    }
    for (const auto& [id, t] : r_.templates.all()) {
      if (t.parent() != volume.id()) continue;
      AddLine(remedy::Make(Called(volume) + " is a template's parent" + kRun,
                           {{"storpoolctl template $0 update parent -", t.name()}}));
    }
  }

  const Records& r_;
  const std::string& project_;
  std::vector<remedy::Remedy> lines_;
  size_t objects_ = 0, listed_bytes_ = 0;
  bool is_cut_ = false, deletes_data_ = false;
};

// What is left has the administrator as its owner.
void ForgetProject(Records& r, const std::string& name) {
  for (const auto& [id, volume] : r.volumes.all()) {
    if (volume.project() != name) continue;
    Volume left = volume;
    left.clear_project();
    r.volumes.Put(id, std::move(left));
  }
  for (auto [key, record] : std::map(r.forgotten.all())) {
    if (record.volume().project() != name) continue;
    record.mutable_volume()->clear_project();
    r.forgotten.Put(key, std::move(record));
  }
  if (const auto own = r.metadata_use.requests.find(name); own != r.metadata_use.requests.end()) {
    for (const uint64_t version : std::set(own->second.versions)) r.requests.Erase(version);
  }
  ResetHistory(r);  // It has the names of the project's deleted volumes.
}

}  // namespace

absl::Status DeleteProject(Records& r, const std::string& name, Outcome& out) {
  const auto known = r.project_names.find(name);
  if (known == r.project_names.end()) return NoProject(name);
  SP_RETURN_IF_ERROR(Remainder(r, name).Refusal());
  for (const auto& [id, operation] : r.operations.all()) {
    for (const auto& one : operation.snapshots()) {
      if (one.snapshot().project() != name) continue;
      return BusyForNow(absl::StrCat(Called(one.snapshot()), " is being created; try again"));
    }
  }
  for (const auto& [id, volume] : r.volumes.all()) {
    if (volume.project() != name || HasProjectRules(r)) continue;
    return remedy::Advise(
        Busy(absl::StrCat("project ", name, " still has ", Called(volume),
                          ", which stays while a clone needs it or a disk has not yet freed it")),
        "delete its clones, or run '{command}'", {"storpoolctl metadata level raise"});
  }
  if (HasProjectRules(r)) ForgetProject(r, name);
  r.projects.Erase(known->second);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
