#include "lib/json/hosts.h"

#include "absl/strings/ascii.h"

namespace storpool::json {

std::string StatusWordOf(const HostInfo& info) {
  const Host::State state = info.host().state();
  if (info.revoked() && state == Host::ACTIVE) return "revoked";
  return absl::AsciiStrToLower(state == Host::ACTIVE ? HostInfo::Status_Name(info.status())
                                                     : Host::State_Name(state));
}

std::string MetadataRoleOf(const HostInfo& info) {
  if (info.metadata() == HostInfo::METADATA_NONE)
    return info.host().witness() ? "idle witness" : "";
  if (info.host().witness() && info.metadata() == HostInfo::METADATA_FOLLOWER) return "witness";
  const std::string& name = HostInfo::Metadata_Name(info.metadata());
  return absl::AsciiStrToLower(name.substr(name.find('_') + 1));
}

Json JsonOf(const HostInfo& info) {
  Json json = {{"name", info.host().name()},         {"status", StatusWordOf(info)},
               {"racks", ArrayOf(info.racks())},     {"addresses", ArrayOf(info.addresses())},
               {"metadata", MetadataRoleOf(info)},   {"nodes", ArrayOf(info.nodes())},
               {"clients", ArrayOf(info.clients())}, {"disks", ArrayOf(info.disks())},
               {"disksUp", info.disks_up()},         {"usable", info.usable_bytes()},
               {"stored", info.stored_bytes()}};
  json["site"] = info.host().site();
  json["witness"] = info.host().witness();
  json["restricted"] = info.host().has_restriction();
  json["project"] = info.host().project();
  if (!info.has_removal()) return json;
  const HostRemoval& removal = info.removal();
  json["removal"] = {{"step", absl::AsciiStrToLower(HostRemoval::Step_Name(removal.step()))},
                     {"remainingChains", removal.chains_left()},
                     {"remainingBytes", removal.bytes_left()},
                     {"obstacles", ArrayOf(removal.obstacles())},
                     {"waitsFor", removal.waits_for()}};
  return json;
}

}  // namespace storpool::json
