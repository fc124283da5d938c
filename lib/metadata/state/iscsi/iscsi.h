// Questions about the cluster's iSCSI (design 9.9).
//
// Always holds: who serves a target is said by its volume's attachment for iSCSI, and nowhere else.
#pragma once

#include <compare>
#include <cstdint>
#include <set>
#include <string>

#include "absl/status/status.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

inline constexpr size_t kIscsiSettingsBytesMax = 1 << 20;  // They travel in one message.
inline constexpr int kIscsiTargetsMax = 4096;

const IscsiSettings& IscsiOf(const Records& r);
// With the base name in force, and what other records say of its targets.
IscsiSettings ShownIscsi(const Records& r);
std::string BaseNameOf(const Records& r, const IscsiSettings& settings);
// The one that it has, or would get.
std::string ScsiNameOf(const Records& r, const Volume& volume);

// With names, because ids are used again.
struct NamedExport {
  uint64_t volume = 0;
  std::string initiator;
  std::string portal_group;
  auto operator<=>(const NamedExport&) const = default;
};
std::set<NamedExport> ExportsOf(const IscsiSettings& settings);

std::set<uint32_t> ControllersOf(const IscsiPortalGroup& group);
std::set<uint32_t> ControllersOf(const IscsiSettings& settings);
// Those with a portal in each group that exports it and has any.
std::set<uint32_t> ControllersFor(const IscsiSettings& settings, const IscsiTarget& target);
bool IsExportedBy(const IscsiTarget& target, const IscsiPortalGroup& group);
// 0: nobody serves it.
uint32_t ControllerOf(const Records& r, uint64_t volume);

// `busy`, with the way out.
absl::Status CheckNoTarget(const Records& r, const Volume& volume);
absl::Status CheckNotServed(const Records& r, const Volume& volume, uint32_t client);

}  // namespace storpool::metadata
