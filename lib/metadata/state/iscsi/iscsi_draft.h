// The settings of iSCSI while commands change them: a copy, which is kept only if all went well.
//
// Always holds: names, ids and addresses are unique; a portal lies in a network of its group; an
// export names an initiator and a group that are there.
#pragma once

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "lib/metadata/state/core/records.h"
#include "lib/metadata/state/errors.h"

namespace storpool::metadata {

class IscsiDraft {
 public:
  explicit IscsiDraft(const Records& records);

  // Not to be used after an error.
  absl::Status Take(const IscsiCommand& command);
  // Withdraws the access that `newer` does not give.
  void NarrowTo(const IscsiSettings& newer);
  // Gives targets their homes.
  absl::StatusOr<IscsiSettings> Finish();
  const std::set<uint64_t>& deleted_targets() const { return deleted_targets_; }

 private:
  template <class Item>
  using List = google::protobuf::RepeatedPtrField<Item>;

  template <class Item>
  static absl::StatusOr<Item*> Find(List<Item>& list, const char* kind, const std::string& name) {
    const auto it = std::ranges::find(list, name, &Item::name);
    if (it != list.end()) return &*it;
    return ObjectDoesNotExist(
        absl::StrCat(kind, " ", name, " does not exist; see iscsi ", kind, " list"));
  }
  // With the lowest id that is free.
  template <class Item>
  static absl::Status Add(List<Item>& list, const char* kind, const std::string& name, int max) {
    if (Find(list, kind, name).ok())
      return ObjectExists(absl::StrCat(kind, " ", name, " already exists"));
    if (list.size() >= max) {
      return InsufficientResources(
          absl::StrCat("there are ", max, " ", kind, "s: delete one first"));
    }
    std::set<uint32_t> used;
    for (const Item& other : list) used.insert(other.id());
    Item& item = *list.Add();
    item.set_name(name);
    item.set_id(1);
    while (used.contains(item.id())) item.set_id(item.id() + 1);
    return absl::OkStatus();
  }
  // Returns whether there was one.
  template <class Item>
  static bool EraseFirst(List<Item>& list, const auto& is_it) {
    const auto it = std::ranges::find_if(list, is_it);
    if (it == list.end()) return false;
    list.erase(it);
    return true;
  }

  // For settings that earlier releases reject. It is checked when a command is applied, because
  // their logs may hold the rejected command, which must fail again in replay.
  absl::Status CheckIpv6Level(const std::string& what) const;

  // iscsi_portals.cc
  absl::StatusOr<IscsiPortalGroup*> Group(const std::string& name);
  absl::Status CheckNewAddress(const std::string& ip) const;
  absl::Status CreateGroup(const std::string& name);
  absl::Status DeleteGroup(const std::string& name);
  absl::Status AddGroupNetwork(const IscsiCommand::Network& network);
  absl::Status DeleteGroupNetwork(const IscsiCommand::Network& network);
  absl::Status CreatePortal(const IscsiCommand::Portal& portal);
  absl::Status DeletePortal(const IscsiCommand::Portal& portal);
  // iscsi_initiators.cc
  absl::StatusOr<IscsiInitiator*> Initiator(const std::string& name);
  absl::Status CreateInitiator(const IscsiCommand::Account& account);
  absl::Status SetChap(const IscsiCommand::Account& account);
  absl::Status DeleteInitiator(const std::string& name);
  absl::Status SetInitiatorNetwork(const IscsiCommand::Network& network, bool is_wanted);
  // iscsi_targets.cc
  absl::StatusOr<IscsiTarget*> Target(const std::string& volume);
  absl::Status SetBaseName(const std::string& name);
  absl::Status CreateTarget(const std::string& volume);
  absl::Status DeleteTarget(const std::string& volume);
  absl::Status MoveTarget(const IscsiCommand::Home& home);
  absl::Status SetExport(const IscsiCommand::Export& asked, bool is_wanted);

  const Records& records_;
  IscsiSettings settings_;
  std::set<uint64_t> deleted_targets_;
};

inline constexpr size_t kIqnBytesMax = 223;
// Of iSCSI names, in lower case.
bool IsIqnCharacter(char c);
absl::Status CheckIqn(const std::string& name, size_t bytes_max, bool allows_underscore);

}  // namespace storpool::metadata
